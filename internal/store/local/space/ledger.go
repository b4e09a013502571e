package space

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A measurement of the free space is a system call, which is too slow for every write. In between,
// the ledger cannot see what other programs write, so it measures more often when there is less
// room for an error.
const (
	// measureEvery is the most that is written between two measurements of the free space.
	measureEvery = 8 << 20
	// expectsPerReserve and expectsPerBallast are how often Expect measures while writes of the
	// size of the reserve or the ballast are admitted. Those writes have to fit if the disk has
	// filled up in the meantime, and must leave most of the ballast for draining.
	expectsPerReserve = 16
	expectsPerBallast = 4
	// commitsPerMargin is how often Commit measures while the smaller of the reserve and the spare
	// space is written. The sizes of writes only approximate the space that they take.
	commitsPerMargin = 8
)

// Options configures a Ledger.
type Options struct {
	FS  vfs.FS
	Dir string
	Sizes
	RetentionBytes int64
	// BallastDir holds the ballast and the record of a quota. If it is empty, there are neither.
	BallastDir string
	// Used returns the size of the files in Dir, without BallastDir.
	Used func() int64
	// SizeOf returns the size of a file or a directory tree.
	SizeOf func(path string) int64
	// Compacting returns Usage.Compacting.
	Compacting func() int64
	// Reclaim asks the reclaimer for an attempt. It must not block.
	Reclaim func()
}

// Ledger is the one account of the space in a data directory. It is safe for concurrent use, and a
// reservation takes no lock while the disk has plenty of room.
type Ledger struct {
	opts       Options
	diskSize   int64 // that the store could use at startup, so without the files of other programs
	sizes      atomic.Pointer[Sizes]
	ballast    ballast
	deferred   deferredSpace
	quota      atomic.Int64 // see quota.go; 0 if none is known
	savedQuota int64        // guarded by the lock of the ballast
	probed     time.Time    // likewise; the interval between probes counts from then

	measureMu sync.Mutex // keeps a measurement from overwriting the effect of a later write
	free      atomic.Int64
	written   int64 // since the last measurement; guarded by measureMu
	// The bytes that have been passed to Expect since it last measured, and until then.
	expected, expectedEarlier atomic.Int64

	// Usage.Promised is the difference of these totals. They only grow, so a writer can tell
	// whether any space has been granted since it read the usage.
	granted, settled atomic.Int64
	unflushed, view  atomic.Int64

	mu      sync.Mutex
	state   State
	changed chan struct{} // closed to wake the waiting writers; nil if there are none
	closed  bool
}

// Open measures the disk, and finds the ballast of an earlier run. The caller must hold the lock of
// the directory.
func Open(o Options) *Ledger {
	l := &Ledger{opts: o, state: initialState(), diskSize: unlimited}
	if o.BallastDir != "" && o.Reserve >= 0 {
		l.ballast.open(o.FS, o.BallastDir)
		l.loadQuotaLocked()
	}

	// The size of the disk matters only if it is small enough to lower the defaults.
	if u, err := o.FS.GetDiskUsage(o.Dir); err == nil && u.TotalBytes > 0 && u.AvailBytes < largeDisk {
		l.diskSize = int64(u.AvailBytes) + l.used()
	}
	l.setQuotaLocked(l.savedQuota)

	l.free.Store(unlimited)
	// The node has yet to create its socket.
	if u := l.Measure(); u.Free-u.Ballast < lastBytes {
		l.ballast.shedLocked()
	}
	return l
}

// Close refuses the writes that would have to wait, because the reclaimer has stopped.
func (l *Ledger) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.wakeLocked()
}

// Sizes returns the current sizes. They change when a quota is discovered or lifted.
func (l *Ledger) Sizes() Sizes { return *l.sizes.Load() }

// Usage reads the ledger.
func (l *Ledger) Usage() Usage {
	settled := l.settled.Load() // first, because a commit lowers the free space before it settles
	return Usage{
		Sizes: l.Sizes(), Promised: l.granted.Load() - settled, Free: l.free.Load(), Ballast: l.ballast.size(),
		Unflushed: l.unflushed.Load(), View: l.view.Load(), Compacting: l.opts.Compacting(),
	}
}

// Measure asks the file system for the free space, and returns the new usage.
func (l *Ledger) Measure() Usage {
	l.measureMu.Lock()
	defer l.measureMu.Unlock()
	l.measureLocked()
	return l.Usage()
}

func (l *Ledger) measureLocked() {
	l.written = 0
	if l.opts.Reserve < 0 {
		return
	}
	free := l.reportedFree()
	if quota := l.quota.Load(); quota > 0 {
		free = min(free, max(quota-l.used(), 0))
	}
	l.free.Store(min(free+l.ballast.size(), unlimited))
}

func (l *Ledger) reportedFree() int64 {
	u, err := l.opts.FS.GetDiskUsage(l.opts.Dir)
	switch {
	// ramfs, a tmpfs with size=0 and many FUSE file systems have no size to report. If they have a
	// limit, it is discovered like a quota.
	case errors.Is(err, errors.ErrUnsupported), err == nil && u.TotalBytes == 0 && u.AvailBytes == 0:
		return vast
	case err != nil:
		return unlimited
	}
	return int64(min(u.AvailBytes, vast))
}

// Expect precedes a reservation of n bytes, and may use the disk. Another program can fill
// the disk at any time, so the writes that are admitted on an old measurement have to fit into the
// ballast.
func (l *Ledger) Expect(n int64) {
	limit := min(measureEvery, l.Sizes().Reserve/expectsPerReserve)
	if l.ballast.exists() {
		limit = min(limit, max(l.ballast.size(), ballastPiece)/expectsPerBallast)
	}

	if l.expected.Add(n) >= limit && l.free.Load() != unlimited {
		l.expectedEarlier.Add(l.expected.Swap(0))
		l.tryAllocating(l.Measure(), n)
		if l.lacksBallast() {
			l.ballast.wakeMaintainer()
		}
	}
}

// Reservation is a number of bytes that have been set aside. Reservations can be added up, and each
// must be committed or canceled.
type Reservation int64

// Reserve sets space aside for a write, and never blocks. Request.View stays reserved until it is
// passed to Flushed. After the verdict Wait, the caller calls Request.Await and asks again.
func (l *Ledger) Reserve(r *Request) (Reservation, Verdict) {
	// With plenty of room, the policy is not needed, and neither is its lock.
	granted := l.granted.Load()
	spare := l.settled.Load() - granted + l.free.Load()
	if r.isRoomy(spare, l.Sizes().Reserve) && l.grant(r, granted) {
		return Reservation(r.Bytes), Go
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		granted = l.granted.Load()
		verdict, next := Admit(l.Usage(), l.state, *r)
		if verdict == Go && !l.grant(r, granted) {
			continue
		}

		if verdict == Wait || next.Demand != l.state.Demand {
			l.opts.Reclaim()
		}
		l.state = next

		switch {
		case verdict == Go:
			return Reservation(r.Bytes), Go
		case verdict == Refuse, l.closed:
			return 0, Refuse
		case l.changed == nil:
			l.changed = make(chan struct{})
		}
		r.retry = l.changed
		r.waitedFor = cmp.Or(r.waitedFor, next.round)
		return 0, Wait
	}
}

// grant books r, unless another writer has been faster.
func (l *Ledger) grant(r *Request, granted int64) bool {
	ok := l.granted.CompareAndSwap(granted, granted+r.Bytes+r.View)
	if ok && r.View > 0 {
		l.unflushed.Add(r.View)
	}
	return ok
}

// Await blocks until a request that has to wait should be repeated.
func (r *Request) Await() { <-r.retry }

// Commit accounts for space that has been written, and reports whether it measured the disk again.
func (l *Ledger) Commit(r Reservation) (measured bool) {
	l.measureMu.Lock()
	defer l.measureMu.Unlock()
	defer l.Cancel(r)

	u := l.Usage()
	if !u.IsMeasured() {
		return false
	}

	// The write may have taken no new space, or have been measured already. That must not be the
	// reason why messages stop.
	mayCross := u.Lacks(0) && u.Available()+u.Promised-u.Unflushed >= u.Reserve
	l.written += int64(r)
	isDue := l.written >= min(measureEvery, u.Reserve/commitsPerMargin, u.Spare()/commitsPerMargin)
	if !mayCross && !isDue {
		l.free.Add(-int64(r))
		return false
	}

	l.measureLocked()
	return true
}

// Cancel returns space that has not been used.
func (l *Ledger) Cancel(r Reservation) { l.settled.Add(int64(r)) }

// Write runs a write of n bytes under a reservation, or returns kv.ErrNoRoom. If the class may use
// the ballast, a write that finds the disk full is repeated.
func (l *Ledger) Write(class Class, n int64, write func() error) (err error) {
	l.Expect(n)
	r := Request{Class: class, Bytes: n}
	reserved, verdict := l.Reserve(&r)
	for ; verdict == Wait; reserved, verdict = l.Reserve(&r) {
		r.Await()
	}
	if verdict == Refuse {
		return kv.ErrNoRoom
	}

	if class.mayUseBallast() {
		err = l.insist(n, write)
	} else {
		_, err = l.try(n, false, write)
	}
	if err != nil {
		l.Cancel(reserved)
		return err
	}

	l.Commit(reserved)
	return nil
}

// Flushed returns n bytes of Request.View. The caller has measured the disk since the flush.
func (l *Ledger) Flushed(n int64) {
	l.unflushed.Add(-n)
	l.settled.Add(n)
}

// SetViewSize sets Usage.View.
func (l *Ledger) SetViewSize(n int64) { l.view.Store(n) }

// IsFull reports whether messages are being refused.
func (l *Ledger) IsFull() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Phase == Refusing && l.Usage().Lacks(0)
}

// BeginAttempt begins an attempt to free space. Attempts must not overlap.
func (l *Ledger) BeginAttempt() (a Attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state, a = l.state.begin()
	return a
}

// NoteFreed lets writers use the space that has just been freed, before the attempt ends.
func (l *Ledger) NoteFreed() {
	u := l.Measure()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !u.Lacks(0) {
		l.state.Phase = Accepting
	}
	l.wakeLocked()
}

// EndAttempt passes the result of an attempt to the waiting writers.
func (l *Ledger) EndAttempt(a Attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var wake bool
	l.state, wake = l.state.end(l.Usage(), a)
	if wake {
		l.wakeLocked()
	}
}

func (l *Ledger) wakeLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
