package local

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// disk tracks the free disk space, so that publishes are refused before the disk is full.
//
// As the free space approaches the reserve (Options.DiskReserve), the store deletes old messages
// that are not pending for any session (room.go).
//
// Below the reserve, messages and new subscriptions are refused with store.ErrFull. Deletions of
// retained messages and all other session changes are still accepted, because they are small and
// either free space (Remove, Unsubscribe, Done2), let subscribers drain their backlog (Connect,
// Send2, Progress), or are bookkeeping.
//
// Below a quarter of the reserve, even those writes are refused, so that they cannot fill the disk.
// A write that fails with ENOSPC would fail the store and require a restart.
type disk struct {
	fs      vfs.FS
	dir     string
	reserve int64
	level   atomic.Int32 // holds a spaceLevel
	freeMu  sync.Mutex   // keeps a measurement from overwriting the effect of a later write
	free    atomic.Int64 // free bytes at the last measurement, minus the bytes written since
	written int64        // bytes since the last measurement; only the committer uses it
}

// spaceLevel classifies the free disk space relative to the reserve.
type spaceLevel = int32

const (
	enough   spaceLevel = iota
	low                 // less than the reserve is free
	critical            // less than a quarter of the reserve is free
)

// measureEvery is the maximum number of bytes that the log writes between two measurements of the
// free space.
const measureEvery = 8 << 20

func (d *disk) init(o *Options) {
	d.fs, d.dir, d.reserve = o.FS, o.Dir, o.DiskReserve
}

// measureLevel measures the free space and returns the level.
func (d *disk) measureLevel() spaceLevel {
	now := enough
	if d.reserve < 0 {
		return now
	}
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	u, err := d.fs.GetDiskUsage(d.dir)
	if err != nil {
		// If the file system cannot report its usage, keep the last level and rely on write errors.
		return d.level.Load()
	}
	free := int64(min(u.AvailBytes, 1<<62))
	d.free.Store(free)
	switch {
	case free < d.reserve/4:
		now = critical
	case free < d.reserve:
		now = low
	}
	d.level.Store(now)
	return now
}

// recordWrite accounts for n bytes written to the log, and reports whether it measured the free
// space again.
func (d *disk) recordWrite(n int64) (measured bool) {
	d.freeMu.Lock()
	if free := d.free.Load(); free > 0 {
		d.free.Store(max(free-n, 1)) // 0 means unknown
	}
	d.freeMu.Unlock()
	if d.written += n; d.written < min(measureEvery, max(d.reserve/8, 1)) {
		return false
	}
	d.written = 0
	d.measureLevel()
	return true
}

// reserveForIndex reports whether the topic index may write a file of n bytes, and if so, deducts
// that size from the free space. The index never uses the disk reserve, because the log must not
// run out of space.
func (d *disk) reserveForIndex(n int64) bool {
	d.measureLevel()
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	free := d.free.Load()
	if d.reserve < 0 || free == 0 && !d.refusesMessages() { // the free space is unknown
		return true
	}
	if free-n <= d.reserve {
		return false
	}
	d.free.Store(free - n)
	return true
}

func (d *disk) refusesMessages() bool { return d.level.Load() != enough }

// lacks reports whether there is too little space for n bytes of in-flight messages. That is the
// case if the free space is already below the reserve, or if the write would leave less than half
// of the reserve. The view needs that half.
func (d *disk) lacks(n int64) bool {
	if d.refusesMessages() {
		return true
	}
	free := d.free.Load()
	return d.reserve > 0 && free > 0 && free-n < d.reserve/2
}

// bytesToFree returns how many bytes must be freed so that n bytes can be written. It aims for some
// headroom above the reserve, so that publishers do not have to wait.
func (d *disk) bytesToFree(n, segment int64) int64 {
	if d.reserve < 0 {
		return 0
	}
	return max(d.reserve+min(d.reserve/2, 2*segment), d.reserve/2+n) - d.free.Load()
}

// maxKeptBytes returns how many bytes of messages from deleted segments the view may hold. A Pebble
// compaction may rewrite all of them, and that has to fit in the remaining space when the disk is
// otherwise full. The store would fail if the view ran out of space.
func (d *disk) maxKeptBytes() int64 {
	if d.reserve < 0 {
		return math.MaxInt64
	}
	return d.reserve / 2
}

// isExempt reports whether m is accepted even though other messages are refused. That applies to
// the deletion of a retained message, because it frees space.
func (d *disk) isExempt(m *store.Message) bool {
	return m.Retain && len(m.Payload) == 0 && d.level.Load() != critical
}

// refusesChange reports whether a change of this kind must be refused for lack of space. The full
// callback returns true if messages are being refused, and false if publishers are only waiting for
// space to be freed.
func (d *disk) refusesChange(kind store.ChangeKind, full func() bool) bool {
	switch d.level.Load() {
	case enough:
		return false
	case low:
		return (kind == store.Subscribe || kind == store.Receive) && full()
	default:
		return true
	}
}

func (d *disk) fullError() error {
	return &health.Error{Err: store.ErrFull, Problem: health.Problem{
		Name: "StoreFull", Link: "/storage", Hint: "free space or lower the retention",
		Text: fmt.Sprintf("the disk is full: %d bytes are free on the disk of %s and %d are kept in reserve",
			d.free.Load(), d.dir, d.reserve),
	}}
}
