package session

import (
	"iter"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sortedSubscriptions finds the subscriptions that the end of another one affects. Unlike a trie,
// it copies no filters, so an UNSUBSCRIBE can build it while memory is short.
type sortedSubscriptions struct {
	all    []*subscription // by filter, without the shared ones
	latest latestStart     // of all, and of those that have been removed
	// reread marks the queues that have left live delivery since a subscription was last added.
	// They need not do so again; see logCursors.leaveLiveDelivery.
	reread map[store.Queue]bool
}

// latestStart is the highest Since and Start of some subscriptions.
type latestStart struct {
	since   int64
	offsets map[store.Queue]int64
}

func (l *latestStart) include(s *subscription) {
	if l.offsets == nil {
		l.offsets = map[store.Queue]int64{}
	}
	l.since = max(l.since, s.Since)
	for _, at := range s.Start {
		l.offsets[at.Queue] = max(l.offsets[at.Queue], at.Offset)
	}
}

func sortSubscriptions(subs []*subscription) *sortedSubscriptions {
	x := &sortedSubscriptions{reread: map[store.Queue]bool{}}
	for _, s := range subs {
		if s.share == "" {
			x.all = append(x.all, s)
			x.latest.include(s)
		}
	}
	slices.SortFunc(x.all, func(a, b *subscription) int { return strings.Compare(a.Filter, b.Filter) })
	return x
}

func (x *sortedSubscriptions) placeOf(filter string) int {
	i, _ := slices.BinarySearchFunc(x.all, filter, func(s *subscription, filter string) int { return strings.Compare(s.Filter, filter) })
	return i
}

// add adds a subscription with a new name. x may be nil.
func (x *sortedSubscriptions) add(s *subscription) {
	if x != nil && s.share == "" {
		x.all = slices.Insert(x.all, x.placeOf(s.Filter), s)
		x.latest.include(s)
		clear(x.reread)
	}
}

// remove removes a subscription that was added. x may be nil.
func (x *sortedSubscriptions) remove(s *subscription) {
	if x != nil && s.share == "" {
		i := x.placeOf(s.Filter)
		x.all = slices.Delete(x.all, i, i+1)
	}
}

// around yields all subscriptions, beginning with the two neighbors of filter.
func (x *sortedSubscriptions) around(filter string) iter.Seq[*subscription] {
	return func(yield func(*subscription) bool) {
		first := max(x.placeOf(filter)-1, 0)
		for i := range x.all {
			if !yield(x.all[(first+i)%len(x.all)]) {
				return
			}
		}
	}
}

// latestHeirOf returns the latest start of the heirs of s, and reports whether there are any. If
// the search gives up, every subscription counts as an heir. That is safe, because an heir gets
// only the messages that both filters match.
func (x *sortedSubscriptions) latestHeirOf(s *subscription, q queuing) (latest latestStart, found bool) {
	filterAt := func(i int) string { return x.all[i].Filter }
	overlapping, complete := topic.FindOverlapping(s.Filter, len(x.all), filterAt)
	if !complete {
		return x.latest, true
	}
	for _, i := range overlapping {
		if other := x.all[i]; other != s && other.hasBacklog(q) {
			latest.include(other)
			found = true
		}
	}
	return latest, found
}
