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

// trim is the goroutine that shortens the log: by age, by size, and when the disk is full (room.go). Nobody else removes a segment.
func (s *Store) trim() {
	check := time.NewTicker(s.opts.CheckInterval)
	defer check.Stop()
	for {
		if s.failure.get() == nil {
			if err := s.retain(); err != nil {
				s.fail("shorten the log", err) //nolint:errcheck // it is the failure itself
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

// trimSoon has the log's size and the disk looked at.
func (s *Store) trimSoon() {
	select {
	case s.trims <- struct{}{}:
	default:
	}
}

// retain drops what is too old, or too much. The last segment always stays.
func (s *Store) retain() error {
	if s.opts.RetentionTime > 0 {
		if err := s.unsure(s.expireSegments()); err != nil {
			return err
		}
		s.ask(wantRoll)
	}
	if err := s.unsure(s.shrink()); err != nil {
		return err
	}
	if took := s.tidied.took; time.Since(s.tidied.at) > max(time.Minute, 100*took) {
		if err := s.unsure(s.tidyKept()); err != nil {
			return err
		}
	}
	return s.makeRoom()
}

// droppable lists the segments whose messages were all handed over, the oldest first, without the last one. Who becomes a reader from now on begins behind them.
func (s *Store) droppable() segments {
	segs, handed := *s.segs.Load(), s.handed.Load()
	n := 0
	for n+1 < len(segs) && segs[n+1].base <= handed {
		n++
	}
	return segs[:n]
}

// size is what the messages on the disk take: the segments, and what is kept of former ones.
func (s *Store) size() int64 {
	total := s.kept.Load().bytes
	for _, seg := range *s.segs.Load() {
		total += seg.size.Load()
	}
	return total
}

// errSurvey is why nobody knows what is owed. Nothing is deleted then, and the store goes on.
var errSurvey = errors.New("the messages that sessions wait for cannot be listed")

// unsure logs an errSurvey; any other error is the store's failure.
func (s *Store) unsure(err error) error {
	if !errors.Is(err, errSurvey) {
		return err
	}
	s.seldom.Error("old messages stay, although room is needed", "err", err)
	return nil
}

// shrink drops the oldest segments while the log is larger than RetentionBytes. What is owed of them may take up to half of that, and what disk.mayKeep says; then the
// oldest messages go, whoever waits for them.
func (s *Store) shrink() error {
	limit := s.opts.RetentionBytes
	for limit > 0 && s.size() > limit {
		segs := s.droppable()
		if len(segs) == 0 {
			excess := s.size() - limit
			enough := s.kept.Load().bytes - excess
			return s.dropKept(overLimit, func(_ *header, k *kept) bool { return k.bytes > enough })
		}
		list, lowest, err := s.surveySegments(segs[:1])
		if err != nil {
			return err
		}
		room := min(limit/2, s.disk.mayKeep()) - list[0].bytes
		if err := s.dropKept(overLimit, func(_ *header, k *kept) bool { return k.bytes > room }); err != nil {
			return err
		}
		if room < 0 {
			s.reportLoss(overLimit, list[0].count)
			list[0] = nil
		}
		if err := s.dropOldest(list[0], lowest); err != nil {
			return err
		}
	}
	return nil
}

// surveySegments marks what is owed of segments that follow each other.
func (s *Store) surveySegments(segs segments) (lists []*inventory, lowest int64, err error) {
	all := *s.segs.Load()
	end := int64(0)
	for _, seg := range segs {
		next := all[all.find(seg.base)+1]
		end = next.base
		lists = append(lists, &inventory{
			offsets: index.Range{From: seg.base, To: next.prevEnd},
			each:    func(ranges []index.Range, visit visitor) error { return s.eachRecord(seg, next, ranges, visit) },
		})
	}
	if lowest, err = s.markOwedRecords(end, lists...); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", errSurvey, err)
	}
	return lists, lowest, nil
}

// eachRecord visits the records of seg, which next follows, that are in the sorted ranges. Damaged
// records are logged and lost with the segment.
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
				at = s.beyond(&r, at)
				s.seldom.Error("the log is damaged: records are lost with their segment", "segment", bad.path, "byte", bad.pos,
					"from_offset", bad.offset, "to_offset", at, "what", bad.what)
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

// dropOldest removes the oldest segment. What owed marks of it is kept in the view; nil: nothing is, and all that is older has expired with it. No session stands
// below lowest. Before the file goes, the view of it becomes durable: what sessions need of it lives there.
func (s *Store) dropOldest(owed *inventory, lowest int64) error {
	segs := *s.segs.Load()
	old, first, overdue := segs[0], segs[1].base, len(s.overdue()) > 0
	k := *s.kept.Load()
	k.first = first
	if owed != nil {
		if err := s.putOwed(old.base, owed); err != nil {
			return fmt.Errorf("keep what is owed of %s: %w", old.path, err)
		}
		k.floor = max(k.floor, min(lowest, first))
		k.count += owed.count
		k.bytes += owed.bytes
	} else {
		k = kept{first: first, floor: first}
		if err := s.view.db.DeleteRange(keptKey(0), []byte{keyKept + 1}, pebble.NoSync); err != nil {
			return fmt.Errorf("write to the view: %w", err)
		}
	}
	if err := s.view.commitLogStart(&k); err != nil {
		return err
	}
	s.kept.Store(&k)
	s.segMu.Lock()
	rest := (*s.segs.Load())[1:]
	s.segs.Store(&rest)
	s.segMu.Unlock()
	s.trimIndexes()
	if err := s.opts.FS.Remove(old.path); err != nil {
		return fmt.Errorf("remove %s: %w", old.path, err)
	}
	// One sync per segment: a crash must not bring back an older one without those behind it.
	if err := kv.SyncDir(s.opts.FS, s.logDir); err != nil {
		return err
	}
	s.stats.dropped.Add(1)
	s.stats.droppedBytes.Add(old.size.Load())
	if owed == nil || overdue {
		s.seldom.Info("dropped the oldest segment", "segment", old.path, "from_offset", old.base, "to_offset", first, "kept_messages", k.count)
	} else {
		s.stats.freed.Add(1)
		s.seldom.Info("made room: deleted old messages that no session waits for", "segment", old.path, "bytes", old.size.Load()-owed.bytes,
			"kept_messages", owed.count, "kept_bytes", owed.bytes, "free", s.disk.free.Load())
	}
	if err := s.view.db.DeleteRange([]byte{keyMarks}, view.NumberKey(keyMarks, first>>blockShift, ""), pebble.NoSync); err != nil {
		return fmt.Errorf("delete the positions of %s: %w", old.path, err)
	}
	return nil
}

// addSegment lists a new last segment.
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
