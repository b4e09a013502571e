package space

import (
	"sync"
	"time"
)

// Many file systems return the space of a removed file later: ZFS with a transaction group after
// about 5 s, and any of them only when the last reader has closed the file. Until then the disk
// looks as full as before, and the reclaimer would go on deleting until nothing is left.
//
// The ledger therefore watches the capacity, which is the free space plus the size of the store's
// files. The store's writes and removals leave that sum unchanged, so whatever it lacks after a
// removal has yet to return. Another program's writes lower it too, so the estimate is limited to
// the size of the recent removals that had no immediate effect.
const (
	// maxDeferral is how long the space of a file is expected back. It is twice the commit interval
	// of btrfs. A snapshot of the file system can keep the space for good.
	maxDeferral = time.Minute
	// deferralStep is the time within which removals are recorded as one, which bounds their list.
	// It also limits how often a removal measures the capacity, which visits every file.
	deferralStep = time.Second
	// watchedReserves is the free space, in reserves and besides the room for a compaction, up to
	// which removals are watched. With more, the space is back before anyone needs it.
	watchedReserves = 8
)

// Returning is the space of deleted data that is not free yet.
type Returning struct {
	Bytes int64
	// Certain is the part of Bytes that is worth waiting for even while publishers wait, rather
	// than deleting more unneeded messages. Another program may have taken the rest.
	Certain int64
}

type removal struct {
	at    time.Time
	bytes int64
	peak  int64 // the highest capacity since then, or 0
}

// deferredSpace remembers the removals whose space has not been seen to return.
type deferredSpace struct {
	mu       sync.Mutex
	removals []removal // oldest first
	capacity int64     // once all of their space has returned
	measured time.Time // when capacity was set
}

// needsCapacity reports whether the capacity should be measured before a removal.
func (d *deferredSpace) needsCapacity() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.removals) == 0 && time.Since(d.measured) >= deferralStep
}

func (d *deferredSpace) setCapacity(capacity int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.removals) == 0 {
		d.capacity, d.measured = capacity, time.Now()
	}
}

func (d *deferredSpace) add(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := len(d.removals); n == 0 || time.Since(d.removals[n-1].at) >= deferralStep {
		d.removals = append(d.removals, removal{at: time.Now()})
	}
	d.removals[len(d.removals)-1].bytes += bytes
}

// recent returns the size of the removals that are still expected to free space.
func (d *deferredSpace) recent() Returning {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recentLocked()
}

func (d *deferredSpace) recentLocked() (sum Returning) {
	for len(d.removals) > 0 && time.Since(d.removals[0].at) >= maxDeferral {
		// Space that has been missing all this time must not be blamed on the later removals.
		if peak := d.removals[0].peak; peak > 0 {
			d.capacity = min(d.capacity, peak)
		}
		d.removals = d.removals[1:]
	}

	for _, r := range d.removals {
		sum.Bytes += r.bytes
		if time.Since(r.at) < deferralStep {
			sum.Certain += r.bytes
		}
	}
	return sum
}

// estimate returns how much of the removed space the current capacity lacks. removed is the result
// of recent from before that measurement.
func (d *deferredSpace) estimate(removed Returning, capacity int64, sizes Sizes) Returning {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.removals {
		d.removals[i].peak = max(d.removals[i].peak, capacity)
	}

	missing := min(d.capacity-capacity, removed.Bytes)
	if !sizes.IsNegligible(missing) {
		return Returning{Bytes: missing, Certain: min(missing, removed.Certain)}
	}
	if d.recentLocked().Bytes == removed.Bytes { // the measurement has seen all of them
		d.removals = nil
	}
	return Returning{}
}

// watchRemoval runs the removal of a file or a tree, and notes if its space stays in use.
func (l *Ledger) watchRemoval(path string, remove func() error) error {
	if l.reportedFree() > watchedReserves*l.Sizes().Reserve+maxCompaction {
		return remove()
	}
	if l.deferred.needsCapacity() {
		used := l.used() // first, so that a concurrent write cannot make the sum too large
		l.deferred.setCapacity(used + l.reportedFree())
	}

	size, before := l.opts.SizeOf(path), l.reportedFree()
	err := remove()
	// Half of the size is proof enough, because other writes continue.
	if err == nil && l.reportedFree()-before < size/2 {
		l.deferred.add(size)
	}
	return err
}

// Returning estimates the space that the file system has yet to return. It uses the disk only after
// a removal that had no immediate effect. Call it before Measure, or space that returns in between
// is missing from both results.
func (l *Ledger) Returning() Returning {
	removed := l.deferred.recent()
	if removed.Bytes == 0 {
		return Returning{}
	}
	free := l.reportedFree() // first, so that a concurrent write cannot make the sum too small
	return l.deferred.estimate(removed, free+l.used(), l.Sizes())
}
