package local

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
)

// This file is the log's side of retention. The reclaimer (reclaimer.go) decides what to delete.

// trim is the goroutine that runs the reclaimer. No other goroutine removes segments.
func (s *Store) trim() {
	check := syncutil.NewTicker(s.opts.CheckInterval)
	defer check.Stop()
	for {
		if s.failure.get() == nil {
			err := s.reclaimer.run()
			if err == nil {
				err = s.startCensusIfDue()
			}
			if err != nil {
				s.fail("apply retention", err) //nolint:errcheck // fail records the error
			}
			if s.opts.RetentionTime > 0 {
				s.request(requestRollIfOld)
			}
		}
		select {
		case <-s.stop:
			return
		case <-check.C:
		case <-s.trims:
		}
	}
}

// trimSoon wakes the trim goroutine to check the log size and the free disk space.
func (s *Store) trimSoon() {
	syncutil.Wake(s.trims)
}

func (s *Store) allSegments() segments { return *s.segs.Load() }

// sealLastSegment closes the last segment, starts a new one, and waits until the closed segment can
// be deleted. It returns false if the last segment is too small to be worth deleting, or if the
// store stops.
func (s *Store) sealLastSegment() bool {
	segs := *s.segs.Load()
	last := segs[len(segs)-1]
	if last.size.Load() <= segmentHeader+s.ledger.Usage().MinSealed() {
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

// droppable lists the segments whose messages have all been passed to the sink, oldest first,
// excluding the last segment. Any new reader starts after them.
func (s *Store) droppable() segments {
	segs, delivered := *s.segs.Load(), s.delivered.Load()
	n := 0
	for n+1 < len(segs) && segs[n+1].base <= delivered {
		n++
	}
	return segs[:n]
}

// segmentList returns the list of the records in segment i. end is the end of the log, and matters
// only for the last segment.
func (s *Store) segmentList(all segments, i int, end int64) *recordList {
	l := &recordList{offsets: index.Range{From: all[i].base, To: all.end(i, end)}, size: all[i].size.Load()}
	l.each = func(ranges []index.Range, visit visitor) error {
		return s.eachRecord(all[i:min(i+2, len(all))], l.offsets.To, ranges, visit)
	}
	return l
}

// eachRecord visits the records of segs[0] that fall in the given ranges, which must be sorted. end
// is the end of that segment. Corrupt records are logged and skipped, so they are lost when the
// segment is deleted.
func (s *Store) eachRecord(segs segments, end int64, ranges []index.Range, visit visitor) error {
	seg, r := segs[0], s.newScanner(segs, end)
	defer r.release()

	at := seg.base // never moves back, so a record in overlapping ranges is visited only once
	var h header   // escapes, so all records share it
	for _, part := range ranges {
		if part.From > at { // The range may be a single record, so start with a small read again.
			at, r.ahead = part.From, minReadAhead
		}
		for at < part.To {
			var body []byte
			err := r.seek(at)
			if err == nil {
				h, body, err = r.next()
			}

			// Returning this error would keep retention from ever getting past the segment.
			if bad, ok := errors.AsType[*corruption](err); ok {
				at = bad.next
				s.limitedLog.Error("log is corrupt; unreadable records will be deleted with their segment",
					"segment", bad.path, "byte", bad.pos,
					"from_offset", bad.offset, "to_offset", at, "what", bad.reason)
				continue
			}

			if err == nil {
				err = visit(int(at-seg.base), &h, body)
			}
			if err != nil {
				return err
			}
			at++
		}
	}
	return nil
}

// advanceLogStart records that the log starts at k.first, and removes old, the segment before that
// offset. A snapshot sees either both changes or neither.
func (s *Store) advanceLogStart(old *segment, k *keptState) error {
	s.snapshots.mu.Lock()
	defer s.snapshots.mu.Unlock()
	if err := s.view.commitLogStart(k); err != nil {
		return err
	}
	s.kept.Store(k)
	s.segMu.Lock()
	rest := (*s.segs.Load())[1:]
	s.segs.Store(&rest)
	s.segMu.Unlock()
	s.trimIndexes()
	return s.obsolete.addLocked(old)
}

// addSegment appends a new segment to the list of segments.
func (s *Store) addSegment(seg *segment) {
	s.segMu.Lock()
	defer s.segMu.Unlock()
	var list segments
	if old := s.segs.Load(); old != nil {
		list = append(list, *old...)
	}
	list = append(list, seg)
	s.segs.Store(&list)
}
