package local_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// expectRefusals checks that each kind of write gets one error, and that none reaches the sink.
func (p *pipeline) expectRefusals(want error) {
	p.Helper()
	done, writes := newAnswers(), 0
	for _, client := range []string{"gate", "sensor"} {
		for _, name := range []string{"t", "state"} {
			for qos := range byte(2) {
				m := messageFrom(client, name, qos, "refused")
				appendAll(p.Store, done, m, m)
				writes += 2
			}
		}
	}
	p.Change(&store.Change{Kind: store.Connect, Client: "c"}, done, 0)

	got := done.take()
	if len(got) != writes+1 {
		p.Errorf("%d writes got %d answers", writes+1, len(got))
	}
	for i, a := range got {
		if !errors.Is(a.Err, want) {
			p.Errorf("write %d returned %v, want %v", i, a.Err, want)
		}
	}
	p.expect("")
}

func TestClosedStoreRefusesEveryWrite(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		testutil.Must(p.T, p.Close())
		p.expectRefusals(store.ErrClosed)
	})
}

func TestFailedWrite(t *testing.T) {
	for name, k := range map[string]struct {
		stage  stage
		cause  error
		advice string
	}{
		"write":        {logWrite, syscall.EIO, "check the disk"},
		"sync":         {logSync, syscall.EIO, "check the disk"},
		"full disk":    {logSync, syscall.ENOSPC, "free space on the disk"},
		"missing file": {logWrite, fs.ErrNotExist, "put the directory back"},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, local.Options{}, func(p *pipeline) {
				// Only the first operation fails, and another batch is waiting by then.
				done, m := newAnswers(), messageFrom("gate", "t", 1, "a")
				p.hooks.on(k.stage, func() error {
					p.hooks.on(k.stage, nil)
					p.Append(&m, done, 2)
					return k.cause
				})
				go func() {
					p.BeginBatch()
					defer p.EndBatch(nil)
					appendAll(p.Store, done, m, m)
				}()
				testutil.Receive(p.T, p.Failed())

				got := done.take()
				for i, a := range got {
					if a.token != uint64(i) || !errors.Is(a.Err, store.ErrFailed) || !errors.Is(a.Err, k.cause) {
						p.Errorf("answer %d is %+v", i, a)
					}
				}
				if len(got) != 3 || !strings.Contains(p.Err().Error(), k.advice) {
					p.Errorf("3 messages got %d answers, and the error is %q", len(got), p.Err())
				}
				p.expectRefusals(store.ErrFailed)
			})
		})
	}
}

// With ASYNC_FLUSH, the log has unsynced records when it fails. Neither the periodic sync nor Close
// may touch it then, because a disk that has failed can take minutes to answer.
func TestFailedLogIsNotSyncedAgain(t *testing.T) {
	withPipeline(t, local.Options{NoSync: true}, func(p *pipeline) {
		testutil.Must(p.T, p.submit("t", "a").Wait())
		p.hooks.fail(logWrite, syscall.EIO)
		if err := p.submit("t", "b").Wait(); !errors.Is(err, store.ErrFailed) {
			p.Fatalf("the append returned %v", err)
		}

		var syncs atomic.Int32
		p.hooks.on(logSync, func() error { syncs.Add(1); return nil })
		p.pass(2 * time.Second)
		testutil.Must(p.T, p.Close())
		if n := syncs.Load(); n > 0 {
			p.Errorf("the failed log was synced %d times", n)
		}
	})
}

// No publisher waits for these syncs, so only the store's failure can tell the operator.
func TestErrorInTheBackgroundFailsTheStore(t *testing.T) {
	for name, o := range map[string]local.Options{"periodic sync": {NoSync: true}, "new segment": {RetentionTime: 4 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, o, func(p *pipeline) {
				testutil.Must(p.T, p.submit("t", "a").Wait())
				p.expect("a")
				p.hooks.fail(logSync, syscall.EIO)
				p.pass(3 * time.Second)
				p.expectRefusals(syscall.EIO)
			})
		})
	}
}

// The log may already hold the next batch when the view fails. Subscribers must not get that batch
// without the one before it.
func TestNothingOvertakesABatchThatTheViewHasFailed(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		p.put("gate", "state", 1, "old"+strings.Repeat(" ", 200<<10))
		p.expect("old")
		testutil.Must(p.T, p.Close())
		p.opts.ViewBytes = 64 << 10 // too little to cache the old message
		p.reopen()

		finishDelivery := p.stallFinisher()
		first, second := p.submit("state", "c"), p.submit("t", "d")
		p.hooks.fail(tableRead, syscall.EIO)
		finishDelivery()
		p.expect("a b")
		for _, w := range []store.Waiter{first, second} {
			if err := w.Wait(); !errors.Is(err, store.ErrFailed) {
				p.Errorf("an append returned %v", err)
			}
		}

		_ = p.Close() // the store has failed
		p.hooks.on(tableRead, nil)
		p.reopen()
		if got := count(p.T, p.Store); got != 5 {
			p.Errorf("the log has %d of 5 messages", got)
		}
	})
}

// Recovery has to write too, so a batch that has filled the disk gives its space back.
func TestBatchThatFillsTheDiskIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, hooks := t.TempDir(), new(diskHooks)
		s, err := local.Open(local.Options{Dir: dir, FS: hookedDisk{vfs.Default, hooks}, DiskReserve: -1})
		testutil.Must(t, err)
		defer s.Close()
		testutil.Must(t, appendOne(s, 100))
		hooks.fail(logWrite, syscall.ENOSPC)
		if err := appendOne(s, 1<<20); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("the append returned %v", err)
		}

		info, err := os.Stat(filepath.Join(dir, local.LogDir, filepath.Base(firstSegment)))
		testutil.Must(t, err)
		if want := s.Stats().LogBytes; info.Size() != want {
			t.Errorf("the segment has %d bytes, want %d", info.Size(), want)
		}
	})
}

// Writes to a deleted file succeed, so the store has to watch whichever segment it is writing.
func TestLastSegmentDisappears(t *testing.T) {
	for name, size := range map[string]int{"from an earlier run": 1, "from this run": 5000} {
		testutil.Simulate(t, name, func(t *testing.T) {
			o := local.Options{Dir: t.TempDir(), SegmentSize: 4096, DiskReserve: -1, MaxIndexBytes: -1}
			testutil.Must(t, mustOpen(t, o).Close())
			s := mustOpen(t, o)
			testutil.Must(t, appendOne(s, size))

			segments := filesIn(vfs.Default, filepath.Join(o.Dir, local.LogDir))
			testutil.Must(t, os.Remove(segments[len(segments)-1]))
			testutil.Receive(t, s.Failed())
			if !strings.Contains(s.Err().Error(), "was deleted, moved or replaced") {
				t.Errorf("the error is %v", s.Err())
			}
		})
	}
}

func TestIsWorthOpening(t *testing.T) {
	for _, k := range []struct {
		failed, now error // of the last attempt, and of the disk
		op          crashfs.Op
		want        bool
	}{
		{failed: syscall.EIO, want: true},
		{failed: syscall.ENOSPC, want: true},
		{failed: syscall.EIO, now: syscall.EROFS, op: crashfs.OpMeta},
		{failed: syscall.EIO, now: syscall.EIO, op: crashfs.OpWrite},
		{failed: syscall.EIO, now: syscall.EIO, op: crashfs.OpSync},
		{failed: syscall.ENOSPC, now: syscall.ENOSPC, op: crashfs.OpWrite},
		// Open may draw on the ballast, and creates a missing directory.
		{failed: syscall.EIO, now: syscall.ENOSPC, op: crashfs.OpWrite, want: true},
		{failed: syscall.EIO, now: fs.ErrNotExist, op: crashfs.OpMeta, want: true},
	} {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("data", 0o700))
		if k.now != nil {
			disk.Set(crashfs.Fault{At: 1, Ops: k.op, Err: k.now})
		}
		if got := local.IsWorthOpening(disk, "data", k.failed); got != k.want || filesIn(disk, "data") != nil {
			t.Errorf("%+v: got %v, and the files %q are left", k, got, filesIn(disk, "data"))
		}
	}
}
