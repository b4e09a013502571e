package local

import (
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A message that is pending for a session outlives RetentionTime. A segment is called overdue when
// all its records are older than RetentionTime. The segment's pending messages are then copied to
// the view (kept.go), and the segment is deleted. Once the view holds half as much as the
// reserve, overdue segments stay in place until their space is needed, because every startup
// verifies the whole view. Overdue pending messages are deleted only when disk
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
	if len(segs) == 0 || began.Before(s.trimmer.nextExpiry) {
		return nil
	}
	found, err := s.surveySegments(segs[:min(len(segs), maxExpiredAtOnce)], false)
	s.trimmer.nextExpiry = after(began, 20)
	if err != nil {
		return err
	}
	for _, l := range found.segments {
		if l.bytes > 0 && s.disk.reserve > 0 && s.kept.Load().bytes+l.bytes > s.disk.reserve/2 {
			s.trimmer.nextExpiry = after(began, 100)
			return nil
		}
		if err := s.dropOldest(found, l, true); err != nil {
			return err
		}
	}
	return nil
}

// dropOverdue deletes pending messages that are older than RetentionTime, in order to free the
// requested number of bytes. It reports whether it freed any.
func (s *Store) dropOverdue(need int64) (bool, error) {
	if s.opts.RetentionTime <= 0 {
		return false, nil
	}
	freed, err := s.dropPending(reasonDiskFull, need, s.now()-s.opts.RetentionTime.Milliseconds(), s.overdue())
	return freed > 0, err
}

// shrink deletes messages while the store is larger than RetentionBytes. Pending messages are
// deleted, oldest first, only after a survey of the whole store has found nothing else.
func (s *Store) shrink() error {
	for limit := s.opts.RetentionBytes; limit > 0 && s.size() > limit; {
		began := time.Now()
		if began.Before(s.trimmer.nextShrink) {
			return nil
		}
		excess := s.size() - limit // messages that arrive from now on may be unneeded
		freed, found, err := s.deleteUnneeded(excess, lastResort)
		if err == nil && !freed && excess > found.unconfirmed {
			freed, err = s.dropRemoved(found, lastResort)
		}
		if err != nil {
			return err
		}
		if freed {
			continue
		}
		s.trimmer.nextShrink = after(began, 4)
		for excess -= found.unconfirmed; excess > 0; {
			n, err := s.dropPending(reasonSizeLimit, excess, math.MaxInt64, s.droppable())
			if err != nil || n == 0 {
				return err
			}
			excess -= n
		}
		return nil
	}
	return nil
}

// dropPending deletes the oldest messages, although they are pending, and returns their size. These
// are either up to need bytes of kept messages from before the given time or, if there are no kept
// messages, the first of the given segments.
func (s *Store) dropPending(reason string, need, before int64, segs segments) (freed int64, err error) {
	if !s.canReportDrops() {
		return 0, nil
	}
	k, end, anyKept := *s.kept.Load(), int64(0), false
	err = s.eachKept(0, k.first, func(h *header, _ []byte) error {
		if anyKept = true; freed >= need || h.time >= before {
			return kv.Stop
		}
		end, freed = h.offset+1, freed+h.size()
		k.count--
		return nil
	}, s.skipDamaged)
	var lost []store.Backlog
	found := &survey{end: end, deleting: true, each: func(b store.Backlog) { lost = append(lost, b) }}
	var l *recordList
	switch all := *s.segs.Load(); {
	case err != nil || freed == 0 && (anyKept || len(segs) == 0):
		return 0, err
	case anyKept:
		l = s.keptList(index.Range{To: end})
		found.kept, k.floor, k.bytes = []*recordList{l}, max(k.floor, end), k.bytes-freed
	default:
		l = s.segmentList(all, 0, 0)
		found.segments, found.end, freed = []*recordList{l}, all[1].base, l.size
	}
	if err := s.run(found); err != nil {
		return 0, err
	}
	// The loss is reported first, so that a crash cannot hide it.
	if l.count > 0 {
		s.limitedLog.Warn("pending messages were deleted", "messages", l.count, "total", s.stats.lost.Add(l.count), "reason", reason)
	}
	for _, b := range lost {
		s.reportDropped(b, store.DropNoSpace)
	}
	if !anyKept {
		return freed, s.dropOldest(found, l, l.count == 0)
	}
	return freed, s.dropKept(found, &k)
}

// dropKept deletes the kept messages of a survey. k is the state afterwards.
func (s *Store) dropKept(found *survey, k *keptState) error {
	report, err := found.countUnread(found.kept...)
	if err != nil {
		return err
	}
	// Publish the new state first, so that a reader that finds a message missing already knows that
	// it has expired.
	s.kept.Store(k)
	if err := s.newKeptTable().Replace(keptKey(0), keptKey(found.end)); err != nil {
		return err
	}
	report()
	return s.putKept(k)
}
