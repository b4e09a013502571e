package local

import (
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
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
func (r *reclaimer) overdue() segments {
	if r.opts.RetentionTime <= 0 {
		return nil
	}
	segs, all, n := r.log.droppable(), r.log.allSegments(), 0
	// The creation time of a segment is an upper bound on the record times in the previous one.
	for n < len(segs) && r.log.now()-all[n+1].created > r.opts.RetentionTime.Milliseconds() {
		n++
	}
	return segs[:n]
}

// expireSegments deletes overdue segments and keeps their pending messages. Finding the pending
// messages requires a scan of all sessions, so expireSegments leaves enough time between scans to
// use at most 5% of a core.
func (r *reclaimer) expireSegments() error {
	segs := r.overdue()
	began := time.Now()
	if len(segs) == 0 || began.Before(r.nextExpiry) {
		return nil
	}
	found, err := r.surveySegments(segs[:min(len(segs), maxExpiredAtOnce)], false)
	r.nextExpiry = after(began, 20)
	if err != nil {
		return err
	}
	for _, l := range found.segments {
		if l.bytes > 0 && !r.ledger.Sizes().MayKeepEarly(r.kept.Load().bytes+l.bytes) {
			r.nextExpiry = after(began, 100)
			return nil
		}
		if err := r.dropOldest(found, l, true); err != nil {
			return err
		}
	}
	return nil
}

// dropOverdue deletes pending messages that are older than RetentionTime, in order to free the
// requested number of bytes. It reports whether it freed any.
func (r *reclaimer) dropOverdue(need int64) (bool, error) {
	if r.opts.RetentionTime <= 0 {
		return false, nil
	}
	freed, err := r.dropPending(reasonDiskFull, need, r.log.now()-r.opts.RetentionTime.Milliseconds(), r.overdue())
	return freed > 0, err
}

// shrink deletes messages while the store is larger than RetentionBytes. Pending messages are
// deleted, oldest first, only after a survey of the whole store has found nothing else.
func (r *reclaimer) shrink() error {
	for limit := r.opts.RetentionBytes; limit > 0 && r.size() > limit; {
		began := time.Now()
		if began.Before(r.nextShrink) {
			return nil
		}

		// The excess is measured before the survey. Messages that arrive later may be unneeded, so
		// pending messages must not be deleted to make room for them.
		excess := r.size() - limit
		freed, found, err := r.deleteUnneeded(excess, space.LastResort)
		if err == nil && !freed && excess > found.unconfirmed {
			freed, err = r.dropRemoved(found, space.LastResort)
		}
		if err != nil {
			return err
		}

		if !freed {
			r.nextShrink = after(began, 4) // Otherwise every run would survey the whole store.
			// Subscribers may have acknowledged the unconfirmed messages, which a later run can
			// then delete without any loss.
			return r.dropExcess(excess - found.unconfirmed)
		}
	}
	return nil
}

// dropExcess deletes the oldest messages, although they are pending, until it has freed the given
// number of bytes or can delete no more.
func (r *reclaimer) dropExcess(excess int64) error {
	for excess > 0 {
		freed, err := r.dropPending(reasonSizeLimit, excess, math.MaxInt64, r.log.droppable())
		if err != nil || freed == 0 {
			return err
		}
		excess -= freed
	}
	return nil
}

// dropPending deletes the oldest messages, although they are pending, and returns their size. These
// are either up to need bytes of kept messages from before the given time or, if there are no kept
// messages, the first of the given segments.
func (r *reclaimer) dropPending(reason string, need, before int64, segs segments) (freed int64, err error) {
	if !r.canReportDrops() {
		return 0, nil
	}
	k, end, anyKept := *r.kept.Load(), int64(0), false
	err = r.kept.each(0, k.first, func(h *header, _ []byte) error {
		anyKept = true
		if freed >= need || h.time >= before {
			return kv.Stop
		}
		end, freed = h.offset+1, freed+h.size()
		k.count--
		return nil
	}, r.kept.skipDamaged)
	var lost dropTally
	found := &survey{end: end, deleting: true, countsUnread: true}
	found.each = func(b store.Backlog) { lost.add(r.surveyor, b, store.DropNoSpace) }
	var l *recordList
	all := r.log.allSegments()
	switch {
	case err != nil || (freed == 0 && (anyKept || len(segs) == 0)):
		return 0, err
	case anyKept:
		l = r.kept.list(index.Range{To: end})
		found.kept, k.floor, k.bytes = []*recordList{l}, max(k.floor, end), k.bytes-freed
	default:
		l = r.log.segmentList(all, 0, 0)
		found.segments, found.end, freed = []*recordList{l}, all[1].base, l.size
	}
	if err := r.surveyor.run(found); err != nil {
		return 0, err
	}
	// The loss is reported first, so that a crash cannot hide it.
	if l.count > 0 {
		r.limitedLog.Warn("pending messages were deleted", "messages", l.count, "total", r.stats.lost.Add(l.count), "reason", reason)
	}
	lost.report(r.surveyor)
	if !anyKept {
		return freed, r.dropOldest(found, l, l.count == 0)
	}
	return freed, r.dropKept(found, &k)
}

// dropKept deletes the kept messages of a survey. k is the state afterwards.
func (r *reclaimer) dropKept(found *survey, k *keptState) error {
	report, err := found.countUnread(found.kept...)
	if err != nil {
		return err
	}
	// Publish the new state first, so that a reader that finds a message missing already knows that
	// it has expired.
	r.kept.Store(k)
	if err := r.kept.newTable().Replace(keptKey(0), keptKey(found.end)); err != nil {
		return err
	}
	report()
	return r.putKept(k)
}
