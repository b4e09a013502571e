package delayed

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// clusterPartitions is small, because each partition reads past the messages of the others.
	clusterPartitions = 8
	// retryInterval is how long a partition pauses after a message could not be published.
	retryInterval = time.Second
	// rescanInterval is how often a partition is read from its beginning, which finds the spent
	// messages that are no longer awaited.
	rescanInterval = time.Minute
	// stallTimeout is how long a due message may stay first in its partition before a node that
	// does not own the partition publishes it. The owner may be overloaded, or a process that only
	// runs an import.
	stallTimeout = 2 * time.Second
	// takeoverTimeout is how long a node that cannot retain a message leaves it to the others. They
	// need up to two checks of stallTimeout to notice, and then have to claim it.
	takeoverTimeout = 5 * stallTimeout
	// lookBack is how far before the first known message a read begins, in milliseconds. A message
	// with a short delay may be stored after its due time, and TakeEarliest reports it a moment
	// after it has become visible. Starting even earlier would step over many deleted keys.
	lookBack = 2000

	// These limits bound the memory of a partition, and its work while messages cannot be
	// published.
	maxPage      = 1024
	maxPageBytes = 4 << 20
	maxSkipped   = 10_000
)

// partition is this node's progress in one partition. While busy is set, the partition's goroutine
// owns the other fields, and otherwise Run does.
type partition struct {
	*Scheduler
	number int
	busy   atomic.Bool

	next              int64 // no unpublished message is due before this time
	retryAt, rescanAt time.Time
	// spent holds the keys of up to maxSkipped spent messages, and when each was first seen.
	spent map[string]time.Time
	// While another node owns the partition, head is the key of the first due message at the last
	// check.
	head    string
	checkAt time.Time
	// held contains the streams in which a message could not be published during this run. Their
	// later messages wait, so that they stay in order. Limits.Messages bounds its size.
	held map[uint64]bool
	// after is the key behind which this run continues once it has skipped many held messages, so
	// that it does not read them again for every page.
	after string
	// left is the first due message that this node leaves to the others; see awaitsTakeover.
	left struct {
		key     string
		since   int64 // Unix milliseconds
		checked bool  // whether this run has reached it
	}
}

// streamOf identifies the messages that must stay in order with d.
func (p *partition) streamOf(d *store.Delayed) uint64 {
	if p.opts.Store.Clustered() {
		return xxhash.Sum64String(d.Message.Topic)
	}
	return 0
}

// contains reports whether d belongs to the partition. A spent message has no topic, so the first
// partition removes those that were left behind.
func (p *partition) contains(d *store.Delayed) bool {
	if d.Spent {
		return p.number == 0
	}
	return xxhash.Sum64String(d.Message.Topic)%uint64(len(p.added)) == uint64(p.number)
}

// isLeftBehind reports whether a message has been spent for a while. Until then, the partition that
// published it is about to count and remove it.
func (p *partition) isLeftBehind(d *store.Delayed) bool {
	since, seen := p.spent[d.Key]
	if !seen && len(p.spent) < maxSkipped {
		p.spent[d.Key] = time.Now()
	}
	return len(p.added) == 1 || (seen && time.Since(since) >= retryInterval)
}

// takeEarliest is store.Delays.TakeEarliest, with a separate result for each partition.
func (p *partition) takeEarliest() (due int64) {
	p.addedMu.Lock()
	defer p.addedMu.Unlock()
	due = p.opts.Store.TakeEarliest()
	for i := range p.added {
		p.added[i] = min(p.added[i], due)
	}
	due, p.added[p.number] = p.added[p.number], math.MaxInt64
	return due
}

// Run publishes messages as they become due, until Options.Stop is closed or the store fails. While
// messages are pending, it checks the time once per interval. It reads the store only when a
// message is due.
func (s *Scheduler) Run(interval time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	defer func() { // the lock keeps admit from missing the signal
		s.mu.Lock()
		defer s.mu.Unlock()
		s.written.Broadcast()
	}()
	partitions := make([]partition, len(s.added))
	for i := range partitions {
		partitions[i].Scheduler, partitions[i].number = s, i
	}
	idleInterval := max(interval, syncutil.BaseInterval)
	tick := time.NewTimer(syncutil.UntilTick(interval))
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
			tick.Reset(syncutil.UntilTick(idleInterval))
			continue
		}
		tick.Reset(syncutil.UntilTick(interval))
		now := time.Now() // unlike the store time, it is never corrected
		for i := range partitions {
			if p := &partitions[i]; !p.busy.Load() && p.isDue(now) {
				p.busy.Store(true)
				running.Go(p.publishDue)
			}
		}
	}
}

// isDue reports whether this node should read the partition now.
func (p *partition) isDue(now time.Time) bool {
	p.next = min(p.next, p.takeEarliest())
	if !now.Before(p.rescanAt) {
		p.next, p.rescanAt, p.spent = 0, now.Add(rescanInterval), map[string]time.Time{}
	}
	hasDue := p.next <= p.opts.Now().UnixMilli()
	return hasDue && !now.Before(p.retryAt) && (!now.Before(p.checkAt) || p.opts.Store.OwnsPartition(p.number))
}

// isStalled reports whether the owner of the partition has made no progress since the previous
// call.
func (p *partition) isStalled() bool {
	previous := p.head
	p.head, p.checkAt = "", time.Now().Add(stallTimeout)
	if page, _ := p.readPage(1); len(page) > 0 { // the owner logs errors
		p.head = page[0].Key
	}
	return p.head != "" && p.head == previous
}

// awaitsTakeover reports whether a due message waits for a node that can retain it. The partition
// then looks stalled to the other nodes, which take it over. The timeout starts again whenever they
// publish the first such message, so it passes only if no node does.
func (p *partition) awaitsTakeover(d *store.Delayed, now int64) bool {
	if !p.opts.LeaveRetained || !d.Message.Retain {
		return false
	}
	if !p.left.checked && p.left.key != d.Key {
		p.left.key, p.left.since = d.Key, now
	}
	p.left.checked = true
	return now-max(p.left.since, d.Due) < takeoverTimeout.Milliseconds()
}

// publishDue publishes the partition's messages until none is due, except in the streams that are
// held.
func (p *partition) publishDue() {
	defer p.busy.Store(false)
	p.held, p.after, p.left.checked = map[uint64]bool{}, "", false
	defer func() { p.held = nil }()
	helping := !p.opts.Store.OwnsPartition(p.number)
	if helping && !p.isStalled() {
		return
	}
	var err error
	for more := true; more && !p.isStopped(); {
		var page []*store.Delayed
		page, err = p.readPage(maxPage)
		if err != nil {
			p.opts.Log.Error("failed to list delayed messages; will retry", "err", err)
		}
		p.publishPage(page)
		more = len(page) > 0 && (helping || p.opts.Store.OwnsPartition(p.number))
	}
	if err != nil || len(p.held) > 0 {
		p.retryAt = time.Now().Add(retryInterval)
	}
}

// readPage returns up to limit messages that are due and not held, and updates p.next.
func (p *partition) readPage(limit int) (page []*store.Delayed, err error) {
	from, now := p.next-lookBack, p.opts.Now().UnixMilli()
	firstPending, bytes, skipped := int64(math.MaxInt64), int64(0), 0
	if p.after != "" {
		firstPending = p.next // the held messages before that key are still pending
	}

	err = p.opts.Store.EachDelayed(store.DelayedQuery{From: from, After: p.after, Partial: true}, func(d *store.Delayed) (more bool) {
		// The first message that is not due ends the read, even if it is in another partition. No
		// later message is due before it, so it is a safe bound for p.next.
		if d.Due > now {
			firstPending = min(firstPending, d.Due)
			return false
		}
		// An awaited message is spent, but must not be removed yet. A rescan finds it again.
		if d.Awaited || !p.contains(d) {
			return true
		}

		// A message that is skipped below still counts, or later reads would begin after it.
		firstPending = min(firstPending, d.Due)
		if d.Spent && !p.isLeftBehind(d) {
			return true
		}
		if p.holdIfBlocked(d, now) {
			skipped++
			// Recent messages are always read again, because they may still get a predecessor.
			if skipped >= maxSkipped && d.Due < now-lookBack {
				p.after = d.Key
			}
			return p.opts.Store.Clustered() // otherwise, there is only one stream
		}

		page, bytes = append(page, d), bytes+d.Size()
		return len(page) < limit && bytes < maxPageBytes
	})
	if err != nil {
		return nil, err
	}

	// A message may have been added with a due time that this read did not cover. The page could
	// overtake that message, so it is discarded, and the next tick reads from the new p.next.
	earliestAdded := p.takeEarliest()
	p.next = min(firstPending, earliestAdded)
	if p.after != "" {
		_, from, _ = store.SplitDelayedKey(p.after)
	}
	if earliestAdded <= from {
		return nil, nil
	}
	return page, nil
}

// holdIfBlocked holds the stream of a due message that this node cannot publish now. It reports
// whether the stream is held, because of this message or an earlier one.
func (p *partition) holdIfBlocked(d *store.Delayed, now int64) (held bool) {
	if d.Unavailable {
		p.hold(d, nil)
	} else if p.awaitsTakeover(d, now) {
		p.held[p.streamOf(d)] = true // hold would restart the timeout of the takeover
	}
	return p.held[p.streamOf(d)]
}

// publishPage publishes the messages in order, and then removes them.
func (p *partition) publishPage(page []*store.Delayed) {
	spent := slices.DeleteFunc(slices.Clone(page), func(d *store.Delayed) bool { return !d.Spent })
	split := splitEmbedded
	if p.opts.Store.Clustered() {
		split = splitClustered
	}
	for _, batch := range split(slices.DeleteFunc(page, func(d *store.Delayed) bool { return d.Spent })) {
		spent = append(spent, p.publishBatch(batch)...)
	}
	for i, err := range p.remove(nil, spent) {
		if err != nil {
			p.hold(spent[i], err)
		}
	}
}

// startBatch appends the messages that are not held, without waiting for the results.
func (p *partition) startBatch(batch []*store.Delayed) (started []*store.Delayed, results []store.Waiter, outcomes []*atomic.Int64) {
	sequences := map[uint64]store.AppendFunc{}
	for _, d := range batch {
		stream := p.streamOf(d)
		if p.held[stream] || p.isStopped() {
			continue
		}
		if sequences[stream] == nil {
			sequences[stream] = p.opts.Store.NewSequence()
		}
		m, outcome := p.decide(d)
		done := store.NewWaiter()
		sequences[stream](m, done, 0)
		// A store that refuses a message at once might accept the next one, which could be smaller.
		if len(done) > 0 {
			r := <-done
			if r.Err != nil && !store.IsPermanent(r.Err) {
				p.hold(d, r.Err)
				continue
			}
			done <- r
		}
		started, results, outcomes = append(started, d), append(results, done), append(outcomes, outcome)
	}
	return started, results, outcomes
}

// publishBatch publishes messages concurrently, and returns those that can be removed.
func (p *partition) publishBatch(batch []*store.Delayed) (spent []*store.Delayed) {
	batch, results, outcomes := p.startBatch(batch)
	for i, err := range p.collect(nil, results) {
		d := batch[i]
		if store.IsPermanent(err) {
			p.opts.Log.Error("failed to publish a delayed message; dropping it", "client", d.Publisher,
				"topic", d.Message.Topic, "err", err)
			outcomes[i] = &p.stats.Undeliverable
			err = p.await(nil, 1, func(_ int, done store.Completion) { p.opts.Store.Append(d.Withdrawal(), done, 0) })[0]
		}
		var after *store.Delayed
		if err == nil {
			after, err = p.opts.Store.LoadDelayed(d.Key)
		}
		switch {
		// without an error, another node has claimed it, or an earlier message is still pending
		case err != nil || (after != nil && !after.Spent):
			p.hold(d, err)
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
func (p *partition) decide(d *store.Delayed) (*store.Message, *atomic.Int64) {
	m := d.Publication()
	switch {
	case m.Expires != 0 && m.Expires <= p.opts.Now().UnixMilli(): // [MQTT-3.3.2-5]
		p.opts.Log.Warn("dropped a delayed message because it has expired", "client", d.Publisher, "topic", m.Topic,
			"hint", "the Message Expiry Interval includes the delay")
		return d.Withdrawal(), &p.stats.Expired
	case p.opts.IsBanned(d.Publisher, d.User):
		p.opts.Log.Warn("dropped a delayed message because its publisher is banned", "client", d.Publisher,
			"user", d.User, "topic", m.Topic)
		return d.Withdrawal(), &p.stats.Banned
	}
	p.opts.ApplyLimits(m)
	return m, &p.stats.Published
}

// hold stops d's stream until the next run. err is nil if there is nothing to log, as when another
// node is in the way.
func (p *partition) hold(d *store.Delayed, err error) {
	p.held[p.streamOf(d)] = true
	if d.Key == p.left.key { // the same cause may have kept the other nodes from publishing it
		p.left.key = ""
	}
	if err != nil && !errors.Is(err, errAbandoned) {
		p.opts.Log.Warn("failed to publish a delayed message; will retry", "client", d.Publisher, "topic", d.Message.Topic, "err", err)
	}
}
