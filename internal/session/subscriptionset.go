package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// subscriptionSet holds the subscriptions of a client. link.mu guards it.
type subscriptionSet struct {
	all []*subscription // in no particular order
	// places maps each subscription.name to its index in all. It is nil for a few subscriptions,
	// because even the smallest map is as large as a subscription.
	places map[string]int
	index  *subIndex // built on demand, and reset by every change
	ended  *store.EndedFilters
}

const fewSubscriptions = 8

func (set *subscriptionSet) placeOf(name string) int {
	if set.places == nil {
		return slices.IndexFunc(set.all, func(s *subscription) bool { return s.name() == name })
	}
	if i, found := set.places[name]; found {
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
		return
	}
	set.all = append(set.all, s)
	if set.places != nil {
		set.places[s.name()] = len(set.all) - 1
	} else if len(set.all) > fewSubscriptions {
		set.places = map[string]int{}
		for i, s := range set.all {
			set.places[s.name()] = i
		}
	}
}

// remove removes a subscription that is in the set.
func (set *subscriptionSet) remove(s *subscription) {
	i, last := set.placeOf(s.name()), len(set.all)-1
	set.all[i] = set.all[last]
	if set.places != nil {
		set.places[set.all[i].name()] = i
		delete(set.places, s.name())
	}
	set.all[last] = nil
	set.all, set.index = set.all[:last], nil
}

// indexLocked returns the index of the subscriptions that are not shared.
func (set *subscriptionSet) indexLocked(clientID string) *subIndex {
	if set.index == nil {
		set.index = newSubIndex(clientID, set.all)
	}
	return set.index
}
