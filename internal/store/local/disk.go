package local

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// disk watches the free space, so that publishes are refused before the disk is full.
//
// Before the free space comes to the reserve, old messages that nobody is owed are deleted (room.go). Below the reserve, messages and new subscriptions are refused with store.ErrFull. Every other change is taken, and what ends a retained
// message: it frees (Remove, Unsubscribe, Done2), lets subscribers drain what there is (Connect, Send2, Progress ...) or keeps
// books, and is small. Below a quarter of the reserve changes are refused as well, so that those cannot fill the disk
// either: a log that meets ENOSPC has failed and must be restarted.
type disk struct {
	fs      vfs.FS
	dir     string
	reserve int64
	level   atomic.Int32 // a fullness
	freeMu  sync.Mutex   // keeps a measurement from overwriting a later write
	free    atomic.Int64 // bytes at the last look, less what the log has written since
	written int64        // since the last look; the committer's
}

// fullness is how far the free space has shrunk.
type fullness = int32

const (
	enough   fullness = iota
	low               // below the reserve
	critical          // below a quarter of it
)

// lookEvery is how much the log may write before the free space is looked at again.
const lookEvery = 8 << 20

func (d *disk) init(o *Options) {
	d.fs, d.dir, d.reserve = o.FS, o.Dir, o.DiskReserve
}

// measureLevel measures the free space and returns the level.
func (d *disk) measureLevel() fullness {
	now := enough
	if d.reserve < 0 {
		return now
	}
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	u, err := d.fs.GetDiskUsage(d.dir)
	if err != nil {
		return d.level.Load() // a file system that cannot say is taken at its word when it is full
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

// wrote accounts for n bytes of the log; looked says that the free space was measured.
func (d *disk) wrote(n int64) (looked bool) {
	d.freeMu.Lock()
	if free := d.free.Load(); free > 0 {
		d.free.Store(max(free-n, 1)) // 0 means unknown
	}
	d.freeMu.Unlock()
	if d.written += n; d.written < min(lookEvery, max(d.reserve/8, 1)) {
		return false
	}
	d.written = 0
	d.measureLevel()
	return true
}

// reserveForIndex reports whether the topic index may write a file of n bytes. It never uses the
// reserve, because the log must not meet a full disk.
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

// lacks says that n bytes of messages, all that are under way, are too many: so many that the last of them might leave
// less than half of the reserve. The rest of it is for the view.
func (d *disk) lacks(n int64) bool {
	if d.refusesMessages() {
		return true
	}
	free := d.free.Load()
	return d.reserve > 0 && free > 0 && free-n < d.reserve/2
}

// missing is how much is to be freed, so that n bytes can be written and there is something left above the reserve: publishers should not have to wait.
func (d *disk) missing(n, segment int64) int64 {
	if d.reserve < 0 {
		return 0
	}
	return max(d.reserve+min(d.reserve/2, 2*segment), d.reserve/2+n) - d.free.Load()
}

// mayKeep is how many bytes of deleted segments may be kept in the view: so many that Pebble can write all of them again, as its compactions do, in what is left on a
// disk that is full for everybody else. A view that meets the end of the disk would end the store.
func (d *disk) mayKeep() int64 {
	if d.reserve < 0 {
		return math.MaxInt64
	}
	return d.reserve / 2
}

// takes says that m is taken although others are refused: it ends a retained message, which makes room.
func (d *disk) takes(m *store.Message) bool {
	return m.Retain && len(m.Payload) == 0 && d.level.Load() != critical
}

// refusesChange: full says that messages are refused too, and not kept waiting.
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
	return fmt.Errorf("%d bytes are free on the disk of %s and %d are kept in reserve; free space or lower the retention: %w",
		d.free.Load(), d.dir, d.reserve, store.ErrFull)
}
