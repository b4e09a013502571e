package local_test

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// shortLog is a closed store with a session, and a few segments of messages.
type shortLog struct {
	disk     vfs.FS
	segments []string
	log      testutil.LogBuffer
}

const shortLogMessages = 40

func newShortLog(t *testing.T) *shortLog {
	t.Helper()
	l := &shortLog{disk: crashfs.WithoutCrashes()}
	s, err := local.Open(l.options(l.disk))
	testutil.Must(t, err)
	subscribeOffline(t, s, "sleeper", "#")
	for i := range shortLogMessages {
		_, err := publish(s, message(i))
		testutil.Must(t, err)
	}
	testutil.Must(t, s.Close())
	l.segments = filesIn(l.disk, "data/log")
	return l
}

// options disable the topic index, so that only the test and recovery read the log.
func (l *shortLog) options(disk vfs.FS) local.Options {
	return local.Options{
		Dir: "data", FS: disk, SegmentSize: 4096, DiskReserve: -1, RecentBytes: -1, MaxIndexBytes: -1, Logger: l.log.Logger(),
	}
}

func mustOpen(t *testing.T, o local.Options) *local.Store {
	t.Helper()
	s, err := local.Open(o)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func expectShortLog(t *testing.T, s *local.Store) {
	t.Helper()
	checkSession(t, s, "sleeper")
	if got := count(t, s); got != shortLogMessages {
		t.Errorf("the log has %d of %d messages", got, shortLogMessages)
	}
}

// setHeaderField changes 4 bytes of a segment's header, and keeps its checksum valid.
func setHeaderField(at int, value uint32) func([]byte) []byte {
	return func(b []byte) []byte {
		binary.LittleEndian.PutUint32(b[at:], value)
		binary.LittleEndian.PutUint32(b[60:], crc32.Checksum(b[:60], crc32.MakeTable(crc32.Castagnoli)))
		return b
	}
}

func TestSegmentThatDoesNotBelongIsRefused(t *testing.T) {
	const version, base, prevEnd = 8, 16, 32 // positions in the header
	l, other := newShortLog(t), newShortLog(t)
	last := l.segments[len(l.segments)-1]
	for name, k := range map[string]struct {
		edit func([]byte) []byte
		want string
	}{
		"another format":            {setHeaderField(0, 0), "corrupt segment header"},
		"an older version":          {setHeaderField(version, 1), "unsupported format version 1"},
		"a newer version":           {setHeaderField(version, 200), "unsupported format version 200"},
		"another name":              {setHeaderField(base, 1), "rename it"},
		"overlaps its predecessor":  {setHeaderField(prevEnd, 1000), "is missing between"},
		"predecessor ends too soon": {setHeaderField(prevEnd, 0), "is missing between"},
		"another log":               {func([]byte) []byte { return contentOf(other.disk, last) }, "belong to different logs"},
	} {
		s, err := local.Open(l.options(copyWith(t, l.disk, 0, damages{last: k.edit})))
		if err == nil {
			_ = s.Close()
		}
		if err == nil || !strings.Contains(err.Error(), k.want) || !strings.Contains(err.Error(), last) {
			t.Errorf("%s: Open returned %v, want %q", name, err, k.want)
		}
	}
}

func TestOtherFilesInTheDirectory(t *testing.T) {
	l := newShortLog(t)
	foreign := []string{
		"1000.log", "00000000000000001000", "00000000000000001000.log.bak", "-0000000000000001000.log", "copy-000000000001000.log",
		"99999999999999999999.log",
	}
	for _, name := range foreign {
		writeFile(t, l.disk, "data/log/"+name, []byte("not a segment"))
	}
	// A crash has interrupted a backup, and the creation of a segment.
	leftovers := []string{"data/snapshot.tmp/000001.sst", "data/log/00000000000000001000.log"}
	for _, path := range leftovers {
		writeFile(t, l.disk, path, []byte("RMQTT"))
	}

	expectShortLog(t, mustOpen(t, l.options(l.disk)))
	for _, name := range foreign {
		if contentOf(l.disk, "data/log/"+name) == nil {
			t.Errorf("%s was deleted", name)
		}
	}
	for _, path := range leftovers {
		if contentOf(l.disk, path) != nil {
			t.Errorf("%s was kept", path)
		}
	}
}

func TestDirectoryHasOneStoreAtATime(t *testing.T) {
	o := local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1}
	first := mustOpen(t, o)
	if _, err := local.Open(o); !errors.Is(err, local.ErrInUse) {
		t.Fatalf("the second Open returned %v", err)
	}
	testutil.Must(t, first.Close())
	mustOpen(t, o)
}

// A failed read is no evidence of a torn write or of damage, so it must not cost a record.
func TestReadErrorAtEveryStepOfRecovery(t *testing.T) {
	l := newShortLog(t)
	for _, cause := range []error{syscall.EIO, syscall.ETIMEDOUT} {
		for n, reached := int32(1), true; reached; n++ {
			var reads atomic.Int32
			disk := hookedDisk{copyWith(t, l.disk, 0, nil), new(diskHooks)}
			disk.hooks.on(logRead, func() error {
				if reads.Add(1) == n {
					return cause
				}
				return nil
			})
			s, err := local.Open(l.options(disk))
			reached = reads.Load() >= n
			disk.hooks.on(logRead, nil)
			if err != nil {
				if !errors.Is(err, cause) {
					t.Errorf("%v in read %d: Open returned %v", cause, n, err)
				}
				s = mustOpen(t, l.options(disk))
			}
			expectShortLog(t, s)
			testutil.Must(t, s.Close())
		}
	}
}

// A broker must not start to accept clients on a store that has already failed.
func TestOpenReportsEveryFailedSync(t *testing.T) {
	l := newShortLog(t)
	for n, reached := int32(1), true; reached; n++ {
		var syncs atomic.Int32
		disk := hookedDisk{copyWith(t, l.disk, 0, nil), new(diskHooks)}
		disk.hooks.on(logSync, func() error {
			if syncs.Add(1) == n {
				return syscall.EIO
			}
			return nil
		})
		s, err := local.Open(l.options(disk))
		reached = syncs.Load() >= n
		if errors.Is(err, syscall.EIO) != reached {
			t.Errorf("with a fault in sync %d of %d, Open returned %v", n, syncs.Load(), err)
		}
		if err == nil {
			_ = s.Close() // may meet the fault
		}
	}
}

func TestTornWriteIsLoggedOnce(t *testing.T) {
	l := newShortLog(t)
	tear := func(b []byte) []byte { return append(b, "torn"...) }
	disk := copyWith(t, l.disk, 0, damages{l.segments[len(l.segments)-1]: tear})
	for _, want := range []int{1, 0} {
		s := mustOpen(t, l.options(disk))
		expectShortLog(t, s)
		testutil.Must(t, s.Close())
		if log := l.log.Take(); strings.Count(log, "discarding an incomplete") != want {
			t.Errorf("the log has %q, want %d warnings", log, want)
		}
	}
}

// With ASYNC_FLUSH, the view can outlive records that the log loses. Sessions may have read past
// their offsets, and would skip new messages that got those offsets again.
func TestOffsetsOfUnsyncedRecordsAreNotReused(t *testing.T) {
	withPipeline(t, local.Options{NoSync: true, MaxIndexBytes: -1}, func(p *pipeline) {
		p.submit("t", "synced")
		p.pass(time.Second)
		lost := (<-p.submit("t", "lost")).At
		subscribeOffline(p.T, p.Store, "sleeper", "t")
		end := p.Next(0)
		p.hooks.fail(logSync, syscall.EIO)
		if err := p.Close(); !errors.Is(err, syscall.EIO) {
			p.Fatalf("Close returned %v", err)
		}
		p.hooks.on(logSync, nil)
		p.disk = copyWith(p.T, p.disk.Mem().CrashClone(vfs.CrashCloneCfg{}), 0, nil) // a power loss

		want := []string{"synced"}
		for _, payload := range []string{"new", "newer"} {
			p.reopen()
			checkSession(p.T, p.Store, "sleeper")
			if at := (<-p.submit("t", payload)).At; at.Offset < end {
				p.Errorf("a new message got the offset %d, but the log had reached %d", at.Offset, end)
			}

			want = append(want, payload)
			all, later := readAll(p.T, p.Store, store.Position{}, "t"), readAll(p.T, p.Store, lost, "t")
			if !slices.Equal(all, want) || !slices.Equal(later, want[1:]) {
				p.Errorf("the log has %q, and %q from the lost message on; want %q", all, later, want)
			}
			if _, err := p.Get(lost); !errors.Is(err, store.ErrExpired) {
				p.Errorf("Get of the lost message returned %v", err)
			}
			testutil.Must(p.T, p.Close())
		}
		if n := p.log.Count("acknowledged records are missing"); n != 1 {
			p.Errorf("the loss was logged %d times", n)
		}
	})
}

// A replay begins a little before the end of the view, where a hole costs no state. That is no
// reason to refuse the startup, but the operator has to learn of it.
func TestReplayReportsAHoleThatTheViewDoesNotNeed(t *testing.T) {
	const lost = 10
	l := newShortLog(t)
	disk := copyWith(t, l.disk, 0, damages{l.segments[0]: zeroRecord(lost)})
	s := mustOpen(t, l.options(disk))
	if s.Damage().Problems() == nil || !reportOn(disk).covers(lost) {
		t.Errorf("the problems are %v, and the report is %+v", s.Damage().Problems(), reportOn(disk))
	}
	if got, missed := readThrough(t, s, 0); len(got) != shortLogMessages-1 || missed != 1 {
		t.Errorf("read %d messages and missed %d", len(got), missed)
	}
}

// RebuildView is also how an operator gives up the oldest segments. An intact view is kept.
func TestMissingStartOfTheLog(t *testing.T) {
	l := newShortLog(t)
	o := l.options(copyWith(t, l.disk, 0, damages{l.segments[0]: remove}))
	if _, err := local.Open(o); !errors.Is(err, local.ErrNeedsRepair) || !strings.Contains(err.Error(), l.segments[0]) {
		t.Fatalf("Open returned %v", err)
	}
	for _, o.RebuildView = range []bool{true, false} {
		s := mustOpen(t, o)
		checkSession(t, s, "sleeper")
		if got, missed := readThrough(t, s, 0); missed != s.Stats().First || len(got) == 0 {
			t.Errorf("read %d messages and missed %d offsets, but the log starts at %d", len(got), missed, s.Stats().First)
		}
		testutil.Must(t, s.Close())
	}
	if n := l.log.Count("giving up the messages in missing segments"); n != 1 {
		t.Errorf("the loss was logged %d times", n)
	}
}

// damageView damages every table of the view.
func damageView(t *testing.T, disk vfs.FS) {
	t.Helper()
	for _, path := range filesIn(disk, "data/view") {
		if strings.HasSuffix(path, ".sst") {
			writeFile(t, disk, path, []byte("damaged"))
		}
	}
}

// Without segments, a new view would make the store look empty instead of damaged.
func TestDamagedViewWithoutALog(t *testing.T) {
	l := newShortLog(t)
	damageView(t, l.disk)
	testutil.Must(t, l.disk.RemoveAll("data/log"))
	if _, err := local.Open(l.options(l.disk)); !errors.Is(err, local.ErrNeedsRepair) || !strings.Contains(err.Error(), "would lose all") {
		t.Errorf("Open returned %v", err)
	}
}

func TestOnlyTheNewestDamagedViewsAreKept(t *testing.T) {
	l := newShortLog(t)
	damageView(t, l.disk)
	for _, year := range []string{"1996", "1991", "1998", "1993", "1997", "1992", "1995", "1994"} {
		writeFile(t, l.disk, "data/view.damaged-"+year+"/000001.sst", []byte("damaged"))
	}

	// The disk is failing if a copy cannot be removed, so the store does not add another.
	disk := copyWith(t, l.disk, 0, nil)
	disk.Set(crashfs.Fault{At: 1, Err: syscall.EIO, Only: func(name string) bool { return strings.HasSuffix(name, "1991") }})
	if _, err := local.Open(l.options(disk)); !errors.Is(err, syscall.EIO) {
		t.Fatalf("Open returned %v", err)
	}

	expectShortLog(t, mustOpen(t, l.options(disk)))
	names, err := disk.List("data")
	testutil.Must(t, err)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "view.damaged-") })
	slices.Sort(names)
	if len(names) != 3 || names[0] != "view.damaged-1997" || names[1] != "view.damaged-1998" {
		t.Errorf("the copies are %q", names)
	}
}
