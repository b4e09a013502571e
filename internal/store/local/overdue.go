package local

import (
	"context"
	"fmt"
	"time"
)

// A message that is pending for a session outlives RetentionTime. When a segment is overdue, its
// pending messages are copied to the view (kept.go) and the segment is deleted. Once the view holds
// as much as it may, overdue segments stay in place. Pending messages that are overdue are deleted
// only when the disk is so short that publishes would otherwise be refused.

// Reasons for deleting pending messages.
const (
	diskShort = "the disk is nearly full, and they are older than retentionTime"
	overLimit = "the log is larger than retentionBytes"
)

// maxExpiredAtOnce is how many segments one pass over the sessions covers.
const maxExpiredAtOnce = 64

// overdue lists the oldest segments whose records are all older than RetentionTime.
func (s *Store) overdue() segments {
	if s.opts.RetentionTime <= 0 {
		return nil
	}
	segs, all, n := s.droppable(), *s.segs.Load(), 0
	// A segment is created after the last record of the one before it.
	for n < len(segs) && s.now()-all[n+1].created > s.opts.RetentionTime.Milliseconds() {
		n++
	}
	return segs[:n]
}

// expireSegments deletes overdue segments and keeps their pending messages. Finding those takes a
// pass over all sessions, so it pauses between passes to use at most a twentieth of a core.
func (s *Store) expireSegments() error {
	segs := s.overdue()
	began := time.Now()
	if len(segs) == 0 || began.Before(s.nextExpiry) {
		return nil
	}
	segs = segs[:min(len(segs), maxExpiredAtOnce)]
	lists, lowest, err := s.surveySegments(segs)
	s.nextExpiry = time.Now().Add(20 * time.Since(began))
	if err != nil {
		return err
	}
	for _, pending := range lists {
		if pending.bytes > 0 && s.kept.Load().bytes+pending.bytes > s.disk.mayKeep() {
			s.nextExpiry = time.Now().Add(100 * time.Since(began))
			return nil
		}
		if err := s.dropOldest(pending, lowest); err != nil {
			return err
		}
	}
	return nil
}

// dropOverdue deletes pending messages that are older than RetentionTime, oldest first, until need
// bytes are free or none is left. It returns the bytes that it freed.
func (s *Store) dropOverdue(need int64) (freed int64, err error) {
	if s.opts.RetentionTime <= 0 {
		return 0, nil
	}
	before, oldest := s.kept.Load().bytes, s.now()-s.opts.RetentionTime.Milliseconds()
	err = s.dropKept(diskShort, func(h *header, k *kept) bool { return h.time < oldest && before-k.bytes < need })
	if err != nil {
		return 0, err
	}
	k := s.kept.Load()
	if freed = before - k.bytes; freed > 0 { // publishers are waiting, so Pebble must free the space now
		if err := s.view.db.Compact(context.Background(), keptKey(0), keptKey(k.floor), false); err != nil {
			return freed, fmt.Errorf("compact the view: %w", err)
		}
		return freed, nil
	}
	segs := s.overdue()
	if len(segs) == 0 {
		return 0, nil
	}
	lists, _, err := s.surveySegments(segs[:1])
	if err != nil {
		return 0, err
	}
	s.reportLoss(diskShort, lists[0].count)
	return segs[0].size.Load(), s.dropOldest(nil, 0)
}

// reportLoss logs and counts the deletion of n messages that sessions had not received.
func (s *Store) reportLoss(reason string, n int64) {
	if n > 0 {
		s.seldom.Warn("pending messages were deleted", "messages", n, "total", s.stats.lost.Add(n), "reason", reason)
	}
}
