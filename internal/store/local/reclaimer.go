package local

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// reclaimableLog is the log as the reclaimer sees it.
type reclaimableLog interface {
	Next(store.Queue) int64
	CountDelayed() (messages, bytes int64)
	now() int64
	allSegments() segments
	droppable() segments
	segmentList(all segments, i int, end int64) *recordList
	sealLastSegment() bool
	advanceLogStart(old *segment, k *keptState) error
}

// reclaimer deletes old data: by age, by the size of the log, and when the disk is nearly full. In
// the last case, it carries out the steps that space.Next chooses. One goroutine runs it.
type reclaimer struct {
	log        reclaimableLog
	ledger     *space.Ledger
	view       *sessionView
	kept       *keptMessages
	surveyor   *surveyor
	snapshots  *snapshots
	returning  *returningSpace
	opts       *Options
	stats      *counters
	limitedLog *throttle.Logger
	again      func()      // schedules another run
	poll       *time.Timer // calls again; nil until it is needed
	stop       <-chan struct{}

	// the earliest times to repeat the scans of each kind
	nextExpiry, nextReclaim, nextShrink, nextPrune, nextRoutinePrune, nextForecast, nextOwnUse time.Time

	recent    []logGrowth // see settled
	pausedAt  int64       // the spare space when compactions were found to be paused, or 0
	compacted struct {
		next          time.Time
		applied, live int64 // sessionView.appliedBytes and liveInView at that time
	}

	// For the reports of a shortage; see blame.go.
	ownUse         atomic.Pointer[ownUse] // nil before the first census
	usualRoom      atomic.Int64           // the result of room while space was not short
	nextRoomSample time.Time
	isInMemory     bool

	refusal    atomic.Pointer[fullError] // a cache, which each attempt clears
	nearlyFull atomic.Bool               // see forecast
	isStuck    atomic.Bool               // held files are the reason for nearlyFull
	loggedFull bool
}

func newReclaimer(s *Store) *reclaimer {
	r := &reclaimer{
		log: s, ledger: s.ledger, view: s.view, kept: &s.kept, surveyor: &s.surveyor, snapshots: &s.snapshots,
		opts: &s.opts, stats: &s.stats, limitedLog: s.limitedLog, again: s.trimSoon, stop: s.stop,
		returning: &returningSpace{ledger: s.ledger, segments: &s.obsolete, view: s.view, opts: &s.opts},
	}
	_, r.isInMemory = s.plainFS.(*memoryFS)
	r.guessRoom()
	r.compacted.live = max(r.liveInView(), int64(r.view.db.Metrics().DiskSpaceUsage())-r.kept.Load().bytes)
	r.settled()
	return r
}

// run applies each limit once. It never deletes the last segment.
func (r *reclaimer) run() error {
	r.settled()
	if err := r.tolerate(r.expireSegments()); err != nil {
		return err
	}
	if err := r.tolerate(r.shrink()); err != nil {
		return err
	}
	if !time.Now().Before(r.nextRoutinePrune) {
		if _, err := r.pruneKept(space.InAdvance); r.tolerate(err) != nil {
			return err
		}
	}
	again, err := r.makeRoom()
	if again {
		r.again()
	}
	if again || err != nil {
		return err
	}
	err = r.tolerate(r.forecast())
	r.sampleRoom()
	return err
}

// makeRoom makes one attempt to free disk space if any is needed, and reports whether another
// attempt may free more.
func (r *reclaimer) makeRoom() (again bool, err error) {
	a := r.ledger.BeginAttempt()
	a.Returning, err = r.returning.measure()
	if err == nil {
		a.Shortage, err = r.measureShortage(a.Demand.Bytes)
	}
	if err != nil {
		return false, err
	}
	a.HasWaited = r.returning.hasWaited(&a)
	r.resumeCompactions()
	began := time.Now()
	a.BackingOff = began.Before(r.nextReclaim)
	a, err = r.takeSteps(a)
	if r.tolerate(err) != nil {
		return false, err
	}
	if a.Step == space.Exhausted || a.Step == space.AwaitProgress {
		r.nextReclaim = time.Now().Add(max(time.Second, 10*time.Since(began)))
	}
	if a.Step == space.AwaitProgress && a.Returning.Certain > 0 {
		r.pollSoon()
	}
	if a.Step == space.Exhausted && r.ledger.Usage().Lacks(a.Demand.Bytes) {
		r.refreshOwnUse(a.MayBeginRefusing())
	}
	r.refusal.Store(nil)
	r.ledger.EndAttempt(a)
	r.logDiskLevel()
	return a.Step == space.Freed, nil
}

func (r *reclaimer) pollSoon() {
	if r.poll != nil {
		r.poll.Stop()
	}
	r.poll = time.AfterFunc(returnPoll, r.again)
}

// takeSteps runs an attempt to its end.
func (r *reclaimer) takeSteps(a space.Attempt) (_ space.Attempt, err error) {
	var found *survey
	for u := r.ledger.Usage(); err == nil; u = r.ledger.Measure() {
		a = space.Next(u, a)
		switch a.Step {
		case space.DeleteUnneeded:
			a.HasFreed, found, err = r.deleteUnneeded(a.Shortage, a.Effort)
			if found != nil {
				a.Unconfirmed = found.unconfirmed
			}
		case space.ProbeQuota:
			a.HasFreed = a.MayBeginRefusing() && r.ledger.ProbeQuota(true, r.stop)
		case space.CompactView:
			a.HasFreed, err = r.compactView()
			if err == nil && !a.HasFreed && a.MayBeginRefusing() {
				err = r.settleView()
			}
			if err == nil { // the steps so far may have removed files
				a.Returning, err = r.returning.measure()
			}
		case space.DropRemoved:
			a.HasFreed, err = r.dropRemoved(found, a.Effort)
		case space.DropOverdue:
			a.HasFreed, err = r.dropOverdue(a.Shortage)
		default:
			return a, nil
		}
	}
	a.Step = space.Exhausted
	return a, err
}

// shortage returns how many bytes should be freed so that n bytes can be written. Any goroutine may
// call it.
func (r *reclaimer) shortage(n int64) int64 {
	var largest int64
	for _, seg := range r.log.allSegments() {
		largest = max(largest, seg.size.Load())
	}
	// The writer may preallocate space before the reclaimer gets to use it.
	return r.ledger.Usage().Shortage(n, largest+maxZeros)
}

// measureShortage is like shortage, but first takes the space that costs no message. The space that
// a snapshot holds counts as free, so a backup never costs any stored messages. In exchange, the
// snapshot is canceled as soon as publishers have to wait for that space.
func (r *reclaimer) measureShortage(n int64) (int64, error) {
	if err := r.view.measure(); err != nil || r.shortage(n) <= 0 {
		return 0, err
	}
	kv.AwaitRemovals(r.view.db)
	// The view often takes less space than was promised to it.
	if r.view.unflushedBytes() > r.ledger.Measure().MinGain() {
		if err := r.view.flush(); err != nil {
			return 0, err
		}
	}
	need, snap := r.shortage(n), r.snapshots.current.Load()
	if snap == nil || need <= 0 {
		return need, nil
	}
	held := snap.heldBytes()
	if held == 0 || !r.ledger.Usage().Lacks(n) {
		return need - held, nil
	}
	snap.end(ErrSnapshotSpace)
	r.ledger.Measure()
	return r.shortage(n), nil
}

// settleView lets a flush or a short compaction finish. Both count twice for a moment, which must
// not make the store refuse messages or delete pending ones.
func (r *reclaimer) settleView() error {
	if err := r.view.flush(); err != nil {
		return err
	}
	r.view.opts.Compactions.AwaitIdle(time.Second)
	kv.AwaitRemovals(r.view.db)
	return r.view.measure()
}

func (r *reclaimer) noteFreed() {
	r.nextReclaim = time.Time{}
	r.ledger.NoteFreed()
}

// after returns when work that began at the given time may be repeated, so that it takes only one
// part in n of the time.
func after(began time.Time, n time.Duration) time.Time { return time.Now().Add(n * time.Since(began)) }

// errPendingScan means that the pending messages could not be determined. Nothing is deleted in
// that case, and the store keeps running.
var errPendingScan = errors.New("failed to determine which messages are pending")

// tolerate returns nil for the errors that only keep space from being freed, which are
// errPendingScan and kv.ErrNoRoom. It returns any other error unchanged, and that error then fails
// the store.
func (r *reclaimer) tolerate(err error) error {
	switch {
	case errors.Is(err, errPendingScan):
		r.limitedLog.Error("failed to free space; keeping old messages", "err", err)
	case !errors.Is(err, kv.ErrNoRoom):
		return err
	}
	return nil
}

// size returns the disk space used by messages: the segments, plus the messages kept from deleted
// segments.
func (r *reclaimer) size() int64 {
	total := r.kept.Load().bytes
	for _, seg := range r.log.allSegments() {
		total += seg.size.Load()
	}
	return total
}

// liveInView returns the size of the messages that the view holds, other than kept ones.
func (r *reclaimer) liveInView() int64 {
	_, delayed := r.log.CountDelayed()
	return delayed + r.view.retainedBytes.Load()
}

// compactView compacts the view if much of it may be obsolete, and reports whether that freed any
// space. The size of deleted sessions is not known, so any change is reason enough now and then.
func (r *reclaimer) compactView() (freed bool, err error) {
	const minGain = 32 << 10
	last, began := &r.compacted, time.Now()
	size, applied, live := r.ledger.Usage().View, r.view.appliedBytes.Load(), r.liveInView()
	obsolete := applied - last.applied + last.live - live
	if size < minGain || (obsolete < max(minGain, size/16) && (applied == last.applied || began.Before(last.next))) {
		return false, nil
	}
	r.view.opts.Compactions.Resume()
	err = r.view.opts.Compactions.Compact(r.view.db, []byte{0}, []byte{keyKept - 1, 0xFF})
	if err != nil && !errors.Is(err, kv.ErrNoRoom) {
		return false, err
	}
	last.applied, last.live, last.next = applied, live, after(began, 1000).Add(time.Minute)
	err = r.view.measure()
	return r.ledger.Usage().View <= size-minGain, err
}

// resumeCompactions lets Pebble try again once there is considerably more space than when a
// compaction ran out of it.
func (r *reclaimer) resumeCompactions() {
	switch u, compactions := r.ledger.Usage(), r.view.opts.Compactions; {
	case !compactions.Paused():
		r.pausedAt = 0
	case u.MayCompactAgain(r.pausedAt):
		r.pausedAt = 0
		compactions.Resume()
	case r.pausedAt == 0:
		r.pausedAt = max(u.Spare(), 1)
	}
}
