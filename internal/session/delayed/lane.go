package delayed

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// retryInterval is how long a lane pauses after a message could not be published.
	retryInterval = time.Second
	// rescanInterval is how often a lane is read from its beginning, which finds the spent messages
	// that are no longer awaited.
	rescanInterval = time.Minute
	// stallTimeout is how long a due message may stay first in its lane before a node that does not
	// own the lane publishes it. The owner may be overloaded, or a process that only runs an
	// import.
	stallTimeout = 2 * time.Second
	// lookBack is how far before the first known message a read begins, in milliseconds. A message
	// with a short delay may be stored after its due time, and TakeEarliest reports it a moment
	// after it has become visible. Starting even earlier would step over many deleted keys.
	lookBack = 2000

	// These limits bound the memory of a lane, and its work while messages cannot be published.
	maxPage      = 256
	maxPageBytes = 1 << 20
	maxSkipped   = 10_000
)

// lane is this node's progress in one lane. While busy is set, the lane's goroutine owns the other
// fields, and otherwise Run does.
type lane struct {
	*Scheduler
	number int
	busy   atomic.Bool

	next              int64 // no unpublished message is due before this time
	retryAt, rescanAt time.Time
	// While another node owns the lane, head is the key of the first due message at the last check.
	head    string
	checkAt time.Time
	// held contains the streams in which a message could not be published during this run. Their
	// later messages wait, so that they stay in order.
	held map[stream]bool
}

// stream identifies the messages whose order is guaranteed.
type stream struct{ publisher, topic string }

func streamOf(d *store.Delayed) stream { return stream{d.Publisher, d.Message.Topic} }

// Run publishes messages as they become due, until Options.Stop is closed or the store fails. It
// checks the time once per interval, and reads the store only for a lane in which a message is due.
func (s *Scheduler) Run(interval time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	defer func() { // the lock keeps admit from missing the signal
		s.mu.Lock()
		defer s.mu.Unlock()
		s.written.Broadcast()
	}()
	var lanes [store.DelayedLanes]lane
	for i := range lanes {
		lanes[i].Scheduler, lanes[i].number = s, i
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-s.opts.Stop:
			return
		case <-s.opts.Store.Failed():
			return
		case <-tick.C:
		}
		if pending, _ := s.opts.Store.CountDelayed(); pending == 0 {
			continue
		}
		now := s.opts.Now()
		for i := range lanes {
			if l := &lanes[i]; !l.busy.Load() && l.isDue(now) {
				l.busy.Store(true)
				running.Go(l.publishDue)
			}
		}
	}
}

// isDue reports whether this node should read the lane now.
func (l *lane) isDue(now time.Time) bool {
	l.next = min(l.next, l.opts.Store.TakeEarliest(l.number))
	if !now.Before(l.rescanAt) {
		l.next, l.rescanAt = 0, now.Add(rescanInterval)
	}
	return l.next <= now.UnixMilli() && !now.Before(l.retryAt) && (!now.Before(l.checkAt) || l.opts.Store.OwnsLane(l.number))
}

// isStalled reports whether the owner of the lane has made no progress since the previous call.
func (l *lane) isStalled() bool {
	previous := l.head
	l.head, l.checkAt = "", l.opts.Now().Add(stallTimeout)
	if page, _ := l.readPage(1); len(page) > 0 { // the owner logs errors
		l.head = page[0].Key
	}
	return l.head != "" && l.head == previous
}

// publishDue publishes the lane's messages until none is due, except in the streams that are held.
func (l *lane) publishDue() {
	defer l.busy.Store(false)
	l.held = map[stream]bool{}
	defer func() { l.held = nil }()
	helping := !l.opts.Store.OwnsLane(l.number)
	if helping && !l.isStalled() {
		return
	}
	var err error
	for more := true; more && !l.isStopped(); {
		var page []*store.Delayed
		if page, err = l.readPage(maxPage); err != nil {
			l.opts.Log.Error("failed to list delayed messages; will retry", "err", err)
		}
		l.publishPage(page)
		more = len(page) > 0 && (helping || l.opts.Store.OwnsLane(l.number))
	}
	if err != nil || len(l.held) > 0 {
		l.retryAt = l.opts.Now().Add(retryInterval)
	}
}

// readPage returns up to limit messages that are due and not held, and updates l.next.
func (l *lane) readPage(limit int) (page []*store.Delayed, err error) {
	from, now := l.next-lookBack, l.opts.Now().UnixMilli()
	first, bytes, skipped := int64(math.MaxInt64), int64(0), 0
	err = l.opts.Store.EachDelayed(store.DelayedQuery{Lane: l.number, From: from}, func(d *store.Delayed) bool {
		if d.Awaited && d.Due <= now {
			return true
		}
		if first = min(first, d.Due); d.Due > now {
			return false
		}
		if d.Unavailable {
			l.held[streamOf(d)] = true
		}
		if l.held[streamOf(d)] {
			skipped++
			return skipped < maxSkipped
		}
		page, bytes = append(page, d), bytes+d.Size()
		return len(page) < limit && bytes < maxPageBytes
	})
	if err != nil {
		return nil, err
	}
	added := l.opts.Store.TakeEarliest(l.number)
	if l.next = min(first, added); added < from {
		return nil, nil // the page may lack a predecessor, so the next tick reads it again
	}
	return page, nil
}

// publishPage publishes the messages in order, and then removes them.
func (l *lane) publishPage(page []*store.Delayed) {
	var spent, batch []*store.Delayed
	inBatch := map[stream]byte{} // the QoS of each stream's last message
	for _, d := range page {
		if d.Spent {
			spent = append(spent, d)
			continue
		}
		// On RocketMQ, a message can fail while the next one succeeds, so a stream has one message
		// in flight. The embedded log keeps a publisher's messages in order within each QoS.
		key := stream{publisher: d.Publisher}
		if l.opts.Store.Clustered() {
			key = streamOf(d)
		}
		if qos, ok := inBatch[key]; ok && (l.opts.Store.Clustered() || qos != d.Message.QoS) {
			spent, batch = append(spent, l.publishBatch(batch)...), nil
			clear(inBatch)
		}
		if !l.held[streamOf(d)] {
			batch, inBatch[key] = append(batch, d), d.Message.QoS
		}
	}
	spent = append(spent, l.publishBatch(batch)...)
	for i, err := range l.remove(nil, spent) {
		if err != nil {
			l.hold(spent[i], err)
		}
	}
}

// publishBatch publishes messages concurrently, and returns those that can be removed.
func (l *lane) publishBatch(batch []*store.Delayed) (spent []*store.Delayed) {
	outcomes := make([]*atomic.Int64, len(batch))
	errs := l.await(nil, len(batch), func(i int, done store.Completion) {
		var m *store.Message
		m, outcomes[i] = l.decide(batch[i])
		l.opts.Store.Append(m, done, 0)
	})
	for i, d := range batch {
		err := errs[i]
		// no retry can succeed
		if errors.Is(err, store.ErrTooLarge) || errors.Is(err, store.ErrTopic) {
			l.opts.Log.Error("failed to publish a delayed message; dropping it", "client", d.Publisher,
				"topic", d.Message.Topic, "err", err)
			outcomes[i] = &l.stats.Undeliverable
			err = l.await(nil, 1, func(_ int, done store.Completion) { l.opts.Store.Append(d.Withdrawal(), done, 0) })[0]
		}
		var after *store.Delayed
		if err == nil {
			after, err = l.opts.Store.LoadDelayed(d.Key)
		}
		switch {
		// without an error, another node has claimed it
		case err != nil || after != nil && !after.Spent:
			l.hold(d, err)
		case after != nil:
			outcomes[i].Add(1)
			if !after.Awaited {
				spent = append(spent, after)
			}
		}
	}
	return spent
}

// decide returns the message to append for d, which is due, and the counter of that outcome.
func (l *lane) decide(d *store.Delayed) (*store.Message, *atomic.Int64) {
	m := d.Publication()
	switch {
	case m.Expires != 0 && m.Expires <= l.opts.Now().UnixMilli(): // [MQTT-3.3.2-5]
		l.opts.Log.Warn("dropped a delayed message because it has expired", "client", d.Publisher, "topic", m.Topic,
			"hint", "the Message Expiry Interval includes the delay")
		return d.Withdrawal(), &l.stats.Expired
	case l.opts.IsBanned(d.Publisher, d.User):
		l.opts.Log.Warn("dropped a delayed message because its publisher is banned", "client", d.Publisher,
			"user", d.User, "topic", m.Topic)
		return d.Withdrawal(), &l.stats.Banned
	}
	l.opts.CheckRetain(m)
	return m, &l.stats.Published
}

// hold stops d's stream until the next run. err is nil if another node is publishing d.
func (l *lane) hold(d *store.Delayed, err error) {
	l.held[streamOf(d)] = true
	if err != nil && !errors.Is(err, errAbandoned) {
		l.opts.Log.Warn("failed to publish a delayed message; will retry", "client", d.Publisher, "topic", d.Message.Topic, "err", err)
	}
}
