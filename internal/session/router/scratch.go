package router

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// scratch holds the reusable memory for one call to Deliver.
type scratch struct {
	lists []*list
	one   [1]*Subscription
	many  []*Subscription   // matching subscriptions whose targets have more than one subscription
	seen  map[Target]int    // each target's index in the group field
	group [][]*Subscription // the matching subscriptions of each target
	order []Target          // targets in the order of their first match
	hint  int               // see Observer
}

var scratches = sync.Pool{New: func() any { return &scratch{seen: map[Target]int{}} }}

// deliverMany passes rec once to each target in sc.many, with all of that target's matching
// subscriptions.
func (sc *scratch) deliverMany(rec *store.Record) {
	if len(sc.many) == 1 {
		sc.many[0].Target.Deliver(rec, sc.many)
	} else {
		sc.gather()
		for i, t := range sc.order {
			t.Deliver(rec, sc.group[i])
			clear(sc.group[i])
			sc.group[i] = sc.group[i][:0]
		}
		clear(sc.seen)
		clear(sc.order)
		sc.order = sc.order[:0]
	}
	clear(sc.many)
	sc.many = sc.many[:0]
}

func (sc *scratch) gather() {
	for _, s := range sc.many {
		i, ok := sc.seen[s.Target]
		if !ok {
			i = len(sc.order)
			sc.seen[s.Target] = i
			sc.order = append(sc.order, s.Target)
			if i == len(sc.group) {
				sc.group = append(sc.group, nil)
			}
		}
		sc.group[i] = append(sc.group[i], s)
	}
}

// release drops the references to subscriptions and returns sc to the pool, unless it has grown
// unusually large.
func (sc *scratch) release() {
	const usual = 4096
	clear(sc.lists)
	sc.one[0] = nil
	if cap(sc.many) > usual || cap(sc.lists) > usual {
		return
	}
	scratches.Put(sc)
}
