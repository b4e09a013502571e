package local_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// expectRefusedStartup checks that the store does not open without a repair, and says why.
func expectRefusedStartup(t *testing.T, o local.Options, reason string) {
	t.Helper()
	s, err := local.Open(o)
	if err == nil {
		_ = s.Close()
	}
	if !errors.Is(err, local.ErrNeedsRepair) || !strings.Contains(err.Error(), reason) {
		t.Errorf("Open returned %v, want %q", err, reason)
	}
}

// Without the view, only the next batch shows that a damaged record was synced. Otherwise it would
// pass for a torn write, and the acknowledged records after it would be discarded too.
func TestNextBatchShowsThatARecordWasSynced(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		beforeMessage, beforeRestart := (<-p.submit("t", "a")).At, (<-p.submit("t", "b")).At
		testutil.Must(p.T, p.Close())
		p.reopen()
		testutil.Must(p.T, p.Close())
		testutil.Must(p.T, p.disk.RemoveAll("data/view"))

		for _, at := range []store.Position{beforeMessage, beforeRestart} {
			o := p.opts
			o.FS = copyWith(p.T, p.disk, 0, damages{firstSegment: zeroRecord(at.Offset)})
			expectRefusedStartup(p.T, o, "a later one shows that it had been synced")
		}
	})
}

// No segment names its successor, so after a crash only the view knows that there was one.
func TestMissingLastSegmentIsNoticedAfterACrash(t *testing.T) {
	withPipeline(t, local.Options{SegmentSize: 4096}, func(p *pipeline) {
		for range 3 {
			p.submit("t", strings.Repeat("a", 3000))
		}
		segments, o := filesIn(p.disk, "data/log"), p.opts
		o.FS = copyWith(p.T, p.disk.Mem().CrashClone(vfs.CrashCloneCfg{}), 0, damages{segments[len(segments)-1]: remove})
		expectRefusedStartup(p.T, o, "a later segment is missing")
	})
}

// A replay takes several transactions, and is no repair, however long it takes.
func TestReplayOfSeveralRuns(t *testing.T) {
	const building = "the view is empty; building it from the log"
	l := newShortLog(t)
	o := l.options(l.disk)
	s := mustOpen(t, o)
	subscribeOffline(t, s, "second", "#")
	testutil.Must(t, s.Close())
	if l.log.Count(building) > 0 {
		t.Errorf("an ordinary startup has logged %q", &l.log)
	}

	testutil.Must(t, l.disk.RemoveAll("data/view"))
	var steps []string
	o.Step = func(name string) { steps = append(steps, name) }
	o.Interrupted = func() error { return context.Canceled } // applies only to a repair
	s = mustOpen(t, o)
	expectShortLog(t, s)
	if n := s.CountSessions(); n != 2 || l.log.Count(building) != 1 {
		t.Errorf("the store counts %d of 2 sessions, and has logged %q", n, &l.log)
	}
	want := []string{"check the log and its view", "replay the log", "open the topic index and check the disk space"}
	if !slices.Equal(steps, want) {
		t.Errorf("the startup has reported the steps %q, want %q", steps, want)
	}
}

// A replay that went on after a failed transaction would leave its records out of the view for
// good.
func TestReadErrorOfTheViewDuringARepair(t *testing.T) { synctest.Test(t, failEachReadOfARepair) }

func failEachReadOfARepair(t *testing.T) {
	disk := crashfs.WithoutCrashes()
	o := local.Options{Dir: "data", FS: disk, DiskReserve: -1, MaxIndexBytes: -1, ViewBytes: 64 << 10}
	run := func(payload string) store.Position {
		s := mustOpen(t, o)
		at, err := publish(s, &store.Message{Topic: "t", QoS: 1})
		testutil.Must(t, err)
		_, err = publish(s, &store.Message{Topic: "state/" + payload[:1], QoS: 1, Retain: true, Payload: []byte(payload)})
		testutil.Must(t, errors.Join(err, s.Close()))
		return at
	}

	// The view is from the first run, and has too little memory to cache its retained message.
	damaged := run("a" + strings.Repeat(" ", 100<<10))
	behind := copyWith(t, disk, 0, nil)
	want := []string{"a", "b", "c"}
	for _, payload := range want {
		run(payload)
	}
	writeFile(t, behind, firstSegment, zeroRecord(damaged.Offset)(contentOf(disk, firstSegment)))

	for n, reached := int32(1), true; reached; n++ {
		var reads atomic.Int32
		hooked := hookedDisk{copyWith(t, behind, 0, nil), new(diskHooks)}
		o.FS, o.Repair = hooked, local.RepairNow
		o.Step = func(name string) {
			synctest.Wait() // otherwise Pebble's own reads after it has opened could take the fault
			hooked.hooks.on(tableRead, func() error {
				if name == "replay the log" && reads.Add(1) == n {
					return errHandle
				}
				return nil
			})
		}
		s, err := local.Open(o)
		reached = reads.Load() >= n
		if err != nil {
			if !errors.Is(err, errHandle) {
				t.Fatalf("read %d: Open returned %v", n, err)
			}
			continue
		}

		recs, _, err := s.FindRetained("state/+", "", nil, 1<<20)
		if err != nil || !slices.EqualFunc(recs, want, func(r store.Record, payload string) bool { return string(r.Payload) == payload }) {
			t.Errorf("read %d: the retained messages are %.20v, %v", n, recs, err)
		}
		testutil.Must(t, s.Close())
	}
}

// The end of a file is not the end of the log. A reader has to learn what it has missed.
func TestSegmentIsTruncatedWhileTheStoreRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newShortLog(t)
		s := mustOpen(t, l.options(l.disk))
		writeFile(t, l.disk, l.segments[0], contentOf(l.disk, l.segments[0])[:2000])
		got, missed := readThrough(t, s, 0)
		if missed == 0 || len(got)+int(missed) != shortLogMessages || s.Damage().Problems() == nil {
			t.Errorf("read %d and missed %d of %d messages; problems: %v", len(got), missed, shortLogMessages, s.Damage().Problems())
		}
	})
}

func TestRepairReportsItsProgress(t *testing.T) {
	var log testutil.LogBuffer
	o := local.Options{Dir: "data", FS: crashfs.WithoutCrashes(), SegmentSize: 1 << 20, DiskReserve: -1, MaxIndexBytes: -1}
	s := mustOpen(t, o)
	testutil.Must(t, errors.Join(appendOne(s, 1<<20), appendOne(s, 1<<20), s.Close()))

	o.Repair, o.Logger = local.RepairNow, log.Logger()
	mustOpen(t, o)
	if !log.HasLine("verify the log", "percent=5") {
		t.Errorf("the repair did not report half of the log: %s", &log)
	}
}
