package space

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A write can find the disk full although the file system reports free space: at a quota, or when
// it has run out of inodes or metadata blocks. The ledger then takes the current size of the data
// directory as its quota, and treats that like the size of the disk. Only a write can show that the
// quota has been raised, so a probe tries to exceed it.
const (
	// The quota is stored in the name of an empty file. Otherwise, messages would run into it again
	// after each restart, and use up the ballast piece by piece.
	quotaPrefix = "quota-"
	probeName   = "probe"
	trialName   = "trial"

	probeMargin       = 2 << 20
	probeInterval     = 30 * time.Second
	fullProbeInterval = time.Second
	probeRate         = 1 << 20 // bytes per second, on average
)

// Quota returns the size at which the directory was found to be full although the file system
// reported free space, or 0.
func (l *Ledger) Quota() int64 { return l.quota.Load() }

func (l *Ledger) used() int64 { return l.opts.Used() + l.ballast.size() }

// tryAllocating looks for a quota before n more bytes are admitted, if the ballast could not take
// the writes that would then be in flight.
func (l *Ledger) tryAllocating(u Usage, n int64) {
	b, inFlight := &l.ballast, u.Promised+n
	if u.MaxUnflushed() == unlimited { // Pebble has flushed most of it, and the rest fits
		inFlight -= u.Unflushed
	}
	if !b.exists() || inFlight <= u.fullBallast()/2 || u.Lacks(n) {
		return
	}
	path := b.fs.PathJoin(b.dir, trialName)
	_, _ = l.try(inFlight, false, func() error { // the write itself reports any other error
		f, err := b.fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		return errors.Join(f.Preallocate(0, inFlight), f.Close(), b.fs.Remove(path))
	})
}

// noteFullLocked is called when a write of n bytes has found the disk full. The caller must hold
// the lock of the ballast, as for the following functions.
func (l *Ledger) noteFullLocked(n int64) {
	if l.reportedFree() > n+ballastPiece {
		l.setQuotaLocked(max(l.used(), 1))
	}
}

func (l *Ledger) setQuotaLocked(quota int64) {
	size := l.diskSize
	if quota > 0 {
		size = min(size, quota)
	}
	sizes := l.opts.fit(size, l.opts.RetentionBytes)
	l.sizes.Store(&sizes)
	l.quota.Store(quota)
	// The ballast of a large disk would leave no room for messages within a very small quota.
	for quota > 0 && l.ballast.size() > max(quota/2, sizes.fullBallast()) {
		l.ballast.shedLocked()
	}
}

// loadQuotaLocked also removes the probes and pieces that a crash has left incomplete.
func (l *Ledger) loadQuotaLocked() {
	b := &l.ballast
	names, _ := b.fs.List(b.dir) // a quota that is missed here is found again
	for _, name := range names {
		digits, isQuota := strings.CutPrefix(name, quotaPrefix)
		if quota, err := strconv.ParseInt(digits, 10, 64); isQuota && err == nil && quota > 0 && l.savedQuota == 0 {
			l.savedQuota = quota
		} else if piece, err := strconv.ParseInt(name, 10, 64); err != nil || piece >= b.pieces.Load() {
			b.removeLocked(b.fs.PathJoin(b.dir, name))
		}
	}
}

// saveQuotaLocked ignores errors, because ProbeQuota calls it again.
func (l *Ledger) saveQuotaLocked() {
	b, quota := &l.ballast, l.Quota()
	if quota == l.savedQuota {
		return
	}
	path := func(quota int64) string { return b.fs.PathJoin(b.dir, quotaPrefix+strconv.FormatInt(quota, 10)) }
	if quota > 0 {
		f, err := b.fs.Create(path(quota), vfs.WriteCategoryUnspecified)
		if err != nil {
			return
		}
		_ = f.Close()
	}
	_ = b.fs.Remove(path(l.savedQuota))
	_ = kv.SyncDir(b.fs, b.dir)
	l.savedQuota = quota
}

// ProbeQuota forgets the quota if a file fits that exceeds it, and reports whether it did.
// isAwaited means that publishes are about to be refused.
func (l *Ledger) ProbeQuota(isAwaited bool, stop <-chan struct{}) bool {
	if l.Quota() == 0 {
		return false
	}
	b := &l.ballast
	b.lock()
	defer b.unlock()
	if l.Quota() == 0 { // another probe has just succeeded
		return true
	}
	defer l.saveQuotaLocked()
	u, interval := l.Usage(), probeInterval
	if isAwaited || u.Lacks(0) {
		interval = fullProbeInterval
	}
	full := l.opts.fit(l.diskSize, 0).fullBallast()
	n := u.Free + max(full-u.Ballast, 0) - u.Ballast + probeMargin
	// Far from the quota, it does not matter, and the probe would have to be large.
	isFar := !isAwaited && u.Available() > 2*u.Reserve+probeMargin
	if time.Since(l.probed) < interval || isFar || l.reportedFree() < n+u.Reserve {
		return false
	}
	path := b.fs.PathJoin(b.dir, probeName)
	written, err := b.fillLocked(path, n, stop)
	b.removeLocked(path)
	// The ballast comes before messages. If inodes are short, the probe has merely reused the inode
	// of a removed piece.
	for err == nil && b.size()+ballastPiece <= full {
		err = l.growBallastLocked(stop)
	}
	if err != nil {
		l.probed = time.Now().Add(time.Duration(written/probeRate) * time.Second)
		return false
	}
	l.setQuotaLocked(0)
	l.probed = time.Time{}
	l.NoteFreed()
	return true
}
