package store

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A message that is pending at an UNSUBSCRIBE stays pending if another subscription of the session
// matches it, even one that was made after the message. For example, a session has read down/+ up
// to offset 40. It subscribes to down/# at offset 90, and then unsubscribes from down/+. It keeps
// an EndedFilter for down/+ until its cursor has reached 90, and down/# inherits those messages.

// EndedFilter is a subscription that ended while it had a backlog that others inherit.
type EndedFilter struct {
	Filter  string // or AnyTopic
	QoS     byte
	NoLocal bool
	Since   int64 // see Subscription.Since
	// Until is the latest Subscription.Since of its heirs. Later subscriptions inherit nothing.
	Until int64
	Spans map[Queue]Span
}

// Span is the part of a queue that holds the backlog of an EndedFilter.
type Span struct {
	From int64 // the start of the ended subscription, or NoStart
	To   int64 // the latest start of a subscription that inherits from it
}

const (
	// NoStart is the Span.From of a queue that was missing from Subscription.Start.
	NoStart = -1
	// AnyTopic is the EndedFilter.Filter that stands in for the filters that do not fit. The other
	// subscriptions can then get messages from before their start that were not pending.
	AnyTopic = ""
	// MaxEndedFilter is the length of the longest EndedFilter.Filter, in bytes.
	MaxEndedFilter = math.MaxUint16 - len(endedPrefix)
)

// Subscription returns the pseudo subscription that stores e. Start holds both ends of each span,
// followed by Until. It must not have two positions, which 0.5 takes for an imported backlog.
func (e *EndedFilter) Subscription() Subscription {
	sub := Subscription{Filter: endedPrefix + e.Filter, QoS: e.QoS, NoLocal: e.NoLocal, Since: e.Since}
	for _, q := range slices.Sorted(maps.Keys(e.Spans)) {
		sub.Start = append(sub.Start, Position{Queue: q, Offset: e.Spans[q].From}, Position{Queue: q, Offset: e.Spans[q].To})
	}
	sub.Start = append(sub.Start, Position{Offset: e.Until})
	return sub
}

// Ended returns the session's ended filters, or nil if it has none.
func (s *Session) Ended() (set *EndedFilters) {
	for sub := range s.subscriptionsOf(KindEnded) {
		e := &EndedFilter{Filter: sub.Filter[len(endedPrefix):], QoS: sub.QoS, NoLocal: sub.NoLocal, Since: sub.Since}
		e.Spans = map[Queue]Span{}
		for ends := range slices.Chunk(sub.Start, 2) {
			if len(ends) == 2 {
				e.Spans[ends[0].Queue] = Span{ends[0].Offset, ends[1].Offset}
			} else {
				e.Until = ends[0].Offset
			}
		}
		set = set.With(e)
	}
	return set
}

// include extends e to the backlog of other, and to whatever lies between the two.
func (e *EndedFilter) include(other *EndedFilter) {
	e.NoLocal = e.NoLocal && other.NoLocal
	e.Since, e.Until = min(e.Since, other.Since), max(e.Until, other.Until)
	for q, span := range other.Spans {
		if own, found := e.Spans[q]; found {
			span = Span{min(own.From, span.From), max(own.To, span.To)}
		}
		e.Spans[q] = span
	}
}

// EndedFilters holds the ended filters of a session, with one entry per filter. nil is the empty
// set.
type EndedFilters struct {
	byFilter map[string]*EndedFilter
	trie     *topic.Trie[*EndedFilter] // all but AnyTopic
	bounds   EndedFilter               // includes every entry

	// Each filter is listed once, so that Retire need not look at all of them: under one queue in
	// which it had a backlog at its last check, or else as unchecked.
	waiting   map[Queue]*spanEnds
	unchecked []string
}

type spanEnd struct {
	filter string
	to     int64
}

// spanEnds implements heap.Interface, with the lowest offset first.
type spanEnds []spanEnd

func (h *spanEnds) Len() int           { return len(*h) }
func (h *spanEnds) Less(i, j int) bool { return (*h)[i].to < (*h)[j].to }
func (h *spanEnds) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *spanEnds) Push(end any)       { *h = append(*h, end.(spanEnd)) }

func (h *spanEnds) Pop() any {
	last := len(*h) - 1
	end := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return end
}

// With adds e, and returns the set. It extends e to the backlog of the entry that e replaces.
func (set *EndedFilters) With(e *EndedFilter) *EndedFilters {
	if set == nil {
		set = &EndedFilters{byFilter: map[string]*EndedFilter{}, trie: topic.NewTrie[*EndedFilter](), waiting: map[Queue]*spanEnds{}}
		set.bounds = EndedFilter{Since: e.Since, Spans: map[Queue]Span{}}
	}
	if old := set.byFilter[e.Filter]; old != nil {
		e.include(old)
		e.Filter = old.Filter // one copy of the text is enough
	} else {
		set.unchecked = append(set.unchecked, e.Filter)
	}
	set.byFilter[e.Filter] = e
	if e.Filter != AnyTopic {
		set.trie.Update(e.Filter, func(*EndedFilter, bool) (*EndedFilter, bool) { return e, true })
	}
	set.bounds.include(e)
	return set
}

// Retire removes the entries whose spans the session has finished. It returns the set and those
// entries. finishedBelow returns the offset below which the session needs no message of a queue.
func (set *EndedFilters) Retire(finishedBelow func(Queue) int64) (rest *EndedFilters, retired []*EndedFilter) {
	if set == nil {
		return nil, nil
	}
	due := set.unchecked
	set.unchecked = nil
	for q, ends := range set.waiting {
		for ends.Len() > 0 && (*ends)[0].to <= finishedBelow(q) {
			due = append(due, heap.Pop(ends).(spanEnd).filter)
		}
	}

	for _, filter := range due {
		e := set.byFilter[filter]
		if set.listAsWaiting(e, finishedBelow) {
			continue
		}
		retired = append(retired, e)
		delete(set.byFilter, filter)
		if filter != AnyTopic {
			set.trie.Update(filter, func(*EndedFilter, bool) (*EndedFilter, bool) { return nil, false })
		}
	}
	if len(set.byFilter) == 0 {
		return nil, retired
	}
	return set, retired
}

// listAsWaiting lists e under a queue in which it has a backlog, and reports whether there is one.
func (set *EndedFilters) listAsWaiting(e *EndedFilter, finishedBelow func(Queue) int64) bool {
	for q, span := range e.Spans {
		if finishedBelow(q) < span.To {
			if set.waiting[q] == nil {
				set.waiting[q] = &spanEnds{}
			}
			heap.Push(set.waiting[q], spanEnd{e.Filter, span.To})
			return true
		}
	}
	return false
}

// Len returns the number of entries.
func (set *EndedFilters) Len() int {
	if set == nil {
		return 0
	}
	return len(set.byFilter)
}

// Fits reports whether a filter can be stored, in a set of at most limit entries.
func (set *EndedFilters) Fits(filter string, limit int) bool {
	return len(filter) <= MaxEndedFilter && (set == nil || len(set.byFilter) < limit || set.byFilter[filter] != nil)
}

// All returns the entries in no particular order.
func (set *EndedFilters) All() []*EndedFilter {
	if set == nil {
		return nil
	}
	return slices.Collect(maps.Values(set.byFilter))
}

// After returns the Subscription.Since of a subscription that is made now. It follows every Until,
// even within the same millisecond or on a node whose clock is behind.
func (set *EndedFilters) After(now int64) int64 {
	if set == nil {
		return now
	}
	return max(now, set.bounds.Until+1)
}

// InheritedQoS reports whether a subscription inherits rec, and with which QoS. The subscription
// matches rec, and was made later, at since. origin is the OriginOf its client.
func (set *EndedFilters) InheritedQoS(rec *Record, since int64, origin uint64) (qos byte, inherits bool) {
	if set == nil || rec.Offset < 0 {
		return 0, false
	}
	var room [4]*EndedFilter
	matching := set.trie.MatchAppend(room[:0], rec.Topic)
	if e := set.byFilter[AnyTopic]; e != nil {
		matching = append(matching, e)
	}
	matching = slices.DeleteFunc(matching, func(e *EndedFilter) bool { return e.NoLocal && rec.Origin == origin })

	var until int64
	for _, e := range matching {
		if span := e.Spans[rec.Queue]; span.From <= rec.Offset && rec.Offset < span.To {
			qos, until = max(qos, e.QoS), max(until, e.Until)
		}
	}
	// An heir that has ended too has passed the message on to its own heirs.
	slices.SortFunc(matching, func(a, b *EndedFilter) int { return cmp.Compare(a.Since, b.Since) })
	for _, e := range matching {
		if e.Since <= until {
			until = max(until, e.Until)
		}
	}
	return qos, since <= until && (qos > 0 || (rec.Queued && until > 0))
}

// BacklogStart returns the Start and Since from which the messages of a subscription have to be
// searched, so that those that it may inherit are found too.
func (set *EndedFilters) BacklogStart(start []Position, since int64) ([]Position, int64) {
	if set == nil || since > set.bounds.Until {
		return start, since
	}
	var earlier []Position
	for _, at := range start {
		if span, found := set.bounds.Spans[at.Queue]; found {
			at.Offset = min(at.Offset, span.From)
		}
		if at.Offset == NoStart {
			since = min(since, set.bounds.Since)
		} else {
			earlier = append(earlier, at)
		}
	}
	return earlier, since
}

// Condition returns the condition for a search that begins at BacklogStart. It extends wants, which
// is the result of Events.Narrow for a subscription of the client.
func (set *EndedFilters) Condition(client string, sub *Subscription, wants func(*Record) bool) func(*Record) bool {
	if set == nil {
		return wants
	}
	origin := OriginOf(client)
	return func(rec *Record) bool {
		asks := !rec.Below(sub.Start)
		if !asks {
			_, asks = set.InheritedQoS(rec, sub.Since, origin)
		}
		return asks && (wants == nil || wants(rec))
	}
}
