package router

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// audience holds the subscriptions whose first match in a record's addresses is this address.
type audience struct {
	store.Address
	recipients
}

// deliverToAddresses delivers a record that has several topics (see store.Addresses), with one call
// for each target. A target gets the first topic that it matches, and may then choose another one.
func (r *Router) deliverToAddresses(sc *scratch, rec *store.Record) (unmatched int64) {
	var room [2]audience
	audiences := r.findAudiences(sc, room[:0], rec.Addresses)
	if len(audiences) == 0 {
		return 1
	}

	one := make([]store.Record, 1)
	if len(audiences) == 1 {
		one[0], sc.addressed, sc.lists = rec.At(audiences[0].Address), audiences[0].addressed, append(sc.lists[:0], audiences[0].lists...)
		return sc.deliver(one)
	}

	served := map[Target]bool{}
	collect := func(s *Subscription) {
		if !served[s.Target] {
			sc.many = append(sc.many, s)
		}
	}
	for _, to := range audiences {
		if to.addressed != nil {
			collect(to.addressed)
		}
		for _, l := range to.lists {
			l.each(collect)
		}
		for _, s := range sc.many {
			served[s.Target] = true
		}
		one[0] = rec.At(to.Address)
		sc.deliverMany(one)
	}
	return 0
}

// findAudiences appends the audiences that are not empty. Each filter is in only one of them, so
// the subscribers of a wildcard are not visited once for each address.
func (r *Router) findAudiences(sc *scratch, dst []audience, addresses *store.Addresses) []audience {
	matched := map[*list]bool{}
	for a := range addresses.All() {
		to := &sc.next
		r.match(to, a.Topic)
		if a.Kind == store.Slashed {
			to.addressed = nil
		}
		to.lists = slices.DeleteFunc(to.lists, func(l *list) bool { return matched[l] || (a.Kind == store.Slashed && !l.endsInSlash) })
		for _, l := range to.lists {
			matched[l] = true
		}
		if to.addressed != nil || len(to.lists) > 0 {
			dst = append(dst, audience{a, recipients{slices.Clone(to.lists), to.addressed}})
		}
	}
	return dst
}
