package local

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// unreadableGrace is how long a segment has to be unreadable or missing before its records are
// given up. Unlike a checksum mismatch, an I/O error can be temporary.
const unreadableGrace = 10 * time.Second

// damageEnv is what a DamageTracker needs from the store. A tracker that only reads the files of
// earlier runs needs nothing but dir.
type damageEnv struct {
	dir        dataDir
	plainFS    vfs.FS // unlike dir.fs, it never draws on the ballast
	ledger     *space.Ledger
	log        *slog.Logger
	limitedLog *throttle.Logger
	now        func() time.Time // the store time
	repairMode RepairMode

	// The log and the view. They are valid once recovery has opened them, and are only read.
	segs     *atomic.Pointer[segments]
	next     *atomic.Int64 // the end of the visible records
	readView func() *pebble.Snapshot

	flushSoon func() // schedules a flush of the view
	rollSoon  func() // schedules the start of a new segment
}

// DamageTracker knows what is damaged in a store's directory. It maps the holes that readers run
// into, keeps the report for the operator (damage_report.go) and copies of the damaged bytes
// (damage_aside.go), and records which losses were accepted (damage_accepted.go). It never writes
// to a segment or the view. Its exported methods may be called concurrently.
type DamageTracker struct {
	damageEnv

	// turn has a capacity of 1. Its holder may examine a segment, and use report and fresh. Only
	// the readers of damaged data wait for it. Open uses those fields without taking a turn.
	turn   chan struct{}
	report damageReport
	fresh  int // the number of findings since the last publish

	records    atomic.Int64 // see Stats.Damaged
	holesBelow atomic.Int64 // the end of the last known hole
	problem    atomic.Pointer[damageProblem]
	found      chan struct{} // see Found
}

// openDamageTracker returns a tracker that knows the findings of earlier runs.
func openDamageTracker(env damageEnv) (*DamageTracker, error) {
	d := &DamageTracker{damageEnv: env, turn: make(chan struct{}, 1), found: make(chan struct{}, 1)}
	if err := d.loadReport(); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *DamageTracker) acquire() (release func()) {
	d.turn <- struct{}{}
	return func() { <-d.turn }
}

// examine maps and reports the holes of a segment in which a scanner has failed. seen is the map
// that the scanner knew.
func (d *DamageTracker) examine(seg *segment, seen *segmentMap, cause error) error {
	defer d.acquire()()
	end, segs := d.next.Load(), *d.segs.Load()
	switch {
	case seg.base < segs[0].base:
		return fmt.Errorf("retention has deleted %s: %w", seg.path, fs.ErrNotExist)
	case seg.damage.Load() != seen:
		return nil
	case time.Since(seg.unreadableSince) < unreadableGrace:
		return errReadAgain(cause)
	}

	m, err := mapSegment(d.dir.fs, seg, segs.end(segs.find(seg.base), end))
	switch {
	case err != nil:
		return err
	case m.unreadable == nil:
		seg.unreadableSince = time.Time{}
	case seg.unreadableSince.IsZero():
		seg.unreadableSince = time.Now()
		return errReadAgain(m.unreadable)
	}

	// The report comes first. With the map, other readers skip the holes and store their progress,
	// so a crash in between would leave a loss that nobody finds again.
	if d.noteHoles(seg, m) {
		d.publish()
	}
	d.setMap(seg, m)
	if len(m.holes) == 0 {
		return nil
	}

	// Startup verifies the last segment and replays what the view has not flushed. It should not
	// refuse damage whose loss has already been reported.
	d.flushSoon()
	if seg == segs[len(segs)-1] {
		d.rollSoon()
	}
	return nil
}

// errReadAgain is the error of a read that may succeed later. It must not match corruption, because
// callers skip those records.
func errReadAgain(cause error) error {
	if errors.Is(cause, store.ErrCorrupt) {
		cause = errors.New(cause.Error())
	}
	return fmt.Errorf("the disk returned an error or inconsistent data: %w", cause)
}

// nextHole is segments.nextHole, without the cost of looking at each segment of an intact log.
func (d *DamageTracker) nextHole(segs segments, offset int64) *hole {
	if offset >= d.holesBelow.Load() {
		return nil
	}
	return segs.nextHole(offset)
}

// setMap makes readers use the map of a segment.
func (d *DamageTracker) setMap(seg *segment, m *segmentMap) {
	if n := len(m.holes); n > 0 {
		d.holesBelow.Store(max(d.holesBelow.Load(), m.holes[n-1].to.offset))
	}
	seg.damage.Store(m)
}
