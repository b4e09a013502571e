package local_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const firstSegment = "data/log/00000000000000000000.log"

// badDisk counts the bytes that are read, and can fail to read the second block of one file.
type badDisk struct {
	vfs.FS
	read atomic.Int64
	bad  atomic.Value // the path
}

type badFile struct {
	vfs.File
	disk *badDisk
	path string
}

func (d *badDisk) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(path, opts...)
	if err != nil {
		return nil, err
	}
	return badFile{f, d, path}, nil
}

func (f badFile) ReadAt(p []byte, at int64) (int, error) {
	if f.disk.bad.Load() == f.path && at < 8192 && at+int64(len(p)) > 4096 {
		return 0, syscall.EIO
	}
	f.disk.read.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

func emptyGateway() *gateway {
	return &gateway{opts: local.Options{Dir: "data", DiskReserve: -1, RecentBytes: -1}}
}

// repairWithout stores changes, and repairs a log that has lost one of them before the view had it.
func repairWithout(t *testing.T, lost int64, changes ...store.Change) *local.Store {
	t.Helper()
	g, disk := emptyGateway(), vfs.NewMem()
	s := g.mustOpen(t, disk, local.RepairNever)
	for i := range changes {
		testutil.Must(t, change(s, &changes[i]))
	}
	testutil.Must(t, errors.Join(s.Close(), disk.RemoveAll("data/view")))
	return g.mustOpen(t, copyWith(t, disk, 0, damages{firstSegment: zeroRecord(1 + lost)}), local.RepairIfNeeded)
}

// A lost change must not cause the loss of other messages.
func TestRepairOfLostChanges(t *testing.T) {
	at := func(offset int64) []store.Position { return []store.Position{{Offset: offset}} }
	history := []store.Change{
		{Kind: store.Connect, Client: "publisher", Expiry: 100},
		{Kind: store.Detach, Client: "publisher", Expiry: 100},
		2: {Kind: store.Connect, Client: "c", Expiry: 100},
		3: {Kind: store.Subscribe, Client: "c", Subscription: store.Subscription{Filter: "#", QoS: 1}},
		{Kind: store.Receive, Client: "c", Intent: store.Intent{PacketID: 7}},
		{Kind: store.Fulfilled, Client: "c", PacketID: 7},
		6: {Kind: store.Release, Client: "c", PacketID: 7},
		{Kind: store.Progress, Client: "c", Cursor: at(3), Follows: true},
		8: {Kind: store.Progress, Client: "c", Cursor: at(4)},
		{Kind: store.Checkpoint, Cursor: at(9)},
	}
	for lost, isRight := range map[int64]func(*store.Session) bool{
		2: func(c *store.Session) bool { return c == nil },
		3: func(c *store.Session) bool { return c == nil },
		6: func(c *store.Session) bool { return len(c.Received) == 0 },
		8: func(c *store.Session) bool { return c.Cursor[0].Offset <= 4 },
	} {
		s := repairWithout(t, lost, history...)
		if c, err := s.Load("c"); err != nil || !isRight(c) {
			t.Errorf("without change %d, the session is %+v, %v", lost, c, err)
		}
		if other, err := s.Load("publisher"); other == nil {
			t.Errorf("the loss of change %d removed another session: %v", lost, err)
		}
		text := s.Damage().Problems()[0].Text
		if !strings.Contains(text, `["c"]`) || !strings.Contains(text, "QoS 2") || s.Stats().Damaged != 1 {
			t.Errorf("without change %d, the counter is %d, and the problem is %s", lost, s.Stats().Damaged, text)
		}
	}
}

// The payload of a damaged record is a segment: of another log, of this one, or of a copy of this
// one that has grown since. None of its records may appear.
func TestRecordsInAPayload(t *testing.T) {
	g := emptyGateway()
	grow := func(disk vfs.FS, payloads ...[]byte) []byte {
		s := g.mustOpen(t, disk, local.RepairNever)
		for _, p := range payloads {
			_, err := publish(s, &store.Message{Topic: "t", QoS: 1, Payload: p})
			testutil.Must(t, err)
		}
		testutil.Must(t, s.Close())
		return bytes.TrimRight(contentOf(disk, firstSegment), "\x00")
	}
	origin, forged := vfs.NewMem(), slices.Repeat([][]byte{[]byte("forged")}, 9)
	own := grow(origin, []byte("a"))
	for name, payload := range map[string][]byte{
		"own": own, "other": grow(vfs.NewMem(), forged...), "copy": grow(copyWith(t, origin, 0, nil), forged...),
	} {
		disk := copyWith(t, origin, 0, nil)
		grow(disk, payload, []byte("b"), []byte("c"))
		damaged := copyWith(t, disk, 0, damages{firstSegment: func(b []byte) []byte { return zero(0, 64)(zeroRecord(3)(b)) }})
		for _, mode := range []local.RepairMode{local.RepairNow, local.RepairNever} {
			s := g.mustOpen(t, damaged, mode)
			if got, missed := readThrough(t, s, 0); len(got) != 3 || got[1]+got[4]+got[5] != "abc" || missed != 1 {
				t.Errorf("%s, mode %d: read %v, and missed %d", name, mode, got, missed)
			}
			testutil.Must(t, s.Close())
		}
	}
}

func overwrite(t *testing.T, disk vfs.FS, path string, at int64, n int) {
	t.Helper()
	f, err := disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	testutil.Must(t, err)
	_, err = f.WriteAt(make([]byte, n), at)
	testutil.Must(t, errors.Join(err, f.Sync(), f.Close()))
}

// slowReportDisk takes a second to put the damage report in place.
type slowReportDisk struct{ vfs.FS }

func (d slowReportDisk) Rename(from, to string) error {
	if d.PathBase(to) == "report.json" {
		time.Sleep(time.Second)
	}
	return d.FS.Rename(from, to)
}

func TestDamageWhileRunning(t *testing.T) {
	g := newGateway(t, 0, 110, false)
	g.opts.Clock = nil
	log := filesIn(g.disk, "data/log")
	testutil.Simulate(t, "in the last segment", func(t *testing.T) {
		disk := copyWith(t, g.disk, 0, nil)
		s := g.mustOpen(t, disk, local.RepairNever)
		overwrite(t, disk, log[len(log)-1], 100, 1000)
		h := harm{records: g.harmTo(disk).records, tornFrom: g.next}
		if lost := g.check(t, s, disk, h); lost == 0 || s.Stats().Damaged < int64(lost) || len(filesIn(disk, "data/damaged")) != 2 {
			t.Errorf("lost %d messages, counted %d, and set aside %q", lost, s.Stats().Damaged, filesIn(disk, "data/damaged"))
		}
		time.Sleep(time.Second)
		after := disk.Restart()
		s = g.mustOpen(t, after, local.RepairNever)
		g.check(t, s, after, h)
		testutil.Must(t, after.RemoveAll("data/damaged"))
		if s.Damage().Problems() != nil {
			t.Error("the problem outlasts its report")
		}
	})
	testutil.Simulate(t, "found by another reader", func(t *testing.T) {
		disk := copyWith(t, g.disk, 0, nil)
		s := g.mustOpen(t, slowReportDisk{disk}, local.RepairNever)
		overwrite(t, disk, log[0], 4096, 4096)
		h := harm{records: g.harmTo(disk).records, tornFrom: g.next}
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			for offset := range h.records {
				_, _ = s.Get(store.Position{Offset: offset})
			}
		})
		synctest.Wait()
		if g.check(t, s, disk, h) == 0 {
			t.Error("the damage hit no message")
		}
		if len(reportOn(disk.Restart()).Sessions) == 0 {
			t.Error("a reader skipped the damage before its report was durable")
		}
	})
	testutil.Simulate(t, "unreadable block", func(t *testing.T) {
		disk := &badDisk{FS: copyWith(t, g.disk, 0, nil)}
		s := g.mustOpen(t, disk, local.RepairNever)
		disk.bad.Store(log[0])
		if _, err := s.Get(store.Position{Offset: 12}); err == nil || errors.Is(err, store.ErrExpired) || s.Stats().Damaged > 0 {
			t.Errorf("the first I/O error was reported as %v", err)
		}
		time.Sleep(11 * time.Second)
		g.check(t, s, disk, g.harmTo(copyWith(t, g.disk, 0, damages{log[0]: zero(4096, 8192)})))
	})
	testutil.Simulate(t, "found by retention", func(t *testing.T) {
		g, disk, skipped := *g, copyWith(t, g.disk, 0, nil), new(atomic.Int64)
		g.opts.RetentionTime, g.opts.CheckInterval = time.Hour, time.Second
		g.opts.Clock = func() time.Time { return storetest.NewClock().Now().Add(time.Duration(skipped.Load())) }
		s := g.mustOpen(t, disk, local.RepairNever)
		time.Sleep(time.Second)
		overwrite(t, disk, log[0], 4096, 4096)
		testutil.Must(t, disk.Remove(log[1]))
		h := harm{records: g.harmTo(disk).records, tornFrom: g.next}
		skipped.Add(int64(2 * time.Hour))
		time.Sleep(5 * time.Minute)
		if s.Err() != nil || contentOf(disk, log[0]) != nil || s.Stats().Dropped < 2 {
			t.Fatalf("retention is stuck: %v", s.Err())
		}
		g.check(t, s, disk, h)
		skipped.Add(int64(8 * 24 * time.Hour))
		if s.Damage().Problems() != nil {
			t.Error("the problem does not end")
		}
	})
}

func TestRepairOfUnreadableBlocks(t *testing.T) {
	g := newGateway(t, 40, 110, false)
	for _, path := range filesIn(g.disk, "data") {
		if len(contentOf(g.disk, path)) < 8192 {
			continue
		}
		disk := &badDisk{FS: copyWith(t, g.disk, 0, nil)}
		disk.bad.Store(path)
		g.opts.Interrupted = func() error {
			if _, err := disk.Stat("data/view.old"); err == nil { // the new view reuses the name
				disk.bad.Store("data/view.old/" + disk.PathBase(path))
			}
			return nil
		}
		g.check(t, g.mustOpen(t, disk, local.RepairNow), disk, g.harmTo(copyWith(t, g.disk, 0, damages{path: zero(4096, 8192)})))
	}
}

// An unreadable table of kept messages fails the store, so that the next Open deals with it.
func TestUnreadableViewWhileRunning(t *testing.T) {
	g := newGateway(t, 40, 30, false)
	disk := &badDisk{FS: copyWith(t, g.disk, 0, nil)}
	g.opts.ViewBytes = 64 << 10 // too little to cache the tables
	s := g.mustOpen(t, disk, local.RepairNever)
	for _, path := range filesIn(disk, "data/view") {
		disk.bad.Store(path)
		for offset := range g.first {
			_, _ = s.Get(store.Position{Offset: offset})
		}
	}
	if !errors.Is(s.Err(), local.ErrViewDamaged) {
		t.Errorf("the store's error is %v", s.Err())
	}
}

func TestRepairOfAnIntactDirectory(t *testing.T) {
	for _, g := range []*gateway{{opts: emptyGateway().opts, disk: vfs.NewMem()}, newGateway(t, 40, 110, true)} {
		disk := copyWith(t, g.disk, 0, nil)
		if g.survive(t, disk, g.harmTo(disk), local.RepairNow) != 0 || filesIn(disk, "data/damaged") != nil {
			t.Errorf("the repair found damage: %s", contentOf(disk, "data/damaged/report.json"))
		}
	}
}

// A segment's header is synced first, so its loss is no torn write even if the view knows nothing.
// The offsets that the segment may have held are not used again.
func TestZeroedSegmentIsNotTorn(t *testing.T) {
	g := newGateway(t, 0, 30, true)
	disk := copyWith(t, g.disk, 0, damages{firstSegment: zero(0, 1<<20)})
	testutil.Must(t, disk.RemoveAll("data/view"))
	if _, err := g.open(disk, local.RepairNever); !errors.Is(err, local.ErrNeedsRepair) {
		t.Fatalf("Open returned %v", err)
	}
	if s := g.mustOpen(t, disk, local.RepairIfNeeded); s.Next(0) <= g.next || s.Damage().Problems() == nil {
		t.Errorf("the log continues at %d after %d, with the problems %v", s.Next(0), g.next, s.Damage().Problems())
	}
}

// A repair reads some keys twice, but its progress must count them once to reach 100%.
func TestRepairCountsEachKeyOnce(t *testing.T) {
	g := newGateway(t, 0, 10, false)
	g.opts.FS = g.disk
	total, copied, err := local.MeasureView(g.opts)
	if err != nil || total != copied || total == 0 {
		t.Errorf("the repair expects %d bytes and copies %d: %v", total, copied, err)
	}
}

// Pebble takes a manifest that ends after any of its entries for complete.
func TestManifestLosesItsLastEntries(t *testing.T) {
	g := newGateway(t, 40, 30, false)
	for range 3 { // the files that the first entry lists must not have been compacted since
		disk := copyWith(t, g.disk, 0, nil)
		testutil.Must(t, g.mustOpen(t, disk, local.RepairNever).Close())
		g.disk = disk.Mem()
		for _, path := range filesIn(disk, "data/view") {
			b := contentOf(disk, path)
			for end := 0; strings.Contains(path, "MANIFEST") && end < len(b); end += 7 + int(b[end+4]) + int(b[end+5])<<8 {
				damaged := copyWith(t, disk, 0, damages{path: cut(end)})
				g.survive(t, damaged, g.harmTo(damaged), local.RepairNever)
			}
		}
	}
}

func TestRepairOfAMissingDirectory(t *testing.T) {
	g := newGateway(t, 40, 110, false)
	for _, dir := range []string{"data/log", "data/view"} {
		disk := copyWith(t, g.disk, 0, nil)
		testutil.Must(t, disk.RemoveAll(dir))
		g.survive(t, disk, g.harmTo(disk), local.RepairNever)
	}
}

// A repaired directory can be backed up and repaired again, and its view can be rebuilt.
func TestAfterARepair(t *testing.T) {
	g := newGateway(t, 40, 110, false)
	log := filesIn(g.disk, "data/log")
	disk := copyWith(t, g.disk, 0, damages{log[1]: remove, log[2]: zero(4096, 8192)})
	h := g.harmTo(disk)
	g.opts.Interrupted = func() error { return context.Canceled }
	if _, err := g.open(disk, local.RepairNow); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted repair returned %v", err)
	}
	if _, err := local.SnapshotOfStopped(disk, "data"); !errors.Is(err, local.ErrNeedsRepair) {
		t.Errorf("a backup of the damaged directory returned %v", err)
	}
	g.opts.Interrupted = nil
	g.survive(t, disk, h, local.RepairNow)
	report := contentOf(disk, "data/damaged/report.json")
	s := g.mustOpen(t, disk, local.RepairNow)
	want, _ := readThrough(t, s, 0)
	testutil.Must(t, s.Close())
	if !bytes.Equal(report, contentOf(disk, "data/damaged/report.json")) {
		t.Error("the second repair changed the report")
	}
	snap, err := local.SnapshotOfStopped(disk, "data")
	testutil.Must(t, err)
	if got, _ := readThrough(t, openCopy(t, snap), 0); len(got) != len(want) {
		t.Errorf("the backup has %d of %d messages", len(got), len(want))
	}
	testutil.Must(t, disk.RemoveAll("data/view"))
	g.opts.RebuildView, h.view = true, true
	g.check(t, g.mustOpen(t, disk, local.RepairNever), disk, h)
}

func TestLimitOfBytesSetAside(t *testing.T) {
	g, disk := emptyGateway(), crashfs.New(1)
	g.opts.DiskReserve = 1 << 20
	s := g.mustOpen(t, disk, local.RepairNever)
	_, err := publish(s, &store.Message{Topic: "t", QoS: 1, Payload: make([]byte, 1<<20)})
	testutil.Must(t, errors.Join(err, s.Close()))
	disk = copyWith(t, disk, 0, damages{firstSegment: flip(5000)})
	g.mustOpen(t, disk, local.RepairNow)
	aside := contentOf(disk, "data/damaged/00000000000000000000.log.at-100")
	if len(aside) != 256<<10 || !bytes.HasPrefix(contentOf(disk, firstSegment)[100:], aside) {
		t.Errorf("%d bytes were set aside in %q", len(aside), filesIn(disk, "data/damaged"))
	}
}
