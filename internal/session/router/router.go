package router

import (
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Router maps topics to subscriptions. Its methods may be called concurrently, but for what Deliver says.
type Router struct {
	trie *topic.Trie[*list]
	p2p  sync.Map // client id -> *Subscription: what is addressed to that client
	done sync.Map // store.Queue -> *atomic.Int64: records below it were handed to every subscription

	unmatched atomic.Int64
}

// New returns an empty router.
func New() *Router { return &Router{trie: topic.NewTrie[*list]()} }

// Add routes s. Messages that are handed to Deliver after Add returned reach it.
func (r *Router) Add(s *Subscription) {
	r.trie.Update(s.Filter, func(l *list, found bool) (*list, bool) {
		if !found {
			l = newList()
		}
		l.add(s)
		return l, true
	})
}

// Remove takes s out. A message may reach it while Remove runs and shortly after.
func (r *Router) Remove(s *Subscription) {
	r.trie.Update(s.Filter, func(l *list, found bool) (*list, bool) {
		if !found {
			return nil, false
		}
		return l, l.remove(s) > 0
	})
}

// Filters is the number of different filters.
func (r *Router) Filters() int { return r.trie.Len() }

// Deliver hands each record to every target with a subscription that matches it. It is store.Events.Records:
// called by one goroutine at a time per queue, and by any for QoS 0 that is not written.
func (r *Router) Deliver(batch []store.Record) {
	sc := scratches.Get().(*scratch)
	unmatched := int64(0)
	for i := range batch {
		if !r.deliver(&batch[i], sc) {
			unmatched++
		}
	}
	sc.release()
	if last := batch[len(batch)-1].Position; last.Offset >= 0 {
		if unmatched > 0 {
			r.unmatched.Add(unmatched)
		}
		r.progress(last.Queue).Store(last.Offset + 1)
	}
}

// Unmatched counts the stored messages that matched no subscription of a connected client.
func (r *Router) Unmatched() int64 { return r.unmatched.Load() }

// Match calls f for every subscription that matches topic.
func (r *Router) Match(topic string, f func(s *Subscription)) {
	sc := scratches.Get().(*scratch)
	sc.lists = r.trie.MatchAppend(sc.lists[:0], topic)
	for _, l := range sc.lists {
		l.each(f)
	}
	sc.release()
}

// Done is the offset in q below which every record was handed to all subscriptions that were there.
func (r *Router) Done(q store.Queue) int64 { return r.progress(q).Load() }

func (r *Router) progress(q store.Queue) *atomic.Int64 {
	if p, ok := r.done.Load(q); ok {
		return p.(*atomic.Int64)
	}
	p, _ := r.done.LoadOrStore(q, new(atomic.Int64))
	return p.(*atomic.Int64)
}

func (r *Router) deliver(rec *store.Record, sc *scratch) (matched bool) {
	addressed := r.addressed(rec.Topic)
	if addressed != nil {
		sc.many = append(sc.many, addressed)
	}
	sc.lists = r.trie.MatchAppend(sc.lists[:0], rec.Topic)
	matched = addressed != nil || len(sc.lists) > 0
	for _, l := range sc.lists {
		l.each(func(s *Subscription) {
			if !s.many.Load() && addressed == nil {
				sc.one[0] = s
				s.Target.Deliver(rec, sc.one[:])
				return
			}
			sc.many = append(sc.many, s)
		})
	}
	if len(sc.many) > 0 {
		sc.deliverMany(rec)
	}
	return matched
}
