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

	// probeMargin is how far a probe exceeds the quota. The size of the directory only approximates
	// what the file system counts, so a probe that barely exceeded it would prove nothing.
	probeMargin = 2 << 20
	// probeInterval is the time between probes while messages still fit. Nobody is waiting then,
	// and each probe briefly takes all of the remaining space.
	probeInterval = 30 * time.Second
	// fullProbeInterval applies when publishes are refused or about to be, so that they resume soon
	// after the quota has been raised.
	fullProbeInterval = time.Second
	// probeRate limits the average rate of failing probes, in bytes per second. On a file system
	// that cannot preallocate, they write real data, which wears out flash memory.
	probeRate = 1 << 20
	// nearQuotaReserves is the available space, in reserves, up to which the quota is probed
	// periodically. That includes the headroom, at which the reclaimer begins to delete messages.
	nearQuotaReserves = 2
)

// Quota returns the size at which the directory was found to be full although the file system
// reported free space, or 0.
func (l *Ledger) Quota() int64 { return l.quota.Load() }

func (l *Ledger) used() int64 { return l.opts.Used() + l.ballast.size() }

// tryAllocating looks for a quota before n more bytes are admitted, if the ballast could not take
// the writes that would then be in flight.
func (l *Ledger) tryAllocating(u Usage, n int64) {
	b := &l.ballast
	inFlight := u.Promised + n
	if u.MaxUnflushed() == unlimited { // Pebble has flushed most of it, and the rest fits
		inFlight -= u.Unflushed
	}
	if !b.exists() || inFlight <= ballastShare(u.fullBallast()) || u.Lacks(n) {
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
	// Without the margin, a full disk with a few free blocks would be taken for a quota.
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

	// The ballast of a large disk would leave no room for messages within a very small quota, so it
	// may take at most half of the quota.
	ballastLimit := max(quota/2, sizes.fullBallast())
	for quota > 0 && l.ballast.size() > ballastLimit {
		l.ballast.shedLocked()
	}
}

// loadQuotaLocked also removes the probes and pieces that a crash has left incomplete.
func (l *Ledger) loadQuotaLocked() {
	b := &l.ballast
	names, _ := b.fs.List(b.dir) // a quota that is missed here is found again
	for _, name := range names {
		digits, isQuota := strings.CutPrefix(name, quotaPrefix)
		quota, err := strconv.ParseInt(digits, 10, 64)
		isValidQuota := isQuota && err == nil && quota > 0
		if isValidQuota && l.savedQuota == 0 {
			l.savedQuota = quota
			continue
		}

		piece, err := strconv.ParseInt(name, 10, 64)
		isCompletePiece := err == nil && piece < b.pieces.Load()
		if !isCompletePiece {
			b.removeLocked(b.fs.PathJoin(b.dir, name))
		}
	}
}

// saveQuotaLocked ignores errors, because ProbeQuota calls it again.
func (l *Ledger) saveQuotaLocked() {
	b := &l.ballast
	quota := l.Quota()
	if quota == l.savedQuota {
		return
	}

	// The new file is created first, so that a crash leaves at least one of the two.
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

	u := l.Usage()
	interval := probeInterval
	if isAwaited || u.Lacks(0) {
		interval = fullProbeInterval
	}

	// The probe takes the rest of the quota, the ballast that is missing without a quota, and a
	// margin.
	full := l.opts.fit(l.diskSize, 0).fullBallast()
	n := u.Free + max(full-u.Ballast, 0) - u.Ballast + probeMargin

	// Far from the quota, it does not matter, and the probe would have to be large.
	isFar := !isAwaited && u.Available() > nearQuotaReserves*u.Reserve+probeMargin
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
