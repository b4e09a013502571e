package local_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

// failLater blocks the operations of a stage, and makes them fail when fail is called.
func (p *pipeline) failLater(s stage) (fail func()) {
	failed := make(chan struct{})
	p.hooks.on(s, func() error {
		<-failed
		return syscall.EIO
	})
	fail = sync.OnceFunc(func() { close(failed) })
	p.blocked = append(p.blocked, fail)
	return fail
}

// A successor of an empty segment would have the same name, and the next startup would refuse the
// log.
func TestEmptySegmentTakesABatchOfAnySize(t *testing.T) {
	withPipeline(t, local.Options{RetentionTime: 20 * time.Second, SegmentSize: 4096}, func(p *pipeline) {
		p.submit("t", "a")
		p.pass(7 * time.Second) // the first segment is closed because of its age
		p.submit("t", strings.Repeat("b", 5000))
		p.crash()
		if got := count(p.T, p.Store); got != 2 {
			p.Errorf("%d of 2 messages are left", got)
		}
	})
}

// The publisher of a message that is in the log would otherwise send it a second time.
func TestSyncedBatchIsAcknowledgedAfterALaterOneHasFailed(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		finishDelivery := p.stallFinisher()
		synced := p.submit("t", "c")
		p.hooks.fail(logWrite, syscall.EIO)
		failed := p.submit("t", "d")
		testutil.Receive(p.T, p.Failed())

		finishDelivery()
		p.expect("a b c")
		testutil.Must(p.T, synced.Wait())
		if err := failed.Wait(); !errors.Is(err, store.ErrFailed) {
			p.Errorf("the append returned %v", err)
		}
	})
}

// A broken disk can take minutes to answer the write that keeps the batch full.
func TestFailureReleasesAWaitingPublisher(t *testing.T) {
	withPipeline(t, local.Options{NoSync: true, BatchBytes: 1}, func(p *pipeline) {
		failSync := p.failLater(logSync)
		p.pass(time.Second)
		p.block(logWrite)
		p.submit("t", "being written")
		p.submit("t", "fills the batch")
		w := store.NewWaiter()
		go p.Append(&store.Message{Topic: "t", QoS: 1}, w, 0)
		synctest.Wait()

		failSync()
		if err := testutil.Receive(p.T, w).Err; !errors.Is(err, store.ErrFailed) {
			p.Errorf("the append returned %v", err)
		}
	})
}

// The segment becomes old during the write that fails.
func TestFailedLogGetsNoNewSegment(t *testing.T) {
	withPipeline(t, local.Options{RetentionTime: 4 * time.Second}, func(p *pipeline) {
		failWrite := p.failLater(logWrite)
		p.submit("t", "a")
		p.pass(3 * time.Second)
		failWrite()
		synctest.Wait()
		if files := filesIn(p.disk, "data/log"); p.Err() == nil || len(files) != 1 {
			p.Errorf("the log has the files %q after the error %v", files, p.Err())
		}
	})
}

func TestOnlyAcknowledgedBatchesAreMeasured(t *testing.T) {
	withPipeline(t, local.Options{RetentionTime: 20 * time.Second}, func(p *pipeline) {
		before := p.Stats()
		p.pass(7 * time.Second) // a segment begins without a record
		p.hooks.fail(logWrite, syscall.EIO)
		p.submit("t", "a")
		if st := p.Stats(); st.Segments != 2 || !slices.Equal(st.Appends.Counts, before.Appends.Counts) {
			p.Errorf("with %d segments, the latencies have gone from %v to %v", st.Segments, before.Appends, st.Appends)
		}
	})
}

// The path of a store in memory may also be that of a real directory, which is not the store's.
func TestFullStoreInMemoryTouchesNoRealFile(t *testing.T) {
	dir, hooks := t.TempDir(), new(diskHooks)
	path := filepath.Join(dir, local.LogDir, filepath.Base(firstSegment))
	content := strings.Repeat("x", 1000)
	testutil.Must(t, errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)))

	s := mustOpen(t, local.Options{Dir: filepath.ToSlash(dir), FS: hookedDisk{vfs.NewMem(), hooks}, DiskReserve: -1})
	hooks.fail(logWrite, syscall.ENOSPC)
	if err := appendOne(s, 100); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the append returned %v", err)
	}
	if got := contentOf(vfs.Default, path); string(got) != content {
		t.Errorf("the real file has %d of its %d bytes", len(got), len(content))
	}
}

// With ASYNC_FLUSH, publishers wait only for the sync that ends a segment. An early sync after
// every 4 MiB keeps that one short.
func TestBurstIsSyncedEarly(t *testing.T) {
	o := local.Options{NoSync: true, SegmentSize: 64 << 20, DiskReserve: -1, MaxIndexBytes: -1}
	onDisk(t, crashfs.WithoutCrashes(), 1<<30, o, func(d *device) {
		before := d.syncs()
		for _, size := range []int{3 << 20, 1 << 20, 1, 1} {
			testutil.Must(d.T, appendOne(d.Store, size))
			synctest.Wait()
		}
		if got := d.syncs() - before; got != 1 {
			d.Errorf("%d syncs, want 1", got)
		}
	})
}

// Any further operation would wear out flash memory.
func TestMessageCostsOneWriteAndOneSync(t *testing.T) {
	withPipeline(t, local.Options{DiskReserve: -1}, func(p *pipeline) {
		const messages = 5
		p.submit("t", "first")
		before := p.disk.Count()
		for range messages {
			p.submit("t", "a")
		}
		if got := p.disk.Count() - before; got != 2*messages {
			p.Errorf("%d messages took %d operations", messages, got)
		}
	})
}

func TestReturningSessionFindsTheIndexBuilt(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		const messages = 1000
		p.BeginBatch()
		for range messages {
			p.put("gate", "t", 1, "a")
		}
		synctest.Wait()
		p.EndBatch(nil)
		synctest.Wait()
		if got := readAll(p.T, p.Store, store.Position{}, "t"); len(got) != messages || p.Stats().IndexBackfilled > messages/2 {
			p.Errorf("read %d messages, and waited for %d to be indexed", len(got), p.Stats().IndexBackfilled)
		}
	})
}

// See store.Events.Records. The runs are longer than what the sink gets in one call.
func TestHeldMessagesArriveInSeparateCalls(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		p.Start(store.Events{Records: func(batch []store.Record) {
			if slices.ContainsFunc(batch, func(r store.Record) bool { return r.QoS != batch[0].QoS }) {
				p.Error("a call has messages both from the log and from outside of it")
			}
			p.record(batch)
		}})
		finishSync := p.block(logSync)
		p.submit("t", "a")
		for i, qos := range []byte{1, 0, 1} {
			for range 300 {
				p.put("gate", "t", qos, "bcd"[i:i+1])
			}
		}

		finishSync()
		p.expect("a" + strings.Repeat(" b", 300) + strings.Repeat(" c", 300) + strings.Repeat(" d", 300))
	})
}

func TestQoS0IsHeldBeforeStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &deliveries{device: &device{T: t, Store: mustOpen(t, local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1})}}
		synctest.Wait()
		d.BeginBatch()
		d.put("gate", "t", 1, "a")
		d.put("gate", "t", 0, "b")
		d.Start(store.Events{Records: d.record})
		d.EndBatch(nil)
		d.expect("a b")
	})
}

// Without its checkpoints, a session would get all messages since its last Progress change again.
func TestCheckpointThatCannotBeDeferredIsWritten(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		t.Run(delay.String(), func(t *testing.T) {
			withPipeline(t, local.Options{CheckpointDelay: delay}, func(p *pipeline) {
				testutil.Must(p.T, change(p.Store, &store.Change{Kind: store.Connect, Client: "c", Expiry: 100}))
				synctest.Wait()
				p.BeginBatch()
				p.Change(&store.Change{Kind: store.Progress, Client: "c", Follows: true}, nil, 0)
				p.Change(&store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Offset: 2}}}, nil, 0)
				p.EndBatch(nil)
				synctest.Wait()
				if s, err := p.Load("c"); err != nil || !slices.Equal(s.Cursor, []store.Position{{Offset: 2}}) {
					p.Errorf("the session is %+v, %v", s, err)
				}
			})
		})
	}
}

// A will leaves its session only if the session ends or is resumed. A copy would be published too.
func TestWillOfALostConnectionIsDueOnce(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		will := &store.Will{ID: 1, Topic: "gone", QoS: 1}
		testutil.Must(p.T, change(p.Store, &store.Change{Kind: store.Connect, Client: "c", Expiry: 100, Will: will}))
		testutil.Must(p.T, change(p.Store, &store.Change{Kind: store.Detach, Client: "c", Expiry: 100, WillAt: store.Immediately}))
		if due, _, err := p.PendingWills(p.Now(), "", 10); err != nil || len(due) != 1 {
			p.Errorf("the due wills are %+v, %v", due, err)
		}
	})
}

// Only the change that stores a delayed message describes its publisher. An error for the other
// changes would fail the store, and every later replay.
func TestDelayedMessageIsRemoved(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		delayed := &store.Delayed{Message: store.Message{Topic: "t", QoS: 1}, Publisher: "c", Due: p.Now().UnixMilli() + 1000}
		_, err := store.Await(func(done store.Completion) { p.Delay(delayed, done, 0) })
		testutil.Must(p.T, err)
		stored, _ := p.CountDelayed()

		testutil.Must(p.T, change(p.Store, &store.Change{Kind: store.Remove, Client: delayed.NewKey(0)}))
		if left, _ := p.CountDelayed(); stored != 1 || left != 0 {
			p.Errorf("%d delayed messages were stored, and %d are left", stored, left)
		}
	})
}
