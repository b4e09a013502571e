package router

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxRun limits the records in one call to a Target, which holds its lock for that long.
const maxRun = 256

// largeFanOut is the number of subscriptions that take about 10 ms to serve with one message.
const largeFanOut = 4096

// Router maps topics to subscriptions. Its methods are safe for concurrent use, with the
// restriction noted at Deliver.
type Router struct {
	trie *topic.Trie[*list]
	p2p  sync.Map // client ID -> *Subscription
	done sync.Map // store.Queue -> *atomic.Int64; see Done

	observer  Observer // may be nil
	unmatched atomic.Int64
	serial    atomic.Uint64 // of the newest subscription
	lastEarly atomic.Int64  // see LastEarly
	large     atomic.Int32  // number of filters with at least largeFanOut subscriptions
}

// Observer sees every message that is passed to Deliver, whether or not anyone subscribes to it.
type Observer interface {
	// Observe is called concurrently, and must not block or keep any part of the batch. hint is 0
	// at first, and usually has the value that the last call on the same core left in it. An
	// observer can use it to spread its callers over several locks.
	Observe(batch []store.Record, hint *int)
}

// SetObserver sets the observer. It must be called before the first call to Deliver.
func (r *Router) SetObserver(o Observer) { r.observer = o }

// New returns an empty router.
func New() *Router { return &Router{trie: topic.NewTrie[*list]()} }

// Add adds a subscription, which then receives the matching messages that are passed to Deliver
// after Add has returned.
func (r *Router) Add(s *Subscription) {
	r.trie.Update(s.Filter, func(l *list, found bool) (*list, bool) {
		if !found {
			l = newList()
			l.endsInSlash = store.EndsInSlash(s.Filter)
		}
		l.add(s)
		if l.len() == largeFanOut {
			r.large.Add(1)
		}
		return l, true
	})
}

// AddNew is Add for a subscription that is not resumed from the store. It does not want the QoS 0
// messages that are still waiting there.
func (r *Router) AddNew(s *Subscription) {
	s.serial = r.serial.Add(1)
	r.Add(s)
}

// NextSubscription implements store.Events.NextSubscription.
func (r *Router) NextSubscription() uint64 { return r.serial.Load() + 1 }

// Remove removes s. A message may still reach s during the call and shortly afterwards.
func (r *Router) Remove(s *Subscription) {
	r.trie.Update(s.Filter, func(l *list, found bool) (*list, bool) {
		if !found {
			return nil, false
		}
		if l.remove(s) && l.len() == largeFanOut-1 {
			r.large.Add(-1)
		}
		return l, l.len() > 0
	})
}

// HasLargeFanOut implements store.Events.HasLargeFanOut.
func (r *Router) HasLargeFanOut() bool { return r.large.Load() > 0 }

// Filters returns the number of distinct filters.
func (r *Router) Filters() int { return r.trie.Len() }

// Deliver passes each record to every target that has a matching subscription. It is the
// store.Events.Records callback. Calls for the same queue must not overlap, except for QoS 0
// messages that are not written to the log.
func (r *Router) Deliver(batch []store.Record) {
	sc := scratches.Get().(*scratch)
	// first, so that a message that a subscriber has received is never missing
	if r.observer != nil {
		r.observer.Observe(batch, &sc.hint)
	}
	r.noteEarly(batch)
	unmatched, start := int64(0), 0
	for i := range batch {
		if batch[i].Addresses != nil {
			unmatched += r.deliverRuns(sc, batch[start:i]) + r.deliverToAddresses(sc, &batch[i])
			start = i + 1
		}
	}
	unmatched += r.deliverRuns(sc, batch[start:])
	sc.release()
	if last := batch[len(batch)-1].Position; last.Offset >= 0 {
		if unmatched > 0 {
			r.unmatched.Add(unmatched)
		}
		r.progress(last.Queue).Store(last.Offset + 1)
	}
}

// noteEarly precedes the matching, so that a subscription that misses an early copy knows of it.
func (r *Router) noteEarly(batch []store.Record) {
	if batch[0].Offset >= 0 {
		return
	}
	var last int64
	for i := range batch {
		if batch[i].Queued {
			last = max(last, batch[i].PublishedAt().Offset)
		}
	}
	for old := r.lastEarly.Load(); old < last && !r.lastEarly.CompareAndSwap(old, last); {
		old = r.lastEarly.Load()
	}
}

// LastEarly returns the highest offset whose early copy has been passed to Deliver, or 0. See
// store.Record.IsEarly.
func (r *Router) LastEarly() int64 { return r.lastEarly.Load() }

// deliverRuns delivers each run of records with the same recipients together.
func (r *Router) deliverRuns(sc *scratch, batch []store.Record) (unmatched int64) {
	if len(batch) == 0 {
		return 0
	}
	start := 0
	r.match(&sc.recipients, batch[0].Topic)
	for i := 1; i < len(batch); i++ {
		if i-start < maxRun && batch[i].Topic == batch[i-1].Topic {
			continue
		}
		r.match(&sc.next, batch[i].Topic)
		if i-start == maxRun || sc.next.addressed != sc.addressed || !slices.Equal(sc.next.lists, sc.lists) {
			unmatched += sc.deliver(batch[start:i])
			start, sc.recipients, sc.next = i, sc.next, sc.recipients
		}
	}
	return unmatched + sc.deliver(batch[start:])
}

// Unmatched returns the number of stored messages that matched no subscription of a connected
// client.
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

// Done returns the offset in q below which every record has been delivered to all subscriptions
// that existed at the time.
func (r *Router) Done(q store.Queue) int64 { return r.progress(q).Load() }

func (r *Router) progress(q store.Queue) *atomic.Int64 {
	if p, ok := r.done.Load(q); ok {
		return p.(*atomic.Int64)
	}
	p, _ := r.done.LoadOrStore(q, new(atomic.Int64))
	return p.(*atomic.Int64)
}

func (r *Router) match(to *recipients, name string) {
	to.addressed, to.lists = r.addressed(name), r.trie.MatchAppend(to.lists[:0], name)
}
