package router

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// deliverBothSpellings delivers a single record that has two spellings (see store.Spelling), with
// one call for each target. A target that matches both gets the original, and chooses for itself.
func (r *Router) deliverBothSpellings(sc *scratch, one []store.Record) (unmatched int64) {
	r.match(&sc.recipients, one[0].Topic)
	withSlash := one[0].WithSlash()
	sc.next.lists = r.trie.MatchAppend(sc.next.lists[:0], withSlash.Topic)
	// A filter such as t/# matches both spellings, and has only the original.
	others := slices.DeleteFunc(sc.next.lists, func(l *list) bool { return !l.endsInSlash })
	if len(others) == 0 {
		return sc.deliver(one)
	}

	if sc.addressed != nil {
		sc.many = append(sc.many, sc.addressed)
	}
	sc.collect(sc.lists)
	sc.gather()
	originals := len(sc.order)
	clear(sc.many)
	sc.many = sc.many[:0]

	sc.collect(others)
	sc.many = slices.DeleteFunc(sc.many, func(s *Subscription) bool {
		_, hasOriginal := sc.seen[s.Target]
		return hasOriginal
	})
	sc.gather()
	for i, t := range sc.order {
		if i < originals {
			t.Deliver(&one[0], sc.group[i])
		} else {
			t.Deliver(withSlash, sc.group[i])
		}
	}
	sc.clearGroups()
	clear(sc.many)
	sc.many = sc.many[:0]
	return 0
}

// collect appends the subscriptions of the lists to sc.many.
func (sc *scratch) collect(lists []*list) {
	for _, l := range lists {
		l.each(func(s *Subscription) { sc.many = append(sc.many, s) })
	}
}
