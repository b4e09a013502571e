package local

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A record passes three stages:
//
//	append   encode it into the pending batch                      publishers, with mu held
//	commit   take the batch, write it, and sync it                 one goroutine at a time
//	finish   update the view, acknowledge, and call the sink       one goroutine at a time, in order
//
// The next batch collects while one is committed, so a slower disk makes larger batches, and no timer is
// involved. Under load the committer and the finisher goroutines run the last two stages in parallel.
// Waking a goroutine costs more than a small batch, so when nothing else is in flight, the committer also
// finishes, or the goroutine of an event loop does both. That one gives up its loop before it waits for
// the disk.

// BeginBatch implements server.Batcher.
func (s *Store) BeginBatch() { s.batchers.Add(1) }

// EndBatch implements server.Batcher.
func (s *Store) EndBatch() {
	s.batchers.Add(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending.items) == 0 {
		return
	}
	if !s.committing && !s.closing && s.unfinished.Load() == 0 && !s.isForCommitterLocked() {
		b := s.takeBatchLocked()
		s.mu.Unlock()
		if s.needsDisk(b) {
			s.opts.BeforeWait()
		}
		b.err = s.commitBatch(b)
		s.finishBatch(b)
		s.mu.Lock()
		s.committing = false
	}
	if s.hasWorkLocked() || s.closing {
		s.work.Signal()
	}
}

// needsDisk reports whether b needs a sync, a new segment or a read of the view.
func (s *Store) needsDisk(b *batch) bool { return !s.opts.NoSync || b.views > 0 || s.needsRoll(b) }

// isForCommitterLocked reports whether the pending batch is so large that its sync should start now, and
// overlap with the rest of the event loop's turn.
func (s *Store) isForCommitterLocked() bool {
	const maxInline = 16
	return !s.opts.NoSync && len(s.pending.items) > maxInline
}

// noteAppendLocked wakes the committer, unless an event loop may commit the batch itself.
func (s *Store) noteAppendLocked() {
	if s.batchers.Load() == 0 || s.isForCommitterLocked() {
		s.work.Signal()
	}
}

// commit is the committer's goroutine. It ends when the store is closing and nothing is pending.
func (s *Store) commit() {
	defer close(s.toFinish)
	for {
		b, wants := s.gather()
		if b == nil && wants == 0 {
			return
		}
		if wants&wantNew != 0 || wants&wantRoll != 0 && s.isOld() {
			s.guard(s.rollNow())
		}
		if b != nil {
			b.err = s.commitBatch(b)
		}
		if wants&wantSync != 0 {
			s.syncInBackground()
		}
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

// wants are what others ask of the committer beside batches.
type wants uint8

const (
	wantRoll wants = 1 << iota // begin a new segment when the last one is old
	wantNew                    // begin one anyway
	wantSync                   // sync what was acknowledged before its sync
)

// ask wakes the committer.
func (s *Store) ask(w wants) {
	s.mu.Lock()
	s.wanted |= w
	s.work.Signal()
	s.mu.Unlock()
}

func (s *Store) hasWorkLocked() bool { return len(s.pending.items) > 0 || s.wanted != 0 }

// gather waits for work. It returns none when the committer is to end.
func (s *Store) gather() (*batch, wants) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.committing || !s.hasWorkLocked() {
		if s.closing && !s.committing {
			return nil, 0
		}
		s.work.Wait()
	}
	w := s.wanted
	s.wanted, s.committing = 0, true
	if len(s.pending.items) == 0 {
		return nil, w
	}
	return s.takeBatchLocked(), w
}

// takeBatchLocked makes the caller the one who commits.
func (s *Store) takeBatchLocked() *batch {
	b := s.pending
	s.writing, s.lastBatch, s.committing = b.size, len(b.recs), true
	s.unfinished.Add(1)
	select {
	case s.pending = <-s.free:
	default:
		s.pending = new(batch)
	}
	s.room.Broadcast()
	return b
}

// guard turns an error of the committer's into the store's failure.
func (s *Store) guard(err error) {
	if err != nil {
		s.fail("write the log", err) //nolint:errcheck // it is the failure itself
	}
}

// commitBatch makes b durable. An error is the store's failure.
func (s *Store) commitBatch(b *batch) error {
	if err := s.failure.get(); err != nil {
		return err
	}
	if s.needsRoll(b) {
		if err := s.roll(b.first); err != nil {
			return s.fail("begin a segment", err)
		}
	}
	if err := s.writer.write(b, s.salt, !s.opts.NoSync, s.opts.SegmentSize); err != nil {
		return s.fail("write the log", err)
	}
	s.stats.written.Add(int64(b.size))
	if s.disk.wrote(int64(b.size)) && s.disk.missing(0, s.opts.SegmentSize) > 0 {
		s.trimSoon()
	}
	if s.writer.unsynced > maxUnsynced {
		s.syncInBackground()
	}
	return nil
}

func (s *Store) needsRoll(b *batch) bool {
	size := s.writer.segment.size.Load()
	return size > segmentHeader && (size+int64(b.size) > s.opts.SegmentSize || s.isOld())
}

// finish is the finisher's goroutine.
func (s *Store) finish() {
	for b := range s.toFinish {
		s.finishBatch(b)
	}
}

// finishBatch makes a committed batch visible. All earlier ones are finished.
func (s *Store) finishBatch(b *batch) {
	if b.err == nil {
		b.err = s.show(b)
	}
	s.complete(b)
	if b.err == nil {
		s.handed.Store(b.next())
		s.handing.wakeWaiters()
	}
	b.reset() // nobody else holds it; its records and bytes live on
	select {
	case s.free <- b:
	default:
	}
	s.unfinished.Add(-1)
}

// show makes a durable batch visible to Load and Read.
func (s *Store) show(b *batch) error {
	if err := s.view.applyBatch(b, b.segment != s.shown); err != nil {
		return s.fail("update the view of sessions", err)
	}
	s.recent.add(b, s.view.lastSum)
	s.next.Store(b.next())
	s.topics.noteBatch(b)
	s.shows.wakeWaiters()
	if b.segment != s.shown {
		s.shown = b.segment
		s.flushSoon()
	}
	return nil
}

// complete tells the publishers, then the sink: an acknowledgement does not wait for the delivery.
func (s *Store) complete(b *batch) {
	wills := b.notify(false)
	if b.err == nil && len(b.items) > 0 {
		s.stats.appends.since(b.since)
		s.stats.batches.observe(int64(len(b.items)))
	}
	if sink := s.sink.Load(); sink != nil && b.err == nil && len(b.recs) > 0 {
		(*sink)(b.recs)
	}
	if wills {
		b.notify(true)
	}
}

// notify calls either the afterSink completions of b or the others, and reports whether it skipped
// any.
func (b *batch) notify(delivered bool) (skipped bool) {
	for i := range b.items {
		it := &b.items[i]
		switch _, late := it.done.(afterSink); {
		case it.done == nil:
		case late != delivered:
			skipped = true
		case b.err != nil:
			it.done.Appended(it.token, store.Position{Offset: -1}, b.err)
		default:
			it.done.Appended(it.token, store.Position{Offset: b.first + int64(i)}, nil)
		}
	}
	return skipped
}
