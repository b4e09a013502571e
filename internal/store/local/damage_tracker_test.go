package local

import (
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// newDamagedLog returns an empty view and a log of three records, of which the second is damaged.
func newDamagedLog(t *testing.T) (damageEnv, *segment) {
	t.Helper()
	disk, log := vfs.NewMem(), slog.New(slog.DiscardHandler)
	db, err := pebble.Open("view", &pebble.Options{FS: disk})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, db.Close()) })
	env := damageEnv{
		dir: dataDir{fs: disk, root: "data", log: log}, plainFS: disk,
		ledger: space.Open(space.Options{
			FS: disk, Dir: "data", Sizes: space.Sizes{Reserve: -1}, Compacting: func() int64 { return 0 },
		}),
		log: log, limitedLog: throttle.New(log, time.Second, time.Now), now: time.Now,
		segs: new(atomic.Pointer[segments]), next: new(atomic.Int64), readView: db.NewSnapshot,
		flushSoon: func() {}, rollSoon: func() {},
	}

	seg := env.dir.newSegment(0, 0)
	content := seg.appendHeader(nil)
	for offset := range int64(3) {
		rec := make([]byte, recordHeader)
		if offset != 1 {
			h := header{offset: offset, kind: kindStart}
			h.put(rec, seg.salt)
		}
		content = append(content, rec...)
	}
	testutil.Must(t, createSynced(disk, env.dir.path(LogDir), segmentName(0), func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))

	seg.size.Store(int64(len(content)))
	env.segs.Store(&segments{seg})
	env.next.Store(3)
	return env, seg
}

func mustOpenTracker(t *testing.T, env damageEnv) *DamageTracker {
	t.Helper()
	d, err := openDamageTracker(env)
	testutil.Must(t, err)
	return d
}

func TestTrackerReportsAHoleOnce(t *testing.T) {
	env, seg := newDamagedLog(t)
	var flushes, rolls int
	env.flushSoon, env.rollSoon = func() { flushes++ }, func() { rolls++ }
	d := mustOpenTracker(t, env)

	for range 2 { // two readers have failed before the segment had a map
		testutil.Must(t, d.examine(seg, nil, store.ErrCorrupt))
	}
	if lost := d.records.Load(); lost != 1 || flushes != 1 || rolls != 1 {
		t.Errorf("%d lost records, %d flushes and %d new segments, want one of each", lost, flushes, rolls)
	}
	if size := env.dir.fileSize("data/damaged/00000000000000000000.log.at-100"); size != recordHeader {
		t.Errorf("%d bytes were set aside, want %d", size, recordHeader)
	}

	seg.damage.Store(nil) // a restart forgets the map
	d = mustOpenTracker(t, env)
	testutil.Must(t, d.examine(seg, nil, store.ErrCorrupt))
	if h := d.nextHole(segments{seg}, 0); h == nil || h.from.offset != 1 || h.to.offset != 2 {
		t.Errorf("the hole is %+v, want offset 1", h)
	}
	if len(d.report.Findings) != 1 || len(d.Problems()) != 1 {
		t.Errorf("after a restart: findings %v and problems %v, want one of each", d.report.Findings, d.Problems())
	}
}

func TestTrackerKeepsARepairAcrossRestarts(t *testing.T) {
	env, _ := newDamagedLog(t)
	d := mustOpenTracker(t, env)
	d.beginRepair().ChangesFrom = 1
	testutil.Must(t, d.saveReport())

	d = mustOpenTracker(t, env)
	if !d.isRepairUnfinished() || d.beginRepair().ChangesFrom != 1 {
		t.Fatalf("the repair does not continue: %+v", d.report)
	}
	testutil.Must(t, d.endRepair())

	d = mustOpenTracker(t, env)
	if d.isRepairUnfinished() || !d.report.RolledBack {
		t.Fatalf("only the rollback should remain: %+v", d.report)
	}
	testutil.Must(t, d.endRollback())

	if mustOpenTracker(t, env).report.RolledBack {
		t.Error("the rollback would be repeated")
	}
}
