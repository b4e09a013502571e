package local

import (
	"context"
	"fmt"
	"time"
)

// A message that is pending for a session outlives RetentionTime. A segment is called overdue when
// all its records are older than RetentionTime. The segment's pending messages are then copied to
// the view (kept.go), and the segment is deleted. Once the view has reached its limit for such
// messages, overdue segments stay in place. Overdue pending messages are deleted only when disk
// space is so low that publishes would otherwise be refused.

// Reasons for deleting pending messages.
const (
	reasonDiskFull  = "the disk is nearly full and the messages are older than retentionTime"
	reasonSizeLimit = "the log is larger than retentionBytes"
)

// maxExpiredAtOnce is the maximum number of overdue segments that are processed per scan of the
// sessions.
const maxExpiredAtOnce = 64

// overdue lists the oldest segments whose records are all older than RetentionTime.
func (s *Store) overdue() segments {
	if s.opts.RetentionTime <= 0 {
		return nil
	}
	segs, all, n := s.droppable(), *s.segs.Load(), 0
	// The creation time of a segment is an upper bound on the record times in the previous one.
	for n < len(segs) && s.now()-all[n+1].created > s.opts.RetentionTime.Milliseconds() {
		n++
	}
	return segs[:n]
}

// expireSegments deletes overdue segments and keeps their pending messages. Finding the pending
// messages requires a scan of all sessions, so expireSegments leaves enough time between scans to
// use at most 5% of a core.
func (s *Store) expireSegments() error {
	segs := s.overdue()
	began := time.Now()
	if len(segs) == 0 || began.Before(s.nextExpiry) {
		return nil
	}
	segs = segs[:min(len(segs), maxExpiredAtOnce)]
	lists, lowest, err := s.findPending(segs)
	s.nextExpiry = time.Now().Add(20 * time.Since(began))
	if err != nil {
		return err
	}
	for _, pending := range lists {
		if pending.bytes > 0 && s.kept.Load().bytes+pending.bytes > s.disk.maxKeptBytes() {
			s.nextExpiry = time.Now().Add(100 * time.Since(began))
			return nil
		}
		if err := s.dropOldest(pending, lowest); err != nil {
			return err
		}
	}
	return nil
}

// dropOverdue deletes pending messages that are older than RetentionTime, oldest first, in order to
// free the requested number of bytes. It returns the number of bytes actually freed, which may be
// lower.
func (s *Store) dropOverdue(need int64) (freed int64, err error) {
	if s.opts.RetentionTime <= 0 {
		return 0, nil
	}
	before, oldest := s.kept.Load().bytes, s.now()-s.opts.RetentionTime.Milliseconds()
	err = s.dropKept(reasonDiskFull, func(h *header, k *keptState) bool { return h.time < oldest && before-k.bytes < need })
	if err != nil {
		return 0, err
	}
	k := s.kept.Load()
	// Publishers are waiting, so make Pebble free the space now.
	if freed = before - k.bytes; freed > 0 {
		if err := s.view.db.Compact(context.Background(), keptKey(0), keptKey(k.floor), false); err != nil {
			return freed, fmt.Errorf("compact the view: %w", err)
		}
		return freed, nil
	}
	segs := s.overdue()
	if len(segs) == 0 {
		return 0, nil
	}
	lists, _, err := s.findPending(segs[:1])
	if err != nil {
		return 0, err
	}
	s.reportLoss(reasonDiskFull, lists[0].count)
	return segs[0].size.Load(), s.dropOldest(nil, 0)
}

// reportLoss logs and counts the deletion of n messages that sessions had not yet received.
func (s *Store) reportLoss(reason string, n int64) {
	if n > 0 {
		s.limitedLog.Warn("pending messages were deleted", "messages", n, "total", s.stats.lost.Add(n), "reason", reason)
	}
}
