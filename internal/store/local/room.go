package local

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// When the disk is nearly full, the trim goroutine frees space in this order:
//
//  1. It deletes the messages that are not pending. The oldest segments go first, and their pending
//     messages are copied to the view (kept.go), so that the log stays contiguous.
//  2. It compacts the view, which drops deleted retained messages, delayed messages and sessions.
//  3. It deletes what removed bridges and webhooks have collected (removed.go).
//  4. If publishes would otherwise be refused, it deletes the pending messages that are older than
//     RetentionTime (overdue.go).
//
// Publishers wait in the meantime, and are refused only if all four steps free nothing.

// effort says how much copying is acceptable in order to free space. It is the largest ratio of
// the size of the data that is processed to the space that is freed.
type effort int64

const (
	inAdvance  effort = 8  // nobody is waiting yet
	lastResort effort = 64 // the alternative is to refuse publishes or to delete pending messages
	atAnyCost  effort = 1 << 20
)

// trimmer holds the state that only the trim goroutine uses.
type trimmer struct {
	// the earliest times to repeat the scans of each kind
	nextExpiry, nextReclaim, nextShrink, nextPrune, nextRoutinePrune time.Time

	recent     []logGrowth // see settled
	loggedFull bool
	pausedAt   int64 // the spare space when compactions were found to be paused, or 0
	compacted  struct {
		next          time.Time
		applied, live int64 // disk.viewApplied and Store.liveInView at that time
	}
}

// after returns when work that began at the given time may be repeated, so that it takes only one
// part in n of the time.
func after(began time.Time, n time.Duration) time.Time { return time.Now().Add(n * time.Since(began)) }

// bytesToFree returns how many bytes must be freed so that n bytes can be written. It aims for some
// headroom, so that publishers do not have to wait, and so that the pending messages of the oldest
// segment can still be copied.
func (s *Store) bytesToFree(n int64) int64 {
	reserve := s.disk.reserve
	target := max(reserve, (*s.segs.Load())[0].size.Load()) + min(reserve/2, 2*s.opts.SegmentSize)
	return max(target, reserve/2+n) - s.disk.available()
}

// makeRoom makes one attempt to free disk space if any is needed, and then wakes the waiting
// writers. It reports whether another attempt may free more.
func (s *Store) makeRoom() (again bool, err error) {
	s.mu.Lock()
	before := s.space
	s.space.needed = 0
	s.mu.Unlock()
	need, err := s.measureShortage(before.needed)
	if err != nil {
		return false, err
	}
	s.disk.refillBallast()
	s.resumeCompactions()
	e := inAdvance
	if s.disk.lacks(before.needed) {
		if e = lastResort; before.forced {
			e = atAnyCost
		}
	}
	began := time.Now()
	// If the last attempt freed nothing, back off, because another attempt would be expensive.
	if need <= 0 || began.Before(s.trimmer.nextReclaim) && (e == inAdvance || e == lastResort && before.exhausted) {
		s.endRound(before.exhausted && e != inAdvance, false, before.forced, nil)
		return false, nil
	}
	again, found, err := s.freeSpace(need, e, before.exhausted)
	if again = again && err == nil; s.tolerate(err) != nil {
		return false, err
	}
	s.disk.measure()
	if !again {
		s.trimmer.nextReclaim = time.Now().Add(max(time.Second, 10*time.Since(began)))
	}
	lacks := e != inAdvance && s.disk.lacks(before.needed)
	if lacks && !again && !before.exhausted && s.isUnconfirmed(found) {
		if before.forced { // the writes that wait for this attempt include the awaited progress
			s.endRound(false, false, true, nil)
		}
		return false, nil // the publishers keep waiting until the next check
	}
	s.endRound(lacks && (!again || before.exhausted), again, before.forced, found)
	return again, nil
}

// isUnconfirmed reports whether enough space may turn out to be unneeded within a moment. A fast
// publisher can fill a small disk before its subscribers have recorded their progress.
func (s *Store) isUnconfirmed(found *survey) bool {
	return found != nil && found.unconfirmed > s.disk.reserve/8
}

// freeSpace takes the first step that frees anything, and reports whether there was one. If there
// was none, it returns a survey of the whole store.
func (s *Store) freeSpace(need int64, e effort, exhausted bool) (freed bool, found *survey, err error) {
	if freed, found, err = s.deleteUnneeded(need, e); freed || err != nil {
		return freed, nil, err
	}
	if freed, err = s.compactView(); freed || err != nil || !exhausted && s.isUnconfirmed(found) {
		return freed, found, err
	}
	if freed, err = s.dropRemoved(found, e); freed || err != nil || e == inAdvance {
		return freed, found, err
	}
	freed, err = s.dropOverdue(need)
	return freed, found, err
}

// endRound wakes the writers that are waiting for disk space. exhausted is true if they should be
// refused, and again is true if another attempt follows. found may be nil.
func (s *Store) endRound(exhausted, again, forced bool, found *survey) {
	spare := s.disk.spare() + s.disk.compactions.Written()
	limit := s.disk.reserve + spare - s.disk.available() // the spare space at which messages stop
	s.mu.Lock()
	space := &s.space
	space.favoredFloor = min(space.favoredFloor, limit-s.disk.reserve/2)
	if spare >= limit {
		space.favoredFloor, space.favoredBytes = limit-s.disk.reserve/2, 0
	} else if found != nil && !again &&
		(spare < space.favoredFloor/2 || spare < space.favoredFloor+lastBytes && space.favoredBytes < spare/2) {
		// Another program has taken the share of the favored writes, so they get half of the rest.
		space.favoredFloor, space.favoredBytes = spare/2, 0
	}
	if !again {
		if forced || !space.exhausted || !exhausted {
			space.recheckAt = min(spare, limit) - min(spare, s.disk.reserve)/8
		}
		space.rounds, space.forced = space.rounds+1, space.forced && !forced
	}
	if found != nil {
		space.holders = found.largest.top(namedHolders)
	}
	space.exhausted, space.err = exhausted, nil
	s.room.Broadcast()
	s.mu.Unlock()
	s.logDiskLevel()
}

// namedHolders is the number of backlogs that the report of a full disk names.
const namedHolders = 3

// deleteUnneeded deletes messages that are not pending, in order to free the requested number of
// bytes, and reports whether it deleted any. It looks at as few segments as possible. If it deletes
// nothing, it returns a survey of the whole store.
func (s *Store) deleteUnneeded(need int64, e effort) (freed bool, found *survey, err error) {
	if !time.Now().Before(s.trimmer.nextPrune) {
		if freed, err = s.pruneKept(e); freed || err != nil {
			return freed, nil, err
		}
	}
	for size := need; ; size *= 4 {
		all := s.droppable()
		segs := all.covering(size)
		whole := len(segs) == len(all)
		if whole && e != inAdvance && s.sealLastSegment() {
			segs = s.droppable()
		}
		if found, err = s.surveySegments(segs, whole); err != nil {
			return false, nil, err
		}
		if n, gain := s.plan(found.segments, need, e); gain >= need || whole && n > 0 {
			return true, nil, s.dropSegments(found, n)
		}
		if whole {
			freed, err = s.rewriteKept(found, e)
			return freed, found, err
		}
	}
}

// covering returns the shortest prefix of l that has at least the given size, or all of l.
func (l segments) covering(size int64) segments {
	for i, seg := range l {
		if size -= seg.size.Load(); size <= 0 {
			return l[:i+1]
		}
	}
	return l
}

// plan returns how many of the oldest segments should be deleted, and how much space that frees.
// It stops at a segment whose pending messages cannot be copied for lack of space.
func (s *Store) plan(lists []*recordList, need int64, e effort) (n int, gain int64) {
	spare := s.disk.spare()
	var size, sum int64
	for i, l := range lists {
		if gain >= need || l.bytes > 0 && spare+sum-l.bytes < lastBytes {
			break
		}
		size, sum = size+l.size, sum+l.size-l.bytes
		enough := size / int64(e)
		if e == atAnyCost {
			enough = min(size/int64(lastResort), min(s.disk.reserve, spare)/16)
		}
		if sum > max(gain, enough) && (n == 0 || l.size-l.bytes > l.size/int64(min(e, lastResort))) {
			n, gain = i+1, sum
		}
	}
	return n, gain
}

// dropSegments deletes the first n segments of a survey, and keeps their pending messages.
func (s *Store) dropSegments(found *survey, n int) error {
	for _, l := range found.segments[:n] {
		if err := s.dropOldest(found, l, true); err != nil {
			return err
		}
		select {
		case <-s.stop: // a shutdown does not wait for a long series of copies
			return nil
		default:
		}
	}
	return nil
}

// noteFreed lets writers use the space that has just been freed, without waiting for the round to
// end.
func (s *Store) noteFreed() {
	s.disk.measure()
	s.trimmer.nextReclaim = time.Time{}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.space.exhausted = s.space.exhausted && s.disk.lacks(0)
	s.room.Broadcast()
}

// sealLastSegment closes the last segment, starts a new one, and waits until the closed segment can
// be deleted. It returns false if the last segment is too small to be worth deleting, or if the
// store stops.
func (s *Store) sealLastSegment() bool {
	segs := *s.segs.Load()
	last, worthwhile := segs[len(segs)-1], s.opts.SegmentSize
	if s.disk.reserve > 0 {
		worthwhile = min(worthwhile, s.disk.reserve, max(s.disk.spare(), lastBytes))
	}
	if last.size.Load() <= segmentHeader+worthwhile/16 {
		return false
	}
	s.request(requestRoll)
	for {
		more := s.onDelivered.next()
		if now := s.droppable(); len(now) > 0 && now[len(now)-1].base >= last.base {
			return true
		}
		select {
		case <-more:
		case <-s.failure.done:
			return false
		case <-s.stop:
			return false
		}
	}
}

// liveInView returns the size of the messages that the view holds, other than kept ones.
func (s *Store) liveInView() int64 {
	_, delayed := s.CountDelayed()
	return delayed + s.view.retainedBytes.Load()
}

// compactView compacts the view if much of it may be obsolete, and reports whether that freed any
// space. The size of deleted sessions is not known, so any change is reason enough now and then.
func (s *Store) compactView() (freed bool, err error) {
	const minGain = 32 << 10
	last, began := &s.trimmer.compacted, time.Now()
	size, applied, live := s.disk.viewSize.Load(), s.disk.viewApplied.Load(), s.liveInView()
	obsolete := applied - last.applied + last.live - live
	if size < minGain || obsolete < max(minGain, size/16) && (applied == last.applied || began.Before(last.next)) {
		return false, nil
	}
	s.disk.compactions.Resume()
	err = s.disk.compactions.Compact(s.view.db, []byte{0}, []byte{keyKept - 1, 0xFF})
	if err != nil && !errors.Is(err, kv.ErrNoRoom) {
		return false, err
	}
	last.applied, last.live, last.next = applied, live, after(began, 1000).Add(time.Minute)
	err = s.view.measure()
	return s.disk.viewSize.Load() <= size-minGain, err
}

// resumeCompactions lets Pebble try again once there is considerably more space than when a
// compaction ran out of it.
func (s *Store) resumeCompactions() {
	switch spare, t := max(s.disk.spare(), 1), &s.trimmer; {
	case !s.disk.compactions.Paused():
		t.pausedAt = 0
	case !s.disk.lacks(0) && t.pausedAt == 0 && s.disk.viewSize.Load() < maxCompaction, t.pausedAt > 0 && spare > t.pausedAt+t.pausedAt/4:
		t.pausedAt = 0
		s.disk.compactions.Resume()
	case t.pausedAt == 0:
		t.pausedAt = spare
	}
}
