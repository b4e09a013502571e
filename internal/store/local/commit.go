package local

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A record passes through three stages:
//
//	append   encode it into the pending batch                  publishers, with mu held
//	commit   take the batch, write it, and sync it             one goroutine at a time
//	finish   update the view, acknowledge, and call the sink   one goroutine at a time, in order
//
// This is group commit: the next batch fills while the previous one is being committed, so a slower
// disk results in larger batches. delay.go decides whether a batch waits for more records. Under
// load, two goroutines, the committer and the finisher, run the last two stages in parallel.
//
// Waking a goroutine costs more than processing a small batch. So when no other batch is in flight,
// one goroutine runs both of those stages: either the committer or the goroutine of a network event
// loop. The event loop is notified before it blocks on the disk, so that its connections are still
// served.

// BeginBatch implements server.Batcher.
func (s *Store) BeginBatch() { s.batchers.Add(1) }

// EndBatch implements server.Batcher. caller is nil if the calling goroutine is free to block.
func (s *Store) EndBatch(caller store.DiskWaiter) {
	s.batchers.Add(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isDueLocked() {
		return
	}

	// The committer may be starting a segment without a batch, and the finisher may have batches
	// that this one must not overtake. At shutdown, the committer is about to take the batch.
	isIdle := !s.committing && s.unfinished.Load() == 0
	if isIdle && !s.closing && !s.isForCommitterLocked() {
		b := s.takeBatchLocked()
		s.mu.Unlock()
		s.commitInline(b, caller)
		s.publishBatch(b)
		s.mu.Lock()
		s.committing = false
	}

	// The committer has ignored any signal that came during the commit.
	if s.hasWorkLocked() || s.closing {
		s.work.Signal()
	}
}

// commitInline commits b and makes it visible, on the goroutine of an event loop.
func (s *Store) commitInline(b *batch, caller store.DiskWaiter) {
	if caller != nil && s.needsDisk(b) {
		caller.BeginDiskWait()
		defer caller.EndDiskWait()
	}
	b.err = s.commitBatch(b)
	if b.err == nil {
		b.err = s.makeVisible(b)
	}
}

// needsDisk reports whether committing b may block on the disk, in order to sync, create a segment
// or read from the view.
func (s *Store) needsDisk(b *batch) bool { return !s.opts.NoSync || b.views > 0 || s.needsRoll(b) }

// isForCommitterLocked reports whether the pending batch is so large that the committer, rather
// than an event loop, should commit it. The sync then starts right away, and overlaps with the rest
// of the event loop's iteration.
func (s *Store) isForCommitterLocked() bool {
	const maxInline = 16
	return !s.opts.NoSync && len(s.pending.items) > maxInline
}

// noteAppendLocked is called after n records have been added to the pending batch. It wakes the
// committer, unless an event loop may commit the batch itself.
func (s *Store) noteAppendLocked(done store.Completion, n int) {
	if done != nil {
		s.pending.awaited += n
		if s.gather.InRound() {
			s.gather.Arrived(time.Now(), n)
		}
	}
	if (s.batchers.Load() == 0 || s.isForCommitterLocked()) && s.isDueLocked() {
		s.work.Signal()
	}
}

// commit is the committer goroutine. It exits when the store is closing and no batch is pending.
func (s *Store) commit() {
	defer close(s.toFinish)
	for {
		b, reqs := s.awaitWork()
		if b == nil && reqs == 0 {
			return
		}

		if reqs&requestRoll != 0 || (reqs&requestRollIfOld != 0 && s.isOld()) {
			s.failOnWriteError(s.rollNow())
		}
		if b != nil {
			b.err = s.commitBatch(b)
		}
		if reqs&requestSync != 0 {
			s.syncInBackground()
		}

		// Finishing b here saves a wake-up. With an earlier batch unfinished, that would break the
		// order, and with a later record pending, it would delay the next sync.
		switch {
		case b == nil:
		case s.unfinished.Load() == 1 && s.tail.Load() == b.next():
			s.finishBatch(b)
		default:
			s.toFinish <- b
		}
		s.mu.Lock()
		s.committing = false
		s.mu.Unlock()
	}
}

// requests is a bit set of tasks for the committer other than writing batches.
type requests uint8

const (
	requestRollIfOld requests = 1 << iota // start a new segment if the current one is old
	requestRoll                           // start a new segment regardless of its age
	requestSync                           // sync the records that were acknowledged without a sync
)

// request asks the committer to run the given tasks.
func (s *Store) request(w requests) {
	s.mu.Lock()
	s.requested |= w
	s.work.Signal()
	s.mu.Unlock()
}

func (s *Store) hasWorkLocked() bool { return s.isDueLocked() || s.requested != 0 }

// awaitWork waits for a batch or a request. It returns neither when the committer should exit.
func (s *Store) awaitWork() (*batch, requests) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.committing || !s.hasWorkLocked() {
		if s.closing && !s.committing {
			return nil, 0
		}
		s.work.Wait()
	}
	w := s.requested
	s.requested, s.committing = 0, true
	if !s.isDueLocked() {
		return nil, w
	}
	return s.takeBatchLocked(), w
}

// takeBatchLocked replaces the pending batch with an empty one and returns it. The caller then has
// exclusive use of the writer until it clears Store.committing.
func (s *Store) takeBatchLocked() *batch {
	b := s.pending
	s.committing = true
	s.unfinished.Add(1)
	select {
	case s.pending = <-s.free:
	default:
		s.pending = new(batch)
	}
	s.room.Broadcast()
	return b
}

// failOnWriteError fails the store if err is not nil.
func (s *Store) failOnWriteError(err error) {
	if err != nil {
		s.fail("write the log", err) //nolint:errcheck // fail records the error
	}
}

// commitBatch writes b to the log and, unless Options.NoSync is set, syncs it. Any error fails the
// store.
func (s *Store) commitBatch(b *batch) error {
	defer s.latency.end(s.latency.begin(committing))
	if err := s.failure.get(); err != nil {
		return err
	}
	if s.needsRoll(b) {
		if err := s.roll(b.first); err != nil {
			return s.fail("start a new segment", err)
		}
	}

	// Zeros must not take the last bytes of a disk, which acknowledgments need. The room that the
	// users' shares leave on a small disk can also be less than the zeros.
	fillLimit := s.ledger.Sizes().Segment
	u := s.ledger.Usage()
	sharesAreTight := s.opts.Shares.IsOn() && u.IsNearReserve(maxZeros)
	if !u.MayPreallocate(maxZeros) || sharesAreTight {
		fillLimit = 0
	}
	began := time.Now()
	if err := s.writer.write(b, s.salt, !s.opts.NoSync, fillLimit); err != nil {
		return s.fail("write the log", err)
	}

	if !s.opts.NoSync {
		s.beginGathering(b, began)
	}
	s.stats.written.Add(int64(b.size))
	if s.ledger.Commit(b.reserved) && s.reclaimer.shortage(0) > 0 {
		s.trimSoon()
	}
	if s.writer.unsynced > maxUnsynced {
		s.syncInBackground()
	}
	return nil
}

func (s *Store) needsRoll(b *batch) bool {
	size := s.writer.segment.size.Load()
	// An empty segment takes a batch of any size, because its successor would have the same name.
	hasRecords := size > segmentHeader
	overflows := size+int64(b.size) > s.ledger.Sizes().Segment

	// The new segment makes older releases refuse the directory before they misread it.
	upgrades := s.writer.segment.version < segmentVersion
	return hasRecords && (overflows || s.isOld() || upgrades)
}

// finish is the finisher goroutine.
func (s *Store) finish() {
	for b := range s.toFinish {
		s.finishBatch(b)
	}
}

// finishBatch makes a committed batch visible, acknowledges it and delivers it. All earlier batches
// must be finished.
func (s *Store) finishBatch(b *batch) {
	if b.err == nil {
		b.err = s.makeVisible(b)
	}
	s.publishBatch(b)
}

// publishBatch acknowledges and delivers a batch that is visible or has failed, and recycles it.
func (s *Store) publishBatch(b *batch) {
	if b.hasOversized { // first, because a completion may append the next one
		s.mu.Lock()
		s.hasOversized = false
		s.room.Broadcast()
		s.mu.Unlock()
	}
	s.complete(b)
	if b.err == nil {
		s.deliverOrQueue(b)
	}
	b.reset()
	select {
	case s.free <- b:
	default:
	}
	s.unfinished.Add(-1)
}

// makeVisible makes a committed batch visible to Load and Read.
func (s *Store) makeVisible(b *batch) error {
	defer s.latency.end(s.latency.begin(updatingView))

	// b may have been written before the view failed on an earlier batch. Readers and subscribers
	// would then get b, and skip the messages of that batch. If a later batch has failed instead, b
	// is still acknowledged, so that its publishers do not send it again.
	if err := s.failure.get(); err != nil && s.next.Load() < b.first {
		return err
	}
	if err := s.view.applyBatch(b, b.segment != s.visibleSegment); err != nil {
		return s.fail("update the view", err)
	}

	s.view.appliedBytes.Add(b.viewBytes)
	s.recent.add(b)
	s.large.rememberBatch(b)
	s.next.Store(b.next())
	s.topics.noteBatch(b)
	s.onVisible.wakeWaiters()

	// A flush per segment limits the replay after a crash, and lets recovery notice that the last
	// segment is missing. A flush that has outgrown the ballast would fail the store if another
	// program filled the disk.
	startsSegment := b.segment != s.visibleSegment
	if startsSegment || s.view.unflushedBytes() > s.ledger.Sizes().MaxUnflushed() {
		s.visibleSegment = b.segment
		s.flushSoon()
	}
	return nil
}

// complete notifies the publishers. It precedes the sink, so that acknowledgments do not wait for
// delivery.
func (s *Store) complete(b *batch) {
	b.notify()
	if b.err == nil && len(b.items) > 0 { // the empty batch of rollNow has no start time
		s.stats.appends.since(b.since)
		s.stats.batches.observe(int64(len(b.items)))
	}
}

// notify calls the completions of b.
func (b *batch) notify() {
	for i := range b.items {
		it := &b.items[i]
		switch {
		case it.done == nil:
		case b.err != nil:
			for n := range uint64(it.count) {
				it.done.Appended(it.token+n, store.Position{Offset: -1}, b.err)
			}
		case it.count > 1:
			it.done.(store.BatchCompletion).AppendedBatch(it.token, store.Position{Offset: b.first + int64(i)}, it.count)
		default:
			it.done.Appended(it.token, store.Position{Offset: b.first + int64(i)}, nil)
		}
	}
}
