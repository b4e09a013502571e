package local

import (
	"cmp"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file deletes the messages that are not pending. The oldest segments go first, and their
// pending messages are copied to the view (kept.go), so that the log stays contiguous.

// deleteUnneeded deletes messages that are not pending, in order to free the requested number of
// bytes, and reports whether it deleted any. It looks at as few segments as possible. If it deletes
// nothing, it returns a survey of the whole store.
func (r *reclaimer) deleteUnneeded(need int64, e space.Effort) (freed bool, found *survey, err error) {
	if !time.Now().Before(r.nextPrune) {
		freed, err = r.pruneKept(e)
		if freed || err != nil {
			return freed, nil, err
		}
	}

	// Only a survey shows how much of a segment is pending. Each round covers four times the size
	// of the previous one, so that the repeated work stays a small part of the total.
	for size := need; ; size *= 4 {
		all := r.log.droppable()
		segs := all.covering(size)
		isWhole := len(segs) == len(all)

		// The last segment cannot be deleted until it is sealed. Publishes must not be refused, or
		// pending messages deleted, while it holds messages that nobody needs.
		isUrgent := e != space.InAdvance
		if isWhole && isUrgent && r.log.sealLastSegment() {
			segs = r.log.droppable()
		}
		found, err = r.surveySegments(segs, isWhole)
		if err != nil {
			return false, nil, err
		}

		// A gain below the need is accepted only when there is nothing more to survey.
		n, gain := r.pick(found.segments, need, e)
		if gain >= need || (isWhole && n > 0) {
			return true, nil, r.dropSegments(found, n)
		}
		if isWhole {
			freed, err = r.rewriteKept(found, e)
			return freed, found, err
		}
	}
}

// covering returns the shortest prefix of l that has at least the given size, or all of l.
func (l segments) covering(size int64) segments {
	for i, seg := range l {
		size -= seg.size.Load()
		if size <= 0 {
			return l[:i+1]
		}
	}
	return l
}

func (r *reclaimer) pick(lists []*recordList, need int64, e space.Effort) (n int, gain int64) {
	extents := make([]space.Extent, len(lists))
	for i, l := range lists {
		extents[i] = l.extent()
	}
	return space.Pick(r.ledger.Usage(), extents, need, e)
}

// dropSegments deletes the first n segments of a survey, and keeps their pending messages.
func (r *reclaimer) dropSegments(found *survey, n int) error {
	for _, l := range found.segments[:n] {
		if err := r.dropOldest(found, l, true); err != nil {
			return err
		}
		select {
		case <-r.stop: // a shutdown does not wait for a long series of copies
			return nil
		default:
		}
	}
	return nil
}

// dropOldest deletes the oldest segment, whose records a survey has marked in l. If keep is true,
// the pending ones are copied to the view first. Otherwise there must be no kept messages.
//
// The view is flushed before the file is removed, because the view then holds the only copy of the
// session state from that segment.
func (r *reclaimer) dropOldest(found *survey, l *recordList, keep bool) error {
	segs := r.log.allSegments()
	old, first, overdue := segs[0], segs[1].base, len(r.overdue()) > 0
	report, err := found.countUnread(l)
	if err != nil {
		return err
	}
	k := keptState{first: first, floor: first}
	if keep {
		before := r.kept.Load()
		k.floor, k.count, k.bytes = max(before.floor, min(found.lowest, first)), before.count+l.count, before.bytes+l.bytes
	}
	if keep && l.count > 0 {
		if err := r.keepMarked(l); err != nil {
			return fmt.Errorf("copy the pending messages of %s to the view: %w", old.path, cmp.Or(r.kept.removeFrom(old.base), err))
		}
	}
	if err := r.log.advanceLogStart(old, &k); err != nil {
		return err
	}
	r.noteFreed()
	report()
	// Sync after every removal. Otherwise a crash could bring back an older segment without its
	// successors.
	if err := kv.SyncDir(r.opts.FS, r.opts.FS.PathDir(old.path)); err != nil {
		return err
	}
	r.stats.dropped.Add(1)
	r.stats.droppedBytes.Add(old.size.Load())
	if !keep || overdue {
		r.limitedLog.Info("deleted the oldest segment", "segment", old.path, "from_offset", old.base,
			"to_offset", first, "kept_messages", k.count)
	} else {
		r.stats.freed.Add(1)
		r.limitedLog.Info("freed space by deleting old messages that no session needs", "segment", old.path,
			"bytes", l.size-l.bytes, "kept_messages", l.count, "kept_bytes", l.bytes, "free", r.ledger.Usage().Free)
	}
	if err := r.view.db.DeleteRange([]byte{keyMarks}, view.NumberKey(keyMarks, first>>blockShift, ""), pebble.NoSync); err != nil {
		return fmt.Errorf("delete the positions of %s: %w", old.path, err)
	}
	return nil
}

// surveySegments surveys the oldest segments, and optionally the kept messages before them.
func (r *reclaimer) surveySegments(segs segments, withKept bool) (*survey, error) {
	return r.surveyWith(new(survey), segs, withKept)
}

func (r *reclaimer) surveyWith(found *survey, segs segments, withKept bool) (_ *survey, err error) {
	found.end, found.countsUnread = r.kept.Load().first, true
	if withKept {
		found.kept, err = r.kept.lists()
		if err != nil {
			return nil, err
		}
	}
	all := r.log.allSegments()
	for i := range segs {
		found.segments, found.end = append(found.segments, r.log.segmentList(all, i, 0)), all[i+1].base
	}
	if err := r.surveyor.run(found); err != nil {
		return nil, err
	}
	if since := r.settled(); found.newest >= max(since.offset, 1) {
		found.unconfirmed = r.stats.written.Load() - since.written
	}
	return found, nil
}

// logGrowth is a sample of the end of the log.
type logGrowth struct {
	at              time.Time
	offset, written int64
}

// settleTime returns how long connected clients take to record their progress.
func (r *reclaimer) settleTime() time.Duration {
	return 1200*time.Millisecond + r.opts.CheckpointDelay + r.opts.CommitDelay
}

// settled samples the log, and returns the latest sample since which connected clients have had
// time to record their progress.
func (r *reclaimer) settled() logGrowth {
	settleTime := r.settleTime()
	now := logGrowth{time.Now(), r.log.Next(0), r.stats.written.Load()}
	if n := len(r.recent); n == 0 || now.at.Sub(r.recent[n-1].at) > settleTime/8 {
		r.recent = append(r.recent, now)
	}
	for len(r.recent) > 1 && now.at.Sub(r.recent[1].at) >= settleTime {
		r.recent = r.recent[1:]
	}
	return r.recent[0]
}
