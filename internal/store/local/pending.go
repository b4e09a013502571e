package local

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file determines which messages are pending. A message is pending if a session or a shared
// subscription group has yet to read it, or if it was sent but not acknowledged. The view provides
// this information for stored sessions, and store.Reader provides it for clients whose sessions end
// with their connection.
//
// The view lags slightly, so a scan may treat a message as pending when it no longer is. It never
// misses a pending message.

// maxPendingSetSize bounds the memory used to find pending messages. Whenever this many filters and
// offsets have been collected, the records are scanned and collection starts over.
const maxPendingSetSize = 100_000

// maxConditions limits the conditions that are checked for a message, per filter. The messages of
// any further readers of that filter are kept unconditionally.
const maxConditions = 64

// interest describes which of the messages that match one filter are pending.
type interest struct {
	from       int64 // all messages from this offset on
	conditions []condition
}

// condition selects the messages from an offset on that a reader wants; see store.Events.Narrow.
type condition struct {
	from  int64
	wants func(*store.Record) bool
}

// with adds a reader to in, which may be nil, and returns the result.
func (in *interest) with(from int64, wants func(*store.Record) bool) *interest {
	if in == nil {
		in = &interest{from: math.MaxInt64}
	}
	if wants == nil || len(in.conditions) == maxConditions {
		in.from = min(in.from, from)
	} else {
		in.conditions = append(in.conditions, condition{from, wants})
	}
	return in
}

func (in *interest) includes(rec *store.Record) bool {
	return rec.Offset >= in.from ||
		slices.ContainsFunc(in.conditions, func(c condition) bool { return rec.Offset >= c.from && c.wants(rec) })
}

// pendingSet describes which messages are pending for a subset of the sessions. It covers only
// offsets below its end field.
type pendingSet struct {
	end      int64
	filters  *topic.Trie[*interest]
	p2p      map[string]*interest // by recipient
	inflight map[int64]struct{}   // offsets of in-flight messages
	query    store.Query          // all filters, for lookups in the topic index
	n        int
	found    []*interest  // scratch buffer for contains
	rec      store.Record // likewise
}

func newPendingSet(end int64) *pendingSet {
	return &pendingSet{end: end, filters: topic.NewTrie[*interest](), p2p: map[string]*interest{}, inflight: map[int64]struct{}{}}
}

// addFilter adds the messages that match one filter of a client, starting at the given offset. The
// filter must not have a $share prefix. wants may be nil.
func (c *pendingSet) addFilter(client, filter string, from int64, wants func(*store.Record) bool) {
	if from >= c.end {
		return
	}
	c.n++
	if filter == store.P2P {
		c.p2p[client] = c.p2p[client].with(from, wants)
		c.query.Filters = append(c.query.Filters, topic.AddressedTo(client))
		return
	}
	c.filters.Update(filter, func(old *interest, ok bool) (*interest, bool) {
		if !ok {
			c.query.Filters = append(c.query.Filters, filter)
		}
		return old.with(from, wants), true
	})
}

func (c *pendingSet) addMessages(list []store.Position) {
	for _, p := range list {
		if p.Offset < c.end {
			c.n++
			c.inflight[p.Offset] = struct{}{}
		}
	}
}

// contains reports whether a record is a pending message.
func (c *pendingSet) contains(h *header, body []byte, now int64) bool {
	if h.kind != kindMessage {
		return false
	}
	if _, ok := c.inflight[h.offset]; ok {
		return true
	}
	name := messageTopic(h, body)
	c.found = c.filters.MatchAppend(c.found[:0], name)
	if len(c.p2p) > 0 {
		if in, ok := c.p2p[topic.Addressee(name)]; ok {
			c.found = append(c.found, in)
		}
	}
	c.rec.Offset, c.rec.Topic, c.rec.Origin = h.offset, name, messageOrigin(h, body)
	for _, in := range c.found {
		if in.includes(&c.rec) {
			expires := messageExpires(h, body)
			return expires == 0 || now <= expires
		}
	}
	return false
}

// messageOrigin returns the store.Record.Origin of a message, or 0 if the body is malformed.
func messageOrigin(h *header, body []byte) uint64 {
	if h.hasPublisher {
		p, _ := parseMessage(h, body)
		return p.rec.Origin
	}
	if h.flags&flagOrigin == 0 || len(body) < 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(body)
}

// messageExpires returns the expiry time of a message, or 0 if it has none, without decoding the
// rest of the body.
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

// candidates returns offset ranges within a segment that cover all of its pending records. It uses
// the topic index, unless the set is so large that reading the whole segment is cheaper.
func (c *pendingSet) candidates(x *index.Index, segment index.Range) (all []index.Range) {
	const recordsPerLookup = 16
	if int64(c.n)*recordsPerLookup > segment.To-segment.From {
		return []index.Range{segment}
	}
	for offset := range c.inflight {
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

// visitor is called for record number i of a recordList. body is valid only during the call.
type visitor func(i int, h *header, body []byte) error

// recordList is a sequence of records, either a segment or the kept messages, in which the pending
// ones can be marked.
type recordList struct {
	// offsets is the offset range of the segment. A record's number is its distance from the start
	// of that range. The range is empty for the list of kept messages.
	offsets index.Range
	// each visits the records in order. The ranges must be sorted, and records outside them may be
	// skipped.
	each  func(ranges []index.Range, visit visitor) error
	marks []uint64 // one bit per record
	count int64    // number of marked records
	bytes int64    // total size of the marked records
}

func (l *recordList) marked(i int) bool { return i/64 < len(l.marks) && l.marks[i/64]&(1<<(i%64)) != 0 }

// markedRanges returns offset ranges that cover the marked records of a segment.
func (l *recordList) markedRanges() (all []index.Range) {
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

// markPending marks the records that c contains.
func (l *recordList) markPending(c *pendingSet, x *index.Index, now int64) error {
	return l.each(c.candidates(x, l.offsets), func(i int, h *header, body []byte) error {
		if l.marked(i) || !c.contains(h, body, now) {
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

// markPendingRecords marks the records in the given lists that are pending for any session or
// group. All the records must have offsets below end. It returns the lowest offset at which any
// session or group will resume reading.
func (s *Store) markPendingRecords(end int64, lists ...*recordList) (lowest int64, err error) {
	now := s.now()
	lowest = math.MaxInt64
	c := newPendingSet(end)
	settle := func(limit int) error {
		if c.n <= limit {
			return nil
		}
		for _, l := range lists {
			if err := l.markPending(c, s.topics.log, now); err != nil {
				return err
			}
		}
		c = newPendingSet(end)
		return nil
	}
	events := cmp.Or(s.events.Load(), &store.Events{})
	if events.Readers != nil {
		for _, r := range events.Readers() {
			lowest = min(lowest, r.From.Offset)
			for _, filter := range r.Filters {
				c.addFilter(r.Client, filter, r.From.Offset, r.Wants)
			}
			c.addMessages(r.Pending)
		}
	}
	snap := s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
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
		c.addFilter("", filter, from, nil)
		c.addMessages(g.Outstanding)
	}
	err = view.EachSession(snap, func(sess *store.Session) error {
		lowest = min(lowest, c.addSession(sess, events))
		return settle(maxPendingSetSize)
	})
	if err == nil {
		err = settle(0)
	}
	return lowest, err
}

// addSession adds the messages that are pending for a stored session, except for unread messages of
// its shared subscriptions. It returns the lowest offset at which the session will resume reading.
func (c *pendingSet) addSession(sess *store.Session, events *store.Events) (lowest int64) {
	lowest = math.MaxInt64
	cursor := offsetIn(sess.Cursor, 0)
	for i := range sess.Subscriptions {
		sub := &sess.Subscriptions[i]
		if _, _, shared, _ := topic.ParseShare(sub.Filter); shared {
			continue
		}
		from := max(cursor, offsetIn(sub.Start, 0))
		lowest = min(lowest, from)
		switch {
		case sub.QoS == 0 || from >= c.end: // QoS 0 is only delivered live, so it has no backlog.
		case events.Narrow == nil || carrier.IsTopic(sub.Filter):
			c.addFilter(sess.Client, sub.Filter, from, nil)
		default:
			filters, wants := events.Narrow(sess, sub)
			for _, filter := range filters {
				c.addFilter(sess.Client, filter, from, wants)
			}
		}
		// Its carriers may refer to any earlier body.
		if carrier.IsTopic(sub.Filter) && offsetIn(sub.Start, 0) > 0 {
			c.addFilter("", carrier.BodiesOf(sub.Filter), 0, nil)
		}
	}
	for i := range sess.Inflight {
		if in := &sess.Inflight[i]; !in.Released {
			c.addMessages([]store.Position{in.At})
		}
	}
	return lowest
}

// offsetIn returns the offset that v holds for queue 0, the only queue, or missing if it holds
// none.
func offsetIn(v []store.Position, missing int64) int64 {
	for _, p := range v {
		if p.Queue == 0 {
			return p.Offset
		}
	}
	return missing
}
