package local

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// This file matches records against the readers of a survey (survey.go).

// holder is a session or a group, with the messages that have been found to be pending for it.
type holder struct {
	store.Backlog
	claims    []claim
	inflight  []store.Position
	connected bool
	missed    func(topic string) // may be nil; see store.Events.MissedRetained

	// The reader gets only the first limit of its unread messages, or all if limit is 0. QoS 2
	// deliveries up to the offset started may have begun, so those messages do not count.
	limit, started  int64
	queued, limitAt int64 // the messages that count toward the limit, and the last offset
	until           int64 // if set, messages published after this time are not pending

	first, last int64 // the offsets of the first and the last message found, or 0
}

// The approximate sizes in bytes of the parts of a pendingSet, without their strings.
const (
	holderSize    = 192
	claimSize     = 96
	conditionSize = 256 // what claim.wants refers to
	inflightSize  = 96
	interestSize  = 256 // with its entry in the trie, and in a query of the topic index
	wildcardSize  = 192 // in addition, for the nodes of the trie
)

// size returns the approximate memory of h.
func (h *holder) size() int64 {
	n := holderSize + len(h.Recipient) + inflightSize*len(h.inflight)
	for _, c := range h.claims {
		n += claimSize + len(c.filter)
		if c.wants != nil {
			n += conditionSize
		}
	}
	return int64(n)
}

func (h *holder) isAtLimit() bool { return h.limit > 0 && h.queued == h.limit }

// take counts a message for h, and reports whether it had not been counted yet.
func (h *holder) take(rec *header) bool {
	if h.last == rec.offset {
		return false
	}
	h.first, h.last = cmp.Or(h.first, rec.offset), rec.offset
	h.Messages++
	h.Bytes += rec.size()
	return true
}

// claim selects the messages of one filter that a reader wants, from an offset on. The filter has
// no $share prefix.
type claim struct {
	holder *holder
	filter string
	from   int64
	wants  func(*store.Record) bool // may be nil; see store.Events.Narrow

	interest *interest // set by pendingSet.add
}

// maxChecked limits the claims of each kind that are checked for every message of a filter. Any
// further ones get all of its messages and share one counter, so a message counts twice for them if
// another of their filters matches it. Claims with a queue limit are checked until they reach it.
const maxChecked = 64

// interest holds the claims on one filter. Both lists are sorted by offset once the scan begins.
type interest struct {
	checked, others []*claim
	filter          string // for lookups in the topic index
	from            int64  // the lowest offset of the claims
	// kinds counts the checked claims without a limit: those with a condition, those of readers
	// with one filter, and the rest.
	kinds                [3]int
	begun                int   // the number of others whose offset has been reached
	messages, totalBytes int64 // the messages since the first of them was reached
	lastCounted          int64 // the offset of the last message that was passed to count
	lastSkipped          int64 // the offset of the last message that was skipped for its expiry
}

func (in *interest) add(c *claim) {
	c.interest, in.from = in, min(in.from, c.from)
	n := &in.kinds[min(len(c.holder.claims), 2)]
	if c.wants != nil {
		n = &in.kinds[0]
	}
	switch {
	case c.holder.limit > 0, c.holder.missed != nil, c.holder.until != 0:
	case *n == maxChecked:
		in.others = append(in.others, c)
		return
	default:
		*n++
	}
	in.checked = append(in.checked, c)
}

// count counts a message for the claims that want it, and reports whether there are any.
func (in *interest) count(h *header, rec *store.Record) (pending bool) {
	in.lastCounted = h.offset
	forOthers := in.countForOthers(h)
	forChecked := in.countForChecked(h, rec)
	return forOthers || forChecked
}

// countForOthers counts a message once for all claims in in.others that have begun, so that its
// cost does not grow with their number. A claim's holder subtracts the shared counters when the
// claim begins, and pendingSet.finish adds their final values.
func (in *interest) countForOthers(h *header) (pending bool) {
	for ; in.begun < len(in.others) && in.others[in.begun].from <= h.offset; in.begun++ {
		r := in.others[in.begun].holder
		r.first = cmp.Or(r.first, h.offset)
		r.Messages -= in.messages
		r.Bytes -= in.totalBytes
	}
	if in.begun == 0 {
		return false
	}

	in.messages++
	in.totalBytes += h.size()
	return true
}

// countForChecked counts a message for each claim in in.checked that wants it.
func (in *interest) countForChecked(h *header, rec *store.Record) (pending bool) {
	// Carriers and receipts were never published, so neither holder.limit nor holder.until applies.
	isPublished := !store.IsReservedTopic(rec.Topic)
	anyAtLimit := false
	for _, c := range in.checked {
		if c.from > h.offset {
			break
		}
		r := c.holder
		if isPublished && r.isAtLimit() {
			anyAtLimit = true
			continue
		}
		isTooLate := isPublished && r.until != 0 && h.time > r.until
		if isTooLate || (c.wants != nil && !c.wants(rec)) {
			continue
		}

		pending = true
		isNew := r.take(h) // The message may also be in flight, or match another filter of r.
		if isNew && isPublished && h.offset > r.started {
			r.queued++
			r.limitAt = h.offset
		}
		if r.missed != nil && h.flags&flagRetain != 0 {
			r.missed(rec.Topic)
		}
	}

	// maxChecked does not bound the claims with a limit, so they must not stay once they are full.
	if anyAtLimit {
		in.checked = slices.DeleteFunc(in.checked, func(c *claim) bool { return c.holder.isAtLimit() })
	}
	return pending
}

// pendingSet holds some of the readers of a survey. It covers only offsets below its end field, and
// must be given the records in order.
type pendingSet struct {
	end       int64
	holders   []*holder
	interests []*interest
	filters   *topic.Trie[*interest]
	p2p       map[string]*interest // by recipient
	inflight  map[int64][]*holder
	size      int64 // the approximate memory in bytes, or 0 if the set is empty
	sorted    bool
	found     []*interest  // scratch buffer for count
	rec       store.Record // likewise

	selectsExpired bool // count the expired messages instead of the others
}

func newPendingSet(end int64) *pendingSet {
	return &pendingSet{end: end, filters: topic.NewTrie[*interest](), p2p: map[string]*interest{}, inflight: map[int64][]*holder{}}
}

func (set *pendingSet) add(h *holder) {
	isNeeded := len(h.claims) > 0
	for i := range h.claims {
		set.interestIn(&h.claims[i]).add(&h.claims[i])
	}
	for _, p := range h.inflight {
		if p.Offset < set.end {
			isNeeded = true
			set.inflight[p.Offset] = append(set.inflight[p.Offset], h)
		}
	}
	if isNeeded {
		set.size += h.size()
		set.holders = append(set.holders, h)
	}
}

func (set *pendingSet) interestIn(c *claim) (in *interest) {
	create := func(filter string) *interest {
		set.size += interestSize
		if topic.HasWildcard(filter) { // the trie copies such a filter
			set.size += wildcardSize + int64(len(filter))
		}
		set.interests = append(set.interests, &interest{filter: filter, from: c.from})
		return set.interests[len(set.interests)-1]
	}
	if client := c.holder.Recipient; c.filter == store.P2P {
		if set.p2p[client] == nil {
			set.p2p[client] = create(topic.AddressedTo(client))
		}
		return set.p2p[client]
	}
	set.filters.Update(c.filter, func(old *interest, ok bool) (*interest, bool) {
		in = old
		if !ok {
			in = create(c.filter)
		}
		return in, true
	})
	return in
}

// count counts a record for the readers that it is pending for, and reports whether there are any.
func (set *pendingSet) count(h *header, body []byte, now int64) (pending bool) {
	if h.kind != kindMessage {
		return false
	}
	for _, r := range set.inflight[h.offset] {
		r.take(h)
		pending = true
	}
	name := messageTopic(h, body)
	set.found = set.filters.MatchAppend(set.found[:0], name)
	if len(set.p2p) > 0 {
		if in, ok := set.p2p[topic.Addressee(name)]; ok {
			set.found = append(set.found, in)
		}
	}
	if len(set.found) == 0 {
		return pending
	}
	if expires := messageExpires(h, body); (expires != 0 && now > expires) != set.selectsExpired {
		for _, in := range set.found {
			in.lastSkipped = h.offset
		}
		return pending
	}
	set.sortClaims()
	set.rec.Offset, set.rec.Topic, set.rec.Origin = h.offset, name, messageOrigin(h, body)
	set.rec.Queued = h.isQueued
	for _, in := range set.found {
		pending = in.count(h, &set.rec) || pending
	}
	return pending
}

func (set *pendingSet) sortClaims() {
	if set.sorted {
		return
	}
	set.sorted = true
	byOffset := func(a, b *claim) int { return cmp.Compare(a.from, b.from) }
	for _, in := range set.interests {
		slices.SortFunc(in.checked, byOffset)
		slices.SortFunc(in.others, byOffset)
	}
}

// finish ends the scan, and returns the readers that have pending messages.
func (set *pendingSet) finish() []*holder {
	for _, in := range set.interests {
		for _, c := range in.others[:in.begun] {
			c.holder.Messages += in.messages
			c.holder.Bytes += in.totalBytes
		}
	}
	return slices.DeleteFunc(set.holders, func(h *holder) bool { return h.Messages == 0 })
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

// A lookup in the topic index costs as much as matching or reading this much of a segment.
const recordsPerLookup, bytesPerLookup = 16, 8 << 10

// candidates returns offset ranges that cover all pending records of a list. For a segment it uses
// the topic index, unless the set is so large that reading the whole segment is cheaper. However
// many sets a survey needs, a segment therefore costs no more than one lookup for each claim.
func (set *pendingSet) candidates(x *index.Index, l *recordList) (all []index.Range) {
	whole := l.offsets
	if l.isKept {
		return []index.Range{whole}
	}

	// A reader that has passed the segment needs none of it, however much its filter matches.
	var query store.Query
	for _, in := range set.interests {
		if in.from < whole.To {
			query.Filters = append(query.Filters, in.filter)
		}
	}
	for offset := range set.inflight {
		if offset >= whole.From && offset < whole.To {
			all = append(all, index.Range{From: offset, To: offset + 1})
		}
	}
	if int64(len(query.Filters)+len(all)) > (whole.To-whole.From)/recordsPerLookup+l.size/bytesPerLookup {
		return []index.Range{whole}
	}

	for from := whole.From; from < whole.To && len(query.Filters) > 0; {
		step := x.Find(0, from, whole.To, &query)
		all, from = append(all, step.Ranges...), step.End
	}
	slices.SortFunc(all, func(a, b index.Range) int { return cmp.Compare(a.From, b.From) })
	return all
}

// visitor is called for record number i of a recordList. body is valid only during the call.
type visitor func(i int, h *header, body []byte) error

// recordList is a sequence of records, either a segment or a range of kept messages, in which the
// pending ones can be marked. In a segment, a record's number is its distance from the first
// offset.
type recordList struct {
	offsets index.Range
	isKept  bool
	// The size of the whole list, and its number of records. For kept messages, each sets both.
	size, records int64
	// each visits the records in order. The ranges must be sorted, and records outside them may be
	// skipped.
	each  func(ranges []index.Range, visit visitor) error
	marks []uint64 // one bit per record
	count int64    // number of marked records
	bytes int64    // total size of the marked records
}

func (l *recordList) extent() space.Extent { return space.Extent{Size: l.size, Pending: l.bytes} }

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

// markPending marks the records that are pending for any reader of the set. It may return
// kv.Stop once the survey is late.
func (l *recordList) markPending(set *pendingSet, v *survey) error {
	return l.each(set.candidates(v.s.topics.log, l), func(i int, h *header, body []byte) error {
		if v.isLate() {
			return kv.Stop
		}
		if !set.count(h, body, v.now) || l.marked(i) {
			return nil
		}
		for i/64 >= len(l.marks) {
			l.marks = append(l.marks, 0)
		}
		l.marks[i/64] |= 1 << (i % 64)
		l.count++
		l.bytes += h.size()
		if v.eachMessage != nil {
			v.eachMessage(h, body)
		}
		return nil
	})
}
