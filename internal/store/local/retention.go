package local

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// trim is the goroutine that deletes old segments: by age, by log size, and when the disk is nearly
// full (room.go). No other goroutine removes segments while it runs.
func (s *Store) trim() {
	check := time.NewTicker(s.opts.CheckInterval)
	defer check.Stop()
	for {
		if s.failure.get() == nil {
			if err := s.applyRetention(); err != nil {
				s.fail("apply retention", err) //nolint:errcheck // fail records the error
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
	select {
	case s.trims <- struct{}{}:
	default:
	}
}

// applyRetention deletes data that exceeds the age or size limits. It never deletes the last
// segment.
func (s *Store) applyRetention() error {
	if s.opts.RetentionTime > 0 {
		if err := s.tolerateScanError(s.expireSegments()); err != nil {
			return err
		}
		s.request(requestRollIfOld)
	}
	if err := s.tolerateScanError(s.shrink()); err != nil {
		return err
	}
	if took := s.lastPrune.took; time.Since(s.lastPrune.at) > max(time.Minute, 100*took) {
		if err := s.tolerateScanError(s.pruneKept()); err != nil {
			return err
		}
	}
	return s.makeRoom()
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

// size returns the disk space used by messages: the segments, plus the messages kept from deleted
// segments.
func (s *Store) size() int64 {
	total := s.kept.Load().bytes
	for _, seg := range *s.segs.Load() {
		total += seg.size.Load()
	}
	return total
}

// errPendingScan means that the pending messages could not be determined. Nothing is deleted in
// that case, and the store keeps running.
var errPendingScan = errors.New("failed to determine which messages are pending")

// tolerateScanError logs an errPendingScan and returns nil for it. It returns any other error
// unchanged, and that error then fails the store.
func (s *Store) tolerateScanError(err error) error {
	if !errors.Is(err, errPendingScan) {
		return err
	}
	s.limitedLog.Error("failed to free space; keeping old messages", "err", err)
	return nil
}

// shrink deletes the oldest segments while the log is larger than RetentionBytes. It keeps their
// pending messages, but only up to half of RetentionBytes or disk.maxKeptBytes, whichever is less.
// Beyond that size, the oldest messages are deleted even though they are pending.
func (s *Store) shrink() error {
	limit := s.opts.RetentionBytes
	for limit > 0 && s.size() > limit {
		segs := s.droppable()
		if len(segs) == 0 {
			excess := s.size() - limit
			enough := s.kept.Load().bytes - excess
			return s.dropKept(reasonSizeLimit, func(_ *header, k *keptState) bool { return k.bytes > enough })
		}
		list, lowest, err := s.findPending(segs[:1])
		if err != nil {
			return err
		}
		room := min(limit/2, s.disk.maxKeptBytes()) - list[0].bytes
		if err := s.dropKept(reasonSizeLimit, func(_ *header, k *keptState) bool { return k.bytes > room }); err != nil {
			return err
		}
		if room < 0 {
			s.reportLoss(reasonSizeLimit, list[0].count)
			list[0] = nil
		}
		if err := s.dropOldest(list[0], lowest); err != nil {
			return err
		}
	}
	return nil
}

// findPending marks the pending messages in consecutive segments.
func (s *Store) findPending(segs segments) (lists []*recordList, lowest int64, err error) {
	all := *s.segs.Load()
	end := int64(0)
	for _, seg := range segs {
		next := all[all.find(seg.base)+1]
		end = next.base
		lists = append(lists, &recordList{
			offsets: index.Range{From: seg.base, To: next.prevEnd},
			each:    func(ranges []index.Range, visit visitor) error { return s.eachRecord(seg, next, ranges, visit) },
		})
	}
	if lowest, err = s.markPendingRecords(end, lists...); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", errPendingScan, err)
	}
	return lists, lowest, nil
}

// eachRecord visits the records of seg that fall in the given ranges, which must be sorted. next is
// the segment after seg. Corrupt records are logged and skipped, so they are lost when the segment
// is deleted.
func (s *Store) eachRecord(seg, next *segment, ranges []index.Range, visit visitor) error {
	r := s.newScanner(segments{seg, next}, next.prevEnd)
	defer r.release()
	at := seg.base
	for _, part := range ranges {
		if part.From > at {
			at, r.ahead = part.From, minReadAhead
		}
		for at < part.To {
			var h header
			var body []byte
			err := s.seek(&r, at)
			if err == nil {
				h, body, err = r.next()
			}
			if bad := (*corruption)(nil); errors.As(err, &bad) {
				at = s.nextReadableOffset(&r, at)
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

// dropOldest deletes the oldest segment, after copying the marked records of the pending list to
// the view. If the list is nil, nothing is copied, and all older kept messages are deleted too.
// lowest is the lowest offset at which any session will resume reading.
//
// The view is flushed before the file is removed, because the view then holds the only copy of the
// session state and pending messages from that segment.
func (s *Store) dropOldest(pending *recordList, lowest int64) error {
	segs := *s.segs.Load()
	old, first, overdue := segs[0], segs[1].base, len(s.overdue()) > 0
	k := *s.kept.Load()
	k.first = first
	if pending != nil {
		if err := s.copyPending(old.base, pending); err != nil {
			return fmt.Errorf("copy the pending messages of %s to the view: %w", old.path, err)
		}
		k.floor = max(k.floor, min(lowest, first))
		k.count += pending.count
		k.bytes += pending.bytes
	} else {
		k = keptState{first: first, floor: first}
		if err := s.view.db.DeleteRange(keptKey(0), []byte{keyKept + 1}, pebble.NoSync); err != nil {
			return fmt.Errorf("write to the view: %w", err)
		}
	}
	if err := s.advanceLogStart(old, &k); err != nil {
		return err
	}
	// Sync after every removal. Otherwise a crash could bring back an older segment without its
	// successors.
	if err := kv.SyncDir(s.opts.FS, s.logDir); err != nil {
		return err
	}
	s.stats.dropped.Add(1)
	s.stats.droppedBytes.Add(old.size.Load())
	if pending == nil || overdue {
		s.limitedLog.Info("deleted the oldest segment", "segment", old.path, "from_offset", old.base,
			"to_offset", first, "kept_messages", k.count)
	} else {
		s.stats.freed.Add(1)
		s.limitedLog.Info("freed space by deleting old messages that no session needs", "segment", old.path,
			"bytes", old.size.Load()-pending.bytes,
			"kept_messages", pending.count, "kept_bytes", pending.bytes, "free", s.disk.free.Load())
	}
	if err := s.view.db.DeleteRange([]byte{keyMarks}, view.NumberKey(keyMarks, first>>blockShift, ""), pebble.NoSync); err != nil {
		return fmt.Errorf("delete the positions of %s: %w", old.path, err)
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
	if s.snapshots.adoptLocked(old) {
		return nil
	}
	if err := s.opts.FS.Remove(old.path); err != nil {
		return fmt.Errorf("remove %s: %w", old.path, err)
	}
	return nil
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
