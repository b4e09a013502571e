package local

import (
	"time"
)

// When the disk is nearly full, the oldest segments are deleted before their retention time has
// passed, and their pending messages are copied to the view. Publishers wait while this happens.
// They are refused only if no space can be reclaimed and no overdue message is left (overdue.go),
// which happens when almost all stored messages are pending or other programs fill the disk.
//
// A rejected alternative is to rewrite segments with only their pending messages. Segments would
// then have gaps, the index of file positions would be out of date, and small files would have to
// be merged, and each of those steps would need its own crash recovery. The view provides all of
// that already. The cost is write amplification: pending messages are written once more, and again
// whenever Pebble compacts them.

// minReclaimRatio is the minimum fraction of their size that deleting segments must free. Below
// this ratio, copying their pending messages is not worth the space gained.
const minReclaimRatio = 1.0 / 8

// spaceState is shared between the publishers that wait for disk space and the goroutine that frees
// it. Store.mu guards it.
type spaceState struct {
	needed    int64 // the most bytes that any waiting publisher needs to write
	exhausted bool  // no space can be freed, so publishers are refused instead of waiting
}

// awaitDiskSpace waits until the disk has space for n bytes. It returns store.ErrFull if no space
// can be freed.
func (s *Store) awaitDiskSpace(n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.disk.lacks(n) {
		if err := s.awaitRoomLocked(n); err != nil {
			return err
		}
	}
	return nil
}

// awaitRoomLocked asks the trim goroutine to free space for n bytes, and waits for a wakeup, after
// which the caller must check the space again. It releases mu while it waits.
func (s *Store) awaitRoomLocked(n int64) error {
	if s.refuse != nil {
		return s.refuse
	}
	if s.space.exhausted {
		return s.disk.fullError()
	}
	s.space.needed = max(s.space.needed, n)
	s.trimSoon()
	s.waitForRoomLocked()
	return s.refuse
}

// isFull reports whether messages are being refused for lack of space.
func (s *Store) isFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.space.exhausted && s.disk.refusesMessages()
}

// makeRoom deletes the oldest segments while the disk is nearly full, and then wakes the waiting
// publishers.
func (s *Store) makeRoom() error {
	s.mu.Lock()
	needed, none := s.space.needed, s.space.exhausted
	s.space.needed = 0
	s.mu.Unlock()
	need := s.measureShortage(needed)
	began := time.Now()
	// If the last attempt freed nothing, back off, because another attempt would be expensive.
	if need > 0 && (none || needed == 0) && began.Before(s.nextReclaim) {
		s.wakeSpaceWaiters(none && s.disk.lacks(needed))
		return nil
	}
	for need > 0 {
		gained, err := s.reclaim(need)
		if err = s.tolerateScanError(err); err != nil {
			return err
		}
		if need -= gained; gained > 0 || s.sealLastSegment() {
			continue
		}
		gained, err = s.dropOverdue(need)
		if err = s.tolerateScanError(err); err != nil {
			return err
		}
		if need -= gained; gained == 0 {
			s.nextReclaim = time.Now().Add(max(time.Second, 10*time.Since(began)))
			break
		}
	}
	s.disk.measureLevel()
	s.wakeSpaceWaiters(need > 0 && s.disk.lacks(needed))
	return nil
}

// wakeSpaceWaiters wakes the publishers that are waiting for disk space. The argument is true if no
// more space can be freed.
func (s *Store) wakeSpaceWaiters(none bool) {
	s.mu.Lock()
	s.space.exhausted = none
	s.room.Broadcast()
	s.mu.Unlock()
	s.logDiskLevel()
}

// sealLastSegment closes the last segment, starts a new one, and waits until the closed segment can
// be deleted. It returns false if the last segment is too small to be worth deleting, or if the
// store stops.
func (s *Store) sealLastSegment() bool {
	segs := *s.segs.Load()
	last := segs[len(segs)-1]
	if last.size.Load() < min(s.opts.SegmentSize, s.opts.DiskReserve)/8 {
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

// reclaim deletes the oldest segments until it has freed the requested number of bytes or no more
// segments can be deleted. It returns the number of bytes freed, which is 0 if there is too little
// to gain.
func (s *Store) reclaim(need int64) (gained int64, err error) {
	if time.Since(s.lastPrune.at) > 10*s.lastPrune.took {
		if err := s.pruneKept(); err != nil {
			return 0, err
		}
	}
	segs := s.droppable()
	var plan []*recordList
	var size, pending, lowest int64
	for len(plan) < len(segs) && (size-pending < need || float64(size-pending) < minReclaimRatio*float64(size)) {
		from := len(plan)
		for more := need - (size - pending); len(plan) < len(segs) && more > 0; {
			plan = append(plan, nil)
			more -= segs[len(plan)-1].size.Load()
		}
		if len(plan) == from {
			plan = append(plan, nil)
		}
		lists, low, err := s.findPending(segs[from:len(plan)])
		if err != nil {
			return 0, err
		}
		copy(plan[from:], lists)
		if from == 0 || low < lowest {
			lowest = low
		}
		for i, l := range lists {
			size += segs[from+i].size.Load()
			pending += l.bytes
		}
	}
	if float64(size-pending) < minReclaimRatio*float64(size) {
		return 0, nil
	}
	for i, l := range plan {
		if l.bytes > 0 && s.kept.Load().bytes+l.bytes > s.disk.maxKeptBytes() {
			break
		}
		if err := s.dropOldest(l, lowest); err != nil {
			return gained, err
		}
		gained += segs[i].size.Load() - l.bytes
	}
	return gained, nil
}

// logDiskLevel logs when the store starts to refuse messages, and when it accepts them again.
func (s *Store) logDiskLevel() {
	full := s.isFull()
	switch {
	case full == s.loggedFull:
		return
	case full:
		s.log.Warn("the disk is nearly full; refusing publishes",
			"free", s.disk.free.Load(), "reserve", s.opts.DiskReserve, "log_bytes", s.size(), "dir", s.opts.Dir,
			"hint", "the stored messages are pending for sessions; free disk space, lower retentionTime or retentionBytes, "+
				"or delete abandoned sessions")
	default:
		s.log.Info("disk space is available again; accepting publishes", "free", s.disk.free.Load())
	}
	s.loggedFull = full
}
