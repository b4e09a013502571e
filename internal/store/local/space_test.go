package local_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noise is a payload that Pebble cannot compress.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

// device is a store with the default options on a small disk, under a fake clock.
type device struct {
	*testing.T
	*local.Store
	disk  *crashfs.FS
	opts  local.Options
	hooks *diskHooks // may be nil

	mu      sync.Mutex
	dropped map[string]int64 // by recipient and cause
}

func onDevice(t *testing.T, size int64, opts local.Options, test func(d *device)) {
	onDisk(t, crashfs.New(1), size, opts, test)
}

func onDisk(t *testing.T, disk *crashfs.FS, size int64, opts local.Options, test func(d *device)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &device{T: t, disk: disk, opts: opts, dropped: map[string]int64{}}
		d.disk.Limit(size)
		d.open()
		defer func() { testutil.Must(t, errors.Join(d.Err(), d.Close())) }()
		test(d)
	})
}

func (d *device) open() {
	d.Helper()
	d.opts.Dir, d.opts.FS, d.opts.RecentBytes = "data", d.disk, -1
	if d.hooks != nil {
		d.opts.FS = hookedDisk{d.disk, d.hooks}
	}
	var err error
	d.Store, err = local.Open(d.opts)
	testutil.Must(d.T, err)
	d.Start(store.Events{
		QueueLimits: func() func(*store.Session) int {
			return func(s *store.Session) int { return map[bool]int{true: 10}[strings.HasPrefix(s.Client, "limited")] }
		},
		NarrowGroup: func(string) (func(*store.Record) bool, error) {
			return func(rec *store.Record) bool { return rec.Topic == "readable" }, nil
		},
		Dropped: func(recipient string, n int64, cause store.DropCause) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.dropped[recipient+" "+[]string{"space", "limit", "expired"}[cause]] += n
		},
	})
}

func (d *device) crash() {
	d.disk.Crash()
	_ = d.Close() // writes fail after the crash
	d.disk = d.disk.Restart()
	d.open()
}

// fillByOthers takes all free space, as another program would.
func (d *device) fillByOthers() {
	synctest.Wait()
	usage, err := d.disk.GetDiskUsage("")
	testutil.Must(d.T, err)
	d.disk.Limit(int64(usage.UsedBytes))
}

func (d *device) pass(t time.Duration) {
	<-time.After(t)
	synctest.Wait()
}

// send publishes n messages of 100 KiB, all of which must be accepted.
func (d *device) send(name string, n int) {
	d.Helper()
	for i := range n {
		if _, err := publish(d.Store, &store.Message{Topic: name, QoS: 1, Payload: noise()}); err != nil {
			d.Fatalf("message %d to %s: %v", i, name, err)
		}
	}
}

// untilFull repeats a write until it is refused, and returns the number of successes.
func (d *device) untilFull(write func(i int) error) int {
	d.Helper()
	for i := 0; ; i++ {
		if err := write(i); errors.Is(err, store.ErrFull) {
			return i
		} else if err != nil {
			d.Fatal(err)
		}
	}
}

func (d *device) expectFullBecause(cause string) {
	d.Helper()
	if e, ok := errors.AsType[*health.Error](d.Accepting()); !ok || !strings.Contains(e.Problem.Text, cause) {
		d.Errorf("the problem is %v, want %q", e, cause)
	}
}

func (d *device) acknowledge(client string, upTo int64) {
	d.Helper()
	c := store.Change{Kind: store.Detach, Client: client, Expiry: 1 << 20, Cursor: []store.Position{{Offset: upTo}}}
	testutil.Must(d.T, change(d.Store, &c))
}

func TestDefaultsFollowTheDisk(t *testing.T) {
	for size, want := range map[int64]int64{8 << 20: 2 << 20, 64 << 20: 8 << 20, 200 << 20: 25 << 20, 1 << 40: 256 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			onDevice(t, size, local.Options{}, func(d *device) {
				d.send("a", 20)
				d.crash() // the store's own files count as part of the disk
				if got := d.Stats().DiskReserve; got != want {
					d.Errorf("the reserve is %d, want %d", got, want)
				}
			})
		})
	}
}

func TestDeletedExpiredMessagesAreCountedPerRecipient(t *testing.T) {
	onDevice(t, 8<<20, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "unrelated", "u")
		for _, s := range [][2]string{{"first", "t"}, {"second", "t/#"}, {"worker", "$share/g/readable"}} {
			subscribeOffline(d.T, d.Store, s[0], s[1])
			for _, name := range []string{"t", "readable"} {
				_, err := publish(d.Store, &store.Message{Topic: name, QoS: 1, Payload: noise(), Expires: time.Now().UnixMilli() + 1000})
				testutil.Must(d.T, err)
			}
		}
		d.pass(2 * time.Second)
		d.send("other", 100)
		d.pass(2 * time.Second)
		if want := map[string]int64{"first expired": 3, "second expired": 2, "$share/g/readable expired": 1}; !maps.Equal(d.dropped, want) {
			d.Errorf("dropped %v, want %v", d.dropped, want)
		}
	})
}

func TestGroupKeepsOnlyWhatAMemberMayRead(t *testing.T) {
	onDevice(t, 8<<20, local.Options{}, func(d *device) {
		from := subscribeOffline(d.T, d.Store, "worker", "$share/g/#")
		d.send("readable", 3)
		d.send("other", 100)
		if got := len(readAll(d.T, d.Store, from, "readable")); got != 3 {
			d.Errorf("%d of 3 messages are left", got)
		}
	})
}

func TestDeletedPendingMessagesAreCountedPerRecipient(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionBytes: 4 << 20}, func(d *device) {
		from := subscribeOffline(d.T, d.Store, "both", "#")
		subscribeOffline(d.T, d.Store, "one", "a")
		for range 40 {
			d.send("a", 1)
			d.send("b", 1)
		}
		d.pass(5 * time.Second)
		left := map[string]int64{}
		for from.Offset < d.Next(0) {
			recs, next, _, err := d.Read(from, everything(), 1<<20)
			testutil.Must(d.T, err)
			for i := range recs {
				left[recs[i].Topic]++
			}
			from.Offset = next
		}
		lost := 80 - left["a"] - left["b"]
		if lost == 0 || d.Stats().Lost != lost || d.dropped["both space"] != lost || d.dropped["one space"] != 40-left["a"] {
			d.Errorf("left: %v; dropped: %v", left, d.dropped)
		}
	})
}

// Another program takes a large disk at once, while the view has yet to flush retained messages.
func TestLargeDiskIsFilledAtOnce(t *testing.T) {
	for _, n := range []int{0, 3, 30} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			onDevice(t, 1<<40, local.Options{}, func(d *device) {
				retain := func(i int) error {
					_, err := publish(d.Store, &store.Message{Topic: fmt.Sprint("r/", i), QoS: 1, Retain: true, Payload: noise()})
					return err
				}
				for i := range n {
					testutil.Must(d.T, retain(i))
				}
				d.fillByOthers()
				d.untilFull(func(i int) error { return retain(n + i) })
				d.pass(2 * time.Second)
				d.disk.Limit(1 << 40)
				d.pass(2 * time.Second)
				d.send("t", 1)
			})
		})
	}
}

// Publishers wait instead of being refused while a subscriber has yet to record its progress.
func TestFastPublisherWaitsForProgress(t *testing.T) {
	onDevice(t, 8<<20, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "online", "t")
		testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Connect, Client: "online", Expiry: 100}))
		done := make(chan struct{})
		defer close(done)
		go func() {
			for tick := time.Tick(time.Second); ; {
				select {
				case <-done:
					return
				case <-tick:
					d.Change(&store.Change{Kind: store.Progress, Client: "online", Cursor: []store.Position{{Offset: d.Next(0)}}}, nil, 0)
				}
			}
		}()
		d.send("t", 200)
	})
}

// While the store waits for progress, it must not hold up the writes that the progress depends on.
func TestDeliveriesContinueWhileProgressIsAwaited(t *testing.T) {
	onDevice(t, 64<<20, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "online", "t")
		testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Connect, Client: "online", Expiry: 100}))
		d.pass(5 * time.Second)
		d.send("t", 30)
		d.fillByOthers()
		d.pass(time.Second)
		done := store.NewWaiter()
		go d.Change(&store.Change{Kind: store.Send2, Client: "online", Inflight: []store.Inflight{{PacketID: 1, QoS: 2}}}, done, 0)
		synctest.Wait()
		if len(done) == 0 {
			d.Error("the start of a QoS 2 delivery is waiting")
		}
		testutil.Must(d.T, done.Wait())
	})
}

// The messages of an import have no session yet. They are kept, or the import is refused.
func TestImportThatDoesNotFit(t *testing.T) {
	for name, size := range map[string][2]int64{"disk": {8 << 20, 0}, "retentionBytes": {1 << 30, 4 << 20}} {
		t.Run(name, func(t *testing.T) {
			onDevice(t, size[0], local.Options{RetentionBytes: size[1]}, func(d *device) {
				d.send("old", 30)
				end, from, name := d.BeginImport(), store.Position{Offset: d.Next(0)}, carrier.Topic("run", 1)
				n := d.untilFull(func(i int) error {
					if i == 100 {
						return errors.New("the import was not refused")
					}
					_, err := publish(d.Store, &store.Message{Topic: name, QoS: 1, Payload: noise()})
					return err
				})
				d.pass(5 * time.Second)
				if got := len(readAll(d.T, d.Store, from, name)); n < 30 || got != n {
					d.Errorf("%d of %d messages are left", got, n)
				}
				testutil.Must(d.T, end())
			})
		})
	}
}

func TestBacklogs(t *testing.T) {
	onDevice(t, 1<<30, local.Options{}, func(d *device) {
		want := map[string]int64{"overlapping": 200, "limited": 10, "$share/g/#": 1}
		for _, filter := range []string{"t", "+"} {
			at := []store.Position{{Offset: d.Next(0)}}
			subscribeOffline(d.T, d.Store, "overlapping", filter)
			d.acknowledge("overlapping", at[0].Offset)
		}
		subscribeOffline(d.T, d.Store, "limited", "t")
		subscribeOffline(d.T, d.Store, "worker", "$share/g/#")
		subscribeOffline(d.T, d.Store, "idle", "quiet")
		for i := range int64(200) { // more readers than are checked individually
			subscribeOffline(d.T, d.Store, fmt.Sprint("reader-", i), "t")
			want[fmt.Sprint("reader-", i)] = 200 - i
			_, err := publish(d.Store, &store.Message{Topic: "t", QoS: 1})
			testutil.Must(d.T, err)
		}
		d.send("readable", 1)
		want["overlapping"]++
		all, complete, err := d.Backlogs(1000, time.Now().Add(time.Second))
		sorted := slices.IsSortedFunc(all, func(a, b store.Backlog) int { return int(b.Bytes - a.Bytes) })
		if err != nil || !complete || !sorted || len(all) != len(want) {
			d.Fatalf("%v, complete: %t, error %v", all, complete, err)
		}
		for _, b := range all {
			if b.Messages != want[b.Recipient] {
				d.Errorf("%+v, want %d messages", b, want[b.Recipient])
			}
		}
		if _, complete, _ := d.Backlogs(1, time.Now().Add(-time.Second)); complete {
			d.Error("the count is complete after its deadline")
		}
	})
}
