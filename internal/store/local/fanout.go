package local

import "sync"

// The sink normally runs in the finish stage, so the next batch is acknowledged only after it has
// returned. A message for 200,000 subscribers would thus stall all publishers for seconds. While a
// filter has that many subscribers (store.Events.HasLargeFanOut), the finish stage only copies the
// records to a queue, and another goroutine calls the sink. Otherwise the copy and the wake-up
// would cost more than they save.

// deliveryQueue holds the records that are acknowledged, but have not reached the sink. They are
// merged into one batch, so that its limit does not depend on the number of syncs.
type deliveryQueue struct {
	mu      sync.Mutex // a leaf lock
	room    sync.Cond  // the finish stage waits here while waiting is full
	waiting batch
	running bool  // a goroutine is in drainDeliveries
	current batch // only that goroutine uses it
}

// deliverOrQueue passes a visible batch to the sink, after all earlier ones. It does not keep b.
func (s *Store) deliverOrQueue(b *batch) {
	if s.delivered.Load() < b.first || (len(b.items) > 0 && s.hasLargeFanOut()) {
		s.queueDelivery(b)
	} else {
		s.deliverNow(b)
	}
}

func (s *Store) hasLargeFanOut() bool {
	e := s.surveyor.events.Load()
	return e != nil && e.HasLargeFanOut != nil && e.HasLargeFanOut()
}

func (s *Store) deliverNow(b *batch) {
	if len(b.items) > 0 {
		s.deliverBatch(b)
	}
	s.delivered.Store(b.next())
	s.onDelivered.wakeWaiters()
}

// queueDelivery blocks while the queue is full, so that publishers cannot outrun the sink.
func (s *Store) queueDelivery(b *batch) {
	q, to := &s.deliveries, &s.deliveries.waiting
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(to.items) > 0 && (int64(to.size+b.size) > s.opts.BatchBytes || len(to.items)+len(b.items) > maxPendingItems) {
		s.opts.BeforeWait()
		q.room.Wait()
	}

	if len(to.items) == 0 {
		to.first = b.first
	}
	for i := range b.items {
		rec := b.items[i].rec
		if len(rec) <= maxSlabRecord { // the next batch overwrites it
			rec = append(to.allocate(len(rec))[:0], rec...)
		}
		to.add(rec, nil, 0)
	}
	if !q.running {
		q.running = true
		s.tasks.Go(s.drainDeliveries)
	}
}

func (s *Store) drainDeliveries() {
	for q := &s.deliveries; q.advance(); q.current.reset() {
		s.deliverNow(&q.current)
	}
}

// advance moves the waiting records to current. If there are none, it returns false, and the caller
// must exit.
func (q *deliveryQueue) advance() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running = len(q.waiting.items) > 0
	q.current, q.waiting = q.waiting, q.current
	q.room.Signal()
	return q.running
}
