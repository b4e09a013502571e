package router

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// recipients are the subscriptions that match a topic.
type recipients struct {
	lists     []*list
	addressed *Subscription // the p2p subscription, if any
}

// scratch holds the reusable memory for one call to Deliver.
type scratch struct {
	recipients // of the current run of records
	next       recipients

	one   [1]*Subscription
	many  []*Subscription   // matching subscriptions whose targets have more than one subscription
	seen  map[Target]int    // each target's index in the group field
	group [][]*Subscription // the matching subscriptions of each target
	order []Target          // targets in the order of their first match
	hint  int               // see Observer
}

var scratches = sync.Pool{New: func() any { return &scratch{seen: map[Target]int{}} }}

// deliver passes records to sc.recipients. If there are none, it returns the number of records.
func (sc *scratch) deliver(recs []store.Record) (unmatched int64) {
	if sc.addressed != nil {
		sc.many = append(sc.many, sc.addressed)
	} else if len(sc.lists) == 0 {
		return int64(len(recs))
	}
	for _, l := range sc.lists {
		l.each(func(s *Subscription) {
			// A target has at most one subscription per filter, so a single list needs no grouping.
			if sc.addressed == nil && (len(sc.lists) == 1 || !s.many.Load()) {
				sc.one[0] = s
				deliverTo(s.Target, recs, sc.one[:])
				return
			}
			sc.many = append(sc.many, s)
		})
	}
	if len(sc.many) > 0 {
		sc.deliverMany(recs)
	}
	return 0
}

func deliverTo(t Target, recs []store.Record, subs []*Subscription) {
	if b, ok := t.(BatchTarget); ok && len(recs) > 1 {
		b.DeliverBatch(recs, subs)
		return
	}
	for i := range recs {
		t.Deliver(&recs[i], subs)
	}
}

// deliverMany passes recs once to each target in sc.many, with all of that target's matching
// subscriptions.
func (sc *scratch) deliverMany(recs []store.Record) {
	if len(sc.many) == 1 {
		deliverTo(sc.many[0].Target, recs, sc.many)
	} else {
		sc.gather()
		for i, t := range sc.order {
			deliverTo(t, recs, sc.group[i])
		}
		sc.clearGroups()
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

// clearGroups undoes gather.
func (sc *scratch) clearGroups() {
	for i := range sc.order {
		clear(sc.group[i])
		sc.group[i] = sc.group[i][:0]
	}
	clear(sc.seen)
	clear(sc.order)
	sc.order = sc.order[:0]
}

// release drops the references to subscriptions and returns sc to the pool, unless it has grown
// unusually large.
func (sc *scratch) release() {
	const usual = 4096
	clear(sc.lists)
	clear(sc.next.lists)
	sc.one[0], sc.addressed, sc.next.addressed = nil, nil, nil
	if cap(sc.many) > usual || cap(sc.lists)+cap(sc.next.lists) > usual {
		return
	}
	scratches.Put(sc)
}
