//go:build !race || bulk

package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Above its reserve, sharedDisk has room for about diskMessages results of messageOf.
const sharedDisk, diskMessages = 8 << 20, 180

func onSharedDisk(t *testing.T, o local.Options, test func(*device)) {
	o.Shares = fair.On()
	onDisk(t, crashfs.WithoutCrashes(), sharedDisk, o, test)
}

func messageOf(user string) *store.Message {
	return &store.Message{Topic: user, QoS: 1, Payload: noise()[:32<<10], Publisher: store.NewPublisher("id", user)}
}

func retainedOf(user string, i int, qos byte) *store.Message {
	m := messageOf(user)
	m.Topic, m.Retain, m.QoS = fmt.Sprint("state/", i), true, qos
	return m
}

// try publishes m as a session does.
func (d *device) try(m *store.Message) (err error) {
	if m.Retain {
		err = d.RoomToRetain(m)
	}
	if err == nil {
		_, err = publish(d.Store, m)
	}
	return err
}

// hoard publishes to an offline session until the user is refused.
func (d *device) hoard(user string) int {
	subscribeOffline(d.T, d.Store, user, user)
	return d.untilFull(func(int) error { return d.try(messageOf(user)) })
}

func (d *device) expectShareError(err error) {
	d.Helper()
	if !errors.Is(err, fair.ErrShare) || !errors.Is(err, store.ErrFull) || d.Accepting() != nil {
		d.Fatalf("the write returned %v, and the store reports %v", err, d.Accepting())
	}
}

func (d *device) expectOneShare(n int) {
	d.Helper()
	if percent := 100 * n / diskMessages; percent < 74 || percent > 85 {
		d.Errorf("the user took %d%% of the disk", percent)
	}
}

func (d *device) expectAccepted(m *store.Message, n int) {
	d.Helper()
	for i := range n {
		if err := d.try(m); err != nil {
			d.Fatalf("message %d: %v", i, err)
		}
	}
}

func TestShareLeavesRoomForOthers(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "second reader", "pump")
		d.expectOneShare(d.hoard("pump"))
		d.expectAccepted(messageOf("meter"), diskMessages/2) // moves the backlog to the view

		testutil.Must(d.T, d.Close())
		d.open()
		if n := d.hoard("pump"); n > diskMessages/20 {
			d.Errorf("a restart made room for %d messages", n)
		}
		d.expectShareError(d.try(messageOf("pump")))
	})
}

func TestWritesBeyondAShare(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		d.hoard("pump")
		w := newAnswers()
		if n := d.AppendBatch([]store.Message{*messageOf("pump"), *messageOf("pump")}, w, 0); n != 1 {
			d.Fatalf("the store took %d messages of a batch", n)
		}
		d.expectShareError((<-w).Err)
		d.expectShareError(d.try(retainedOf("pump", 0, 1)))

		// Neither a birth message nor an operator's import is held against the user.
		birth := retainedOf("pump", 0, 1)
		birth.Birth, birth.WillID = true, 1
		d.expectAccepted(birth, 1)
		_, err := store.Await(func(done store.Completion) { d.SetRetained(retainedOf("pump", 1, 1), done, 0) })
		testutil.Must(d.T, err)
	})
}

func TestShareOfThreeUsers(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		for _, user := range []string{"pump", "valve", ""} {
			d.hoard(user)
			d.expectShareError(d.try(messageOf(user)))
		}
		m := messageOf("meter")
		m.Payload = m.Payload[:2000]
		d.expectAccepted(m, 300) // several times what is left
	})
}

type batchWaiter struct{ store.Waiter }

func (w *batchWaiter) AppendedBatch(uint64, store.Position, int) { w.Waiter <- store.Result{} }

func TestShareInMemory(t *testing.T) {
	testutil.Simulate(t, "concurrent batches", func(t *testing.T) {
		s, err := local.Open(local.Options{Dir: "memory", FS: local.NewMemoryFS(sharedDisk), Shares: fair.On()})
		testutil.Must(t, err)
		defer s.Close()
		d, from := &device{T: t, Store: s}, subscribeOffline(t, s, "away", "pump")
		m := *messageOf("pump")
		m.Payload = m.Payload[:len(m.Payload)/8]

		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				w := &batchWaiter{store.NewWaiter()}
				for err := error(nil); err == nil; err = w.Wait() {
					s.AppendBatch([]store.Message{m, m, m, m}, w, 0)
				}
			})
		}
		wg.Wait()
		d.expectOneShare(countFrom(t, s, from) / 8)
		d.expectAccepted(messageOf("meter"), 10)
	})
}

func TestShareReturns(t *testing.T) {
	for name, c := range map[string]struct {
		retention, expiry time.Duration
		release           func(*device)
	}{
		"read": {release: func(d *device) { d.acknowledge("pump", d.Next(0)) }},
		"deleted": {release: func(d *device) {
			testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Remove, Client: "pump"}))
		}},
		"larger":  {release: func(d *device) { d.disk.Limit(2 * sharedDisk) }},
		"expired": {expiry: 5 * time.Second, release: func(d *device) { d.pass(5 * time.Second) }},
		"overdue": {retention: 5 * time.Second, release: func(d *device) { d.pass(5 * time.Second) }},
	} {
		t.Run(name, func(t *testing.T) {
			onSharedDisk(t, local.Options{RetentionTime: c.retention}, func(d *device) {
				subscribeOffline(d.T, d.Store, "pump", "pump")
				m := messageOf("pump")
				if c.expiry > 0 {
					m.Expires = time.Now().Add(c.expiry).UnixMilli()
				}
				d.expectOneShare(d.untilFull(func(int) error { return d.try(m) }))
				c.release(d)
				d.pass(2 * time.Second)
				d.expectAccepted(messageOf("pump"), diskMessages/3)
			})
		})
	}
}

func TestShareIgnoresWhatMayBeDeleted(t *testing.T) {
	for reader, o := range map[string]local.Options{"limited": {}, "retentionBytes": {RetentionBytes: 5 << 20, SegmentSize: 260 << 10}} {
		t.Run(reader, func(t *testing.T) {
			onSharedDisk(t, o, func(d *device) {
				subscribeOffline(d.T, d.Store, reader, "pump")
				for range diskMessages / 2 {
					d.expectAccepted(messageOf("pump"), 3)
					d.pass(100 * time.Millisecond)
				}
			})
		})
	}
}

// The publisher fills its share faster than its subscriber records its progress.
func TestShareAwaitsProgress(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "back end", "pump")
		for i := range time.Duration(3) {
			defer time.AfterFunc((i+1)*time.Second, func() { d.acknowledge("back end", d.Next(0)) }).Stop()
		}
		d.expectAccepted(messageOf("pump"), 2*diskMessages)
	})
}

func TestShareOfRetainedMessages(t *testing.T) {
	for qos := range byte(2) {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			onSharedDisk(t, local.Options{}, func(d *device) {
				n := d.untilFull(func(i int) error { defer d.pass(0); return d.try(retainedOf("pump", i, qos)) })
				d.expectShareError(d.try(retainedOf("pump", n, qos)))
				larger := retainedOf("pump", 0, qos)
				larger.Payload = append(larger.Payload, "more"...)
				d.expectAccepted(larger, 5)
				d.expectAccepted(retainedOf("meter", n, qos), 1)
			})
		})
	}
}

func TestShareAndPendingRetainedMessages(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "away", "state/#")
		m := retainedOf("pump", 0, 1)
		d.untilFull(func(int) error { return d.try(m) })
		d.expectShareError(d.try(m))

		d.hoard("valve") // now pump is far beyond its share
		m.Payload = nil
		d.expectAccepted(m, 1)
		d.expectShareError(d.try(m)) // it deletes nothing, and would be pending
	})
}

func TestShareOfDelayedMessages(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		delay := func(user string, i int) error {
			w := store.NewWaiter()
			d.Delay(&store.Delayed{Message: *messageOf(user), Publisher: "id", User: user, Due: 1, Sequence: uint64(i)}, w, 0)
			return w.Wait()
		}
		n := d.untilFull(func(i int) error { return delay("pump", i) })
		d.expectShareError(delay("pump", n))
		testutil.Must(d.T, delay("meter", n))

		var due *store.Delayed
		testutil.Must(d.T, d.EachDelayed(store.DelayedQuery{}, func(first *store.Delayed) bool { due = first; return false }))
		d.expectAccepted(due.Publication(), 1)
	})
}

func TestShareFollowsOtherPrograms(t *testing.T) {
	onDevice(t, 10*sharedDisk, local.Options{Shares: fair.On(), DiskReserve: 2 << 20, SegmentSize: 1 << 20}, func(d *device) {
		d.disk.Limit(sharedDisk)
		d.pass(2 * time.Second)
		d.expectOneShare(d.hoard("pump"))

		d.fillByOthers()
		d.pass(2 * time.Second)
		if err := d.try(messageOf("meter")); !errors.Is(err, store.ErrFull) || errors.Is(err, fair.ErrShare) {
			d.Errorf("a publish on a full disk returned %v", err)
		}
	})
}

// The first census after a restart takes so long that its segments are deleted in the meantime.
func TestShareDuringASlowCensus(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		d.hoard("pump")
		d.expectAccepted(messageOf("meter"), 5)
		testutil.Must(d.T, d.Close())
		d.open()
		d.pass(0)

		var isBlocked atomic.Bool
		resume := make(chan struct{})
		d.Start(store.Events{Readers: func() []store.Reader {
			if !isBlocked.Swap(true) {
				<-resume
			}
			return nil
		}})
		d.expectAccepted(messageOf("meter"), diskMessages/2)
		close(resume)
		d.pass(0)
		m := messageOf("pump")
		m.Payload = bytes.Repeat(m.Payload, 10)
		d.expectShareError(d.try(m))
	})
}

func TestFullDiskNamesUser(t *testing.T) {
	for name, next := range map[string]func(int) *store.Message{
		"pending":  func(int) *store.Message { return messageOf("pump") },
		"retained": func(i int) *store.Message { return retainedOf("pump", i, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			onDevice(t, sharedDisk, local.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(d *device) {
				subscribeOffline(d.T, d.Store, "back end", "+")
				d.expectAccepted(messageOf("meter"), 5)
				d.untilFull(func(i int) error { return d.try(next(i)) })
				d.fillByOthers()
				d.pass(2 * time.Second)

				d.expectFullBecause(`user "pump" holds 9`)
				if err := d.Accepting(); strings.Contains(err.Error(), "pump") || d.DiskHolder().User != "pump" {
					d.Errorf("the public error is %q, and the holder is %v", err, d.DiskHolder())
				}
				if !strings.Contains(log.String(), `user \"pump\" holds 9`) {
					d.Errorf("the log does not name the user:\n%s", &log)
				}
			})
		})
	}
}

func TestNearlyFullDiskNamesUser(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		d.hoard("pump")
		d.pass(5 * time.Second)
		if h := d.DiskHolder(); !d.Stats().NearlyFull || h.User != "pump" || h.Percent != 100 {
			d.Errorf("the holder is %v, and NearlyFull is %v", h, d.Stats().NearlyFull)
		}
	})
}

// Sessions count against nobody, but their writes leave the store unsure of every user's room.
func TestSmallUserDoesNotWaitForCensus(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		var isBlocked atomic.Bool
		resume := make(chan struct{})
		defer close(resume)
		d.hoard("pump")
		d.pass(5 * time.Second)
		d.Start(store.Events{Readers: func() []store.Reader {
			if strings.Contains(string(debug.Stack()), "renewCensus") {
				isBlocked.Store(true)
				select {
				case <-resume:
				case <-time.After(time.Hour):
					d.Error("a write has waited for the census")
				}
			}
			return nil
		}})

		m := messageOf("meter")
		m.Payload = m.Payload[:1]
		for i := 0; i < 100 && !d.T.Failed(); i++ {
			d.expectAccepted(&store.Message{Topic: "operator", QoS: 1, Payload: noise()[:32<<10]}, 1)
			d.expectAccepted(m, 1)
		}
		m.Payload = noise()[:1000]
		for !isBlocked.Load() { // it asks for the next census before it has used up its allowance
			d.expectAccepted(m, 1)
			d.pass(time.Second / 10)
		}
		d.expectAccepted(m, 5)
	})
}

func TestOtherProgramsAreBlamedForTheirFiles(t *testing.T) {
	const disk, others, backlog = 32 << 20, "other files have filled", `"away"`
	for name, c := range map[string]struct {
		before   int64 // the bytes that other programs have written days before the messages
		messages int
		after    int64 // and those that they try to write afterward
		restart  bool
		want     string
	}{
		"filled by others":              {messages: 200, after: disk, want: others},
		"filled by others, restarted":   {messages: 200, after: disk, restart: true, want: others},
		"nearly filled by others":       {messages: 200, after: 19 << 20, want: others},
		"a backlog beside the system":   {before: 16 << 20, messages: 300, want: backlog},
		"a backlog, and then the logs":  {messages: 720, after: disk, want: backlog},
		"a backlog, and then a restart": {messages: 720, after: disk, restart: true, want: backlog},
	} {
		t.Run(name, func(t *testing.T) {
			onDisk(t, crashfs.WithoutCrashes(), disk, local.Options{CheckInterval: time.Minute}, func(d *device) {
				d.pass(0)
				if c.before > 0 {
					testutil.Must(d.T, d.disk.Occupy("system", c.before))
					d.pass(72 * time.Hour)
				}
				subscribeOffline(d.T, d.Store, "away", "pump")
				d.expectAccepted(messageOf("pump"), c.messages)
				d.pass(0)
				testutil.Must(d.T, d.disk.Occupy("logs", c.after))
				if c.restart {
					testutil.Must(d.T, d.Close())
					d.open()
				}
				d.pass(2 * time.Minute)

				got, stats := d.DiskHolder().String(), d.Stats()
				isShort, namesUser := stats.Full || stats.NearlyFull, strings.Contains(got, "pump")
				if !isShort || !strings.Contains(got, c.want) || namesUser != (c.want == backlog) {
					d.Errorf("with %d bytes free, the cause is %q, want %q", stats.DiskFree, got, c.want)
				}
			})
		})
	}
}

func TestSharesCanBeginAndEnd(t *testing.T) {
	shares := new(fair.Switch)
	onDevice(t, sharedDisk, local.Options{Shares: shares, DiskReserve: 2 << 20, SegmentSize: 1 << 20}, func(d *device) {
		d.expectAccepted(messageOf("pump"), 5)
		d.pass(2 * time.Second)
		shares.Set(true)
		d.expectOneShare(d.hoard("pump"))
		shares.Set(false)
		d.expectAccepted(messageOf("pump"), 5)
	})
}
