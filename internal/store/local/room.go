package local

import (
	"time"
)

// When the disk is nearly full, the oldest segments go before their time, and what is owed of them is kept in the view. Publishers wait for that: they are refused
// only when there is nothing to gain and no overdue message is left (overdue.go), since almost all
// that is stored is owed to somebody, or others fill the disk.
//
// Rejected: to write segments again without what nobody is owed. Then a segment has gaps, its blocks other places than the index says, and files that have become small
// are to be joined, each with a crash in between; the view has all of that already. Its price is that what is owed is written once more, and again when
// Pebble compacts.

// worth is what must be gained of the segments that go, as a part of their size: copying more costs more than it gives.
const worth = 1.0 / 8

// room is what is known of the space that can be made. Store.mu guards it.
type room struct {
	short int64 // bytes that somebody who waits is to write
	none  bool  // nothing can be gained: nobody waits
}

// roomOnDisk waits until there is space for n bytes; store.ErrFull: there will not be.
func (s *Store) roomOnDisk(n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.disk.lacks(n) {
		if err := s.awaitRoomLocked(n); err != nil {
			return err
		}
	}
	return nil
}

// awaitRoomLocked waits until something has happened to the disk, for somebody who lacks n bytes. It releases mu while it waits.
func (s *Store) awaitRoomLocked(n int64) error {
	if s.refuse != nil {
		return s.refuse
	}
	if s.space.none {
		return s.disk.fullError()
	}
	s.space.short = max(s.space.short, n)
	s.trimSoon()
	s.waitForRoomLocked()
	return s.refuse
}

// isFull says that messages are refused for lack of space.
func (s *Store) isFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.space.none && s.disk.refusesMessages()
}

// makeRoom drops the oldest segments while the disk is nearly full, and tells those who wait.
func (s *Store) makeRoom() error {
	s.mu.Lock()
	short, none := s.space.short, s.space.none
	s.space.short = 0
	s.mu.Unlock()
	s.disk.measureLevel()
	need := s.disk.missing(short, s.opts.SegmentSize)
	began := time.Now()
	if need > 0 && (none || short == 0) && began.Before(s.nextRoom) { // it would cost much, and give nothing
		s.answerWaiting(none && s.disk.lacks(short))
		return nil
	}
	for need > 0 {
		gained, err := s.gain(need)
		if err = s.unsure(err); err != nil {
			return err
		}
		if need -= gained; gained > 0 || s.closeLast() {
			continue
		}
		gained, err = s.dropOverdue(need)
		if err = s.unsure(err); err != nil {
			return err
		}
		if need -= gained; gained == 0 {
			s.nextRoom = time.Now().Add(max(time.Second, 10*time.Since(began)))
			break
		}
	}
	s.disk.measureLevel()
	s.answerWaiting(need > 0 && s.disk.lacks(short))
	return nil
}

// answerWaiting has those who wait for room look again; none: there will not be any.
func (s *Store) answerWaiting(none bool) {
	s.mu.Lock()
	s.space.none = none
	s.room.Broadcast()
	s.mu.Unlock()
	s.logDiskLevel()
}

// closeLast begins a new segment, so that the last one can go; false when there is too little in it.
func (s *Store) closeLast() bool {
	segs := *s.segs.Load()
	last := segs[len(segs)-1]
	if last.size.Load() < min(s.opts.SegmentSize, s.opts.DiskReserve)/8 {
		return false
	}
	s.ask(wantNew)
	for {
		more := s.handing.next()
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

// gain drops as many of the oldest segments as give need bytes, or all; it returns how many bytes that gave. 0: there is nothing to gain.
func (s *Store) gain(need int64) (gained int64, err error) {
	if time.Since(s.tidied.at) > 10*s.tidied.took {
		if err := s.tidyKept(); err != nil {
			return 0, err
		}
	}
	segs := s.droppable()
	var plan []*inventory
	var size, owed, lowest int64
	for len(plan) < len(segs) && (size-owed < need || float64(size-owed) < worth*float64(size)) {
		from := len(plan)
		for more := need - (size - owed); len(plan) < len(segs) && more > 0; {
			plan = append(plan, nil)
			more -= segs[len(plan)-1].size.Load()
		}
		if len(plan) == from {
			plan = append(plan, nil)
		}
		lists, low, err := s.surveySegments(segs[from:len(plan)])
		if err != nil {
			return 0, err
		}
		copy(plan[from:], lists)
		if from == 0 || low < lowest {
			lowest = low
		}
		for i, l := range lists {
			size += segs[from+i].size.Load()
			owed += l.bytes
		}
	}
	if float64(size-owed) < worth*float64(size) {
		return 0, nil
	}
	for i, l := range plan {
		if l.bytes > 0 && s.kept.Load().bytes+l.bytes > s.disk.mayKeep() {
			break
		}
		if err := s.dropOldest(l, lowest); err != nil {
			return gained, err
		}
		gained += segs[i].size.Load() - l.bytes
	}
	return gained, nil
}

// logDiskLevel says when messages begin to be refused, and when they are taken again.
func (s *Store) logDiskLevel() {
	full := s.isFull()
	switch {
	case full == s.toldFull:
		return
	case full:
		s.log.Warn("the disk is nearly full: publishes are refused",
			"free", s.disk.free.Load(), "reserve", s.opts.DiskReserve, "log_bytes", s.size(), "dir", s.opts.Dir,
			"hint", "sessions wait for what is stored: free space, lower retentionTime or retentionBytes, or end sessions that nobody comes back to")
	default:
		s.log.Info("there is room on the disk again: publishes are accepted", "free", s.disk.free.Load())
	}
	s.toldFull = full
}
