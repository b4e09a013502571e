package local

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Which messages are owed: those that a session or a shared subscription has still to read, and those that are sent and not acknowledged. The view
// tells it of what is stored, store.Reader of clients whose sessions end with their connection. A survey may call a message owed that is not, since the
// view is a little behind; never the other way round.

// maxClaims bounds the memory of a survey: beyond so many filters and messages, the records are gone through once more.
const maxClaims = 100_000

// claims are what a part of the sessions is owed below end.
type claims struct {
	end     int64
	filters *topic.Trie[int64] // the offset from which on messages are owed
	p2p     map[string]int64   // the same, by the client that messages are addressed to
	single  map[int64]struct{} // offsets of messages under way
	query   store.Query        // all filters, for the topic index
	n       int
	found   []int64 // memory of want
}

func newClaims(end int64) *claims {
	return &claims{end: end, filters: topic.NewTrie[int64](), p2p: map[string]int64{}, single: map[int64]struct{}{}}
}

// addFilter adds what matches a filter of client, which is not shared, from an offset on.
func (c *claims) addFilter(client, filter string, from int64) {
	if from >= c.end {
		return
	}
	c.n++
	if filter == store.P2P {
		c.p2p[client] = from
		c.query.Filters = append(c.query.Filters, topic.AddressedTo(client))
		return
	}
	c.filters.Update(filter, func(old int64, is bool) (int64, bool) {
		if is {
			return min(from, old), true
		}
		c.query.Filters = append(c.query.Filters, filter)
		return from, true
	})
}

func (c *claims) addMessages(list []store.Position) {
	for _, p := range list {
		if p.Offset < c.end {
			c.n++
			c.single[p.Offset] = struct{}{}
		}
	}
}

// want says whether a record is owed.
func (c *claims) want(h *header, body []byte, now int64) bool {
	if h.kind != kindMessage {
		return false
	}
	if _, is := c.single[h.offset]; is {
		return true
	}
	name := messageTopic(h, body)
	c.found = c.filters.MatchAppend(c.found[:0], name)
	if len(c.p2p) > 0 {
		if from, is := c.p2p[topic.Addressee(name)]; is {
			c.found = append(c.found, from)
		}
	}
	for _, from := range c.found {
		if h.offset >= from {
			expires := messageExpires(h, body)
			return expires == 0 || now <= expires
		}
	}
	return false
}

// messageExpires returns when a message ends, without decoding the rest; 0: never.
func messageExpires(h *header, body []byte) int64 {
	if h.flags&flagExpires == 0 {
		return 0
	}
	if h.flags&flagOrigin != 0 {
		body = body[min(8, len(body)):]
	}
	if len(body) < 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(body))
}

// candidates returns ranges within a segment's offsets that hold every claimed record. It asks the
// topic index, unless there are so many claims that reading the segment is cheaper.
func (c *claims) candidates(x *index.Index, segment index.Range) (all []index.Range) {
	const recordsPerLookup = 16
	if int64(c.n)*recordsPerLookup > segment.To-segment.From {
		return []index.Range{segment}
	}
	for offset := range c.single {
		if offset >= segment.From && offset < segment.To {
			all = append(all, index.Range{From: offset, To: offset + 1})
		}
	}
	for from := segment.From; from < segment.To && len(c.query.Filters) > 0; {
		step := x.Find(0, from, segment.To, &c.query)
		all, from = append(all, step.Ranges...), step.End
	}
	slices.SortFunc(all, func(a, b index.Range) int { return cmp.Compare(a.From, b.From) })
	return all
}

// visitor is called for record number i of an inventory. body is valid during the call.
type visitor func(i int, h *header, body []byte) error

// inventory is a list of records, with those marked that are owed.
type inventory struct {
	// offsets are those of the segment, in which a record's number is its distance from the first.
	// They are empty for the kept messages.
	offsets index.Range
	// each visits the records in order. It may leave out those that are in none of the sorted
	// ranges.
	each  func(ranges []index.Range, visit visitor) error
	marks []uint64 // a bit for each record
	count int64    // of marked records
	bytes int64    // of those
}

func (l *inventory) marked(i int) bool { return i/64 < len(l.marks) && l.marks[i/64]&(1<<(i%64)) != 0 }

// markedRanges returns the offsets of the marked records of a segment.
func (l *inventory) markedRanges() (all []index.Range) {
	for i := range 64 * len(l.marks) {
		offset := l.offsets.From + int64(i)
		switch n := len(all); {
		case !l.marked(i):
		case n > 0 && offset-all[n-1].To < markStride:
			all[n-1].To = offset + 1
		default:
			all = append(all, index.Range{From: offset, To: offset + 1})
		}
	}
	return all
}

// markClaimed marks what c claims.
func (l *inventory) markClaimed(c *claims, x *index.Index, now int64) error {
	return l.each(c.candidates(x, l.offsets), func(i int, h *header, body []byte) error {
		if l.marked(i) || !c.want(h, body, now) {
			return nil
		}
		for i/64 >= len(l.marks) {
			l.marks = append(l.marks, 0)
		}
		l.marks[i/64] |= 1 << (i % 64)
		l.count++
		l.bytes += h.size()
		return nil
	})
}

// markOwedRecords marks in lists, whose records are below end, what anybody is owed. No session stands below lowest.
func (s *Store) markOwedRecords(end int64, lists ...*inventory) (lowest int64, err error) {
	now := s.now()
	lowest = math.MaxInt64
	c := newClaims(end)
	settle := func(most int) error {
		if c.n <= most {
			return nil
		}
		for _, l := range lists {
			if err := l.markClaimed(c, s.topics.log, now); err != nil {
				return err
			}
		}
		c = newClaims(end)
		return nil
	}
	if list := s.readers.Load(); list != nil {
		for _, r := range (*list)() {
			lowest = min(lowest, r.From.Offset)
			for _, filter := range r.Filters {
				c.addFilter(r.Client, filter, r.From.Offset)
			}
			c.addMessages(r.Pending)
		}
	}
	snap := s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // it only reads
	groups, err := view.Groups(snap)
	if err != nil {
		return 0, err
	}
	for i := range groups {
		g := &groups[i]
		_, filter, _, err := topic.ParseShare(g.Filter)
		if err != nil {
			return 0, fmt.Errorf("shared subscription %q: %w", g.Filter, err)
		}
		from := offsetIn(g.Cursor, 0)
		lowest = min(lowest, from)
		c.addFilter("", filter, from)
		c.addMessages(g.Outstanding)
	}
	err = view.EachSession(snap, func(sess *store.Session) error {
		lowest = min(lowest, c.addSession(sess))
		return settle(maxClaims)
	})
	if err == nil {
		err = settle(0)
	}
	return lowest, err
}

// addSession adds what a stored session is owed, but for what shared subscriptions owe it. It returns where the session stands.
func (c *claims) addSession(sess *store.Session) (lowest int64) {
	lowest = math.MaxInt64
	cursor := offsetIn(sess.Cursor, 0)
	for i := range sess.Subscriptions {
		sub := &sess.Subscriptions[i]
		if _, _, shared, _ := topic.ParseShare(sub.Filter); shared {
			continue
		}
		from := max(cursor, offsetIn(sub.Start, 0))
		lowest = min(lowest, from)
		if sub.QoS > 0 { // what is QoS 0 for a session is for those who are there when it happens
			c.addFilter(sess.Client, sub.Filter, from)
		}
	}
	for i := range sess.Inflight {
		if in := &sess.Inflight[i]; !in.Released {
			c.addMessages([]store.Position{in.At})
		}
	}
	return lowest
}

// offsetIn is the offset that v names for queue 0, which is the only one.
func offsetIn(v []store.Position, missing int64) int64 {
	for _, p := range v {
		if p.Queue == 0 {
			return p.Offset
		}
	}
	return missing
}
