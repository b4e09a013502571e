package session

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// subscriptionSet holds the subscriptions of a client. link.mu guards it.
type subscriptionSet struct {
	all     []*subscription // in no particular order
	index   *subIndex       // built on demand, and reset by most changes
	ended   *store.EndedFilters
	queuing queuing
	// large is nil until there is an ended filter, a held subscription or more than a few
	// subscriptions, because even the smallest map is as large as a subscription.
	large *largeSet
}

// largeSet holds what a small subscriptionSet finds out by going through its subscriptions.
type largeSet struct {
	places map[string]int // the index in subscriptionSet.all of each subscription.name
	size   int64
	sorted *sortedSubscriptions // built on demand, and then kept up to date
	held   *heldSubscriptions   // once set, it stays until the connection ends
}

const fewSubscriptions = 8

// subscriptionSize estimates the bytes of heap that a subscription occupies, given its
// subscription.name. It assumes that no other client has the same filter. The number of levels does
// not matter, because a trie has at most two nodes per filter.
func subscriptionSize(name string) int64 {
	const (
		plain = 512  // with its start positions, and its entries in the set, router and index
		nodes = 384  // of the tries in the router and the index, which also copy the text
		group = 2048 // of a shared subscription, whose name is another copy
	)
	fixed, copies := plain, 1
	if topic.HasWildcard(name) {
		fixed, copies = fixed+nodes, copies+2
	}
	if strings.HasPrefix(name, "$share/") {
		fixed, copies = fixed+group, copies+1
	}
	return int64(fixed + copies*(len(name)+len(name)/8)) // the allocator rounds up
}

// size estimates the bytes of heap that the subscriptions and the ended filters occupy.
func (set *subscriptionSet) size() (bytes int64) {
	if set.large != nil {
		return set.large.size
	}
	for _, s := range set.all {
		bytes += subscriptionSize(s.name())
	}
	return bytes
}

func (set *subscriptionSet) makeLarge() {
	set.large = &largeSet{places: map[string]int{}, size: set.size(), held: set.held()}
	for i, s := range set.all {
		set.large.places[s.name()] = i
	}
}

// held returns the requests that wait for room on the disk, or nil if there have never been any.
func (set *subscriptionSet) held() *heldSubscriptions {
	if set.large == nil {
		return nil
	}
	return set.large.held
}

// makeHeld is like held, but creates the result if necessary. The caller then has its turn.
func (set *subscriptionSet) makeHeld() *heldSubscriptions {
	if set.large == nil {
		set.makeLarge()
	}
	if set.large.held == nil {
		set.large.held = &heldSubscriptions{turn: make(chan struct{}, 1)}
		set.large.held.turn <- struct{}{}
	}
	return set.large.held
}

// heldSize estimates the bytes of heap that the held subscriptions occupy.
func (set *subscriptionSet) heldSize() int64 {
	if h := set.held(); h != nil {
		return h.size
	}
	return 0
}

func (set *subscriptionSet) hasHeld() bool { return set.held() != nil && set.held().filters > 0 }

func (set *subscriptionSet) placeOf(name string) int {
	if set.large == nil {
		return slices.IndexFunc(set.all, func(s *subscription) bool { return s.name() == name })
	}
	if i, found := set.large.places[name]; found {
		return i
	}
	return -1
}

// find returns the subscription with the given name, or nil.
func (set *subscriptionSet) find(name string) *subscription {
	if i := set.placeOf(name); i >= 0 {
		return set.all[i]
	}
	return nil
}

// put adds s, or replaces the subscription of the same name.
func (set *subscriptionSet) put(s *subscription) {
	set.index = nil
	if i := set.placeOf(s.name()); i >= 0 {
		set.all[i] = s
		set.forgetOrder()
		return
	}
	set.all = append(set.all, s)
	if large := set.large; large != nil {
		large.places[s.name()] = len(set.all) - 1
		large.size += subscriptionSize(s.name())
		large.sorted.add(s)
	} else if len(set.all) > fewSubscriptions {
		set.makeLarge()
	}
}

// remove removes a subscription that is in the set.
func (set *subscriptionSet) remove(s *subscription) {
	i, last := set.placeOf(s.name()), len(set.all)-1
	set.all[i] = set.all[last]
	if large := set.large; large != nil {
		large.places[set.all[i].name()] = i
		delete(large.places, s.name())
		large.size -= subscriptionSize(s.name())
		large.sorted.remove(s)
	}
	set.all[last] = nil
	set.all = set.all[:last]
	s.Ended = true
	if set.index != nil && !set.index.outlives(s, set.size()) {
		set.index = nil
	}

	// Slices and maps never shrink by themselves, and size does not count their unused room.
	if cap(set.all) > 4*max(last, fewSubscriptions) {
		set.all = slices.Clone(set.all)
		set.makeLarge()
	}
}

// putEnded adds an ended filter; see store.EndedFilters.With.
func (set *subscriptionSet) putEnded(e *store.EndedFilter) {
	if set.large == nil {
		set.makeLarge()
	}
	before := set.ended.Len()
	set.ended = set.ended.With(e)
	if set.ended.Len() > before {
		set.large.size += subscriptionSize(e.Filter)
	}
}

// removeEnded removes and returns the finished ended filters; see store.EndedFilters.Retire.
func (set *subscriptionSet) removeEnded(finishedBelow func(store.Queue) int64) (retired []*store.EndedFilter) {
	set.ended, retired = set.ended.Retire(finishedBelow)
	for _, e := range retired {
		set.large.size -= subscriptionSize(e.Filter)
	}
	if set.ended == nil && len(set.all) <= fewSubscriptions && set.held() == nil {
		set.large = nil
	}
	return retired
}

// sorted returns the subscriptions that are not shared. The result is valid until the next change.
func (set *subscriptionSet) sorted() *sortedSubscriptions {
	if set.large == nil {
		return sortSubscriptions(set.all)
	}
	if set.large.sorted == nil {
		set.large.sorted = sortSubscriptions(set.all)
	}
	return set.large.sorted
}

// expectRemovals announces n calls of remove.
func (set *subscriptionSet) expectRemovals(n int) {
	const maxGaps = 1000 // sorting again costs about as much as closing this many gaps
	if n > maxGaps {
		set.forgetOrder()
	}
}

func (set *subscriptionSet) forgetOrder() {
	if set.large != nil {
		set.large.sorted = nil
	}
}

// indexLocked returns the index of the subscriptions that are not shared.
func (set *subscriptionSet) indexLocked(clientID string) *subIndex {
	if set.index == nil {
		set.index = newSubIndex(clientID, set.all)
	}
	return set.index
}
