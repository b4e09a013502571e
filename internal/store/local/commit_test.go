package local_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// An event loop neither overtakes the committer and the finisher, nor waits for them.
func TestEventLoopLeavesItsBatchToABusyStore(t *testing.T) {
	for name, k := range map[string]struct {
		stall func(p *pipeline) (finish func())
		want  string
	}{
		"sync": {func(p *pipeline) func() {
			finish := p.block(logSync)
			p.submit("t", "a")
			return finish
		}, "a c"},
		"new segment": {func(p *pipeline) func() {
			finish := p.block(logSync)
			p.pass(4 * time.Second) // the segment has become old
			return finish
		}, "c"},
		"delivery": {(*pipeline).stallFinisher, "a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, local.Options{RetentionTime: 8 * time.Second}, func(p *pipeline) {
				finish := k.stall(p)
				w, returned := p.submitOnLoop("c")
				testutil.Receive(p.T, returned)
				if len(w) > 0 {
					p.Error("the message was acknowledged out of turn")
				}

				finish()
				p.expect(k.want)
				testutil.Must(p.T, w.Wait())
			})
		})
	}
}

func TestWhileAnEventLoopCommits(t *testing.T) {
	t.Run("the next batch follows", func(t *testing.T) {
		withPipeline(t, local.Options{RetentionTime: -1}, func(p *pipeline) {
			finishSync := p.block(logSync)
			p.submitOnLoop("a")
			p.hooks.on(logSync, nil)
			p.submit("t", "b")
			p.expect("")

			finishSync()
			p.expect("a b")
		})
	})
	t.Run("Close waits", func(t *testing.T) {
		withPipeline(t, local.Options{}, func(p *pipeline) {
			finishDelivery := p.block(slowDelivery)
			m := messageFrom("gate", "slow", 1, "a")
			go onLoop{p.Store}.Append(&m, nil, 0)
			synctest.Wait()
			closed := make(chan error, 1)
			go func() { closed <- p.Close() }()
			p.expect("")
			if len(closed) > 0 {
				p.Fatal("Close did not wait for the sink")
			}

			finishDelivery()
			testutil.Must(p.T, testutil.Receive(p.T, closed))
			p.expect("a")
		})
	})
}

// diskWaits is a store.DiskWaiter that counts its calls.
type diskWaits struct{ begun, ended int }

func (w *diskWaits) BeginDiskWait() { w.begun++ }
func (w *diskWaits) EndDiskWait()   { w.ended++ }

// An event loop that is not told before it blocks on the disk stalls all of its connections.
func TestEventLoopIsToldOfDiskWaits(t *testing.T) {
	for name, k := range map[string]struct {
		noSync bool
		m      store.Message
		waits  int
	}{
		"sync":             {false, store.Message{}, 1},
		"page cache":       {true, store.Message{}, 0},
		"retained message": {true, store.Message{Retain: true}, 1},
		"packet ID":        {true, store.Message{Client: "c", PacketID: 1}, 1},
		"new segment":      {true, store.Message{Payload: make([]byte, 5000)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, local.Options{NoSync: k.noSync, SegmentSize: 4096}, func(p *pipeline) {
				expectWaits := func(want int, write func(done store.Completion)) {
					p.Helper()
					var got diskWaits
					w := store.NewWaiter()
					synctest.Wait()
					p.BeginBatch()
					write(w)
					p.EndBatch(&got)
					testutil.Must(p.T, w.Wait())
					if got != (diskWaits{want, want}) {
						p.Errorf("the loop was told %+v, want %d waits", got, want)
					}
				}
				k.m.Topic, k.m.QoS = "t", 2
				expectWaits(k.waits, func(done store.Completion) { p.Append(&k.m, done, 0) })
				expectWaits(1, func(done store.Completion) { p.Change(&store.Change{Kind: store.Connect, Client: "c"}, done, 0) })
			})
		})
	}
}

// The pending batch has a limit, however small its records are and however long the disk takes.
func TestPublisherWaitsForASlowDisk(t *testing.T) {
	var warnings atomic.Int32
	withPipeline(t, local.Options{BeforeWait: func() { warnings.Add(1) }, MaxIndexBytes: -1}, func(p *pipeline) {
		const limit = 8192 // see the package comment
		finishSync := p.block(logSync)
		p.submit("t", "a")
		for range limit {
			p.Append(&store.Message{Topic: "t", QoS: 1}, nil, 0)
		}
		w := store.NewWaiter()
		go p.Append(&store.Message{Topic: "t", QoS: 1}, w, 0)
		synctest.Wait()
		if waits := p.Stats().Waits; waits != 1 || warnings.Load() != 1 {
			p.Errorf("the publisher has waited %d times, and its event loop was told %d times", waits, warnings.Load())
		}

		// A shutdown releases the publisher without waiting for the disk.
		closed := make(chan error, 1)
		go func() { closed <- p.Close() }()
		if err := testutil.Receive(p.T, w).Err; !errors.Is(err, store.ErrClosed) {
			p.Errorf("the append returned %v", err)
		}
		finishSync()
		testutil.Must(p.T, testutil.Receive(p.T, closed))
		if len(p.recs) != 1+limit {
			p.Errorf("%d messages were delivered, want %d", len(p.recs), 1+limit)
		}
	})
}

// Only a message that can share its sync waits for the commit delay.
func TestWhatEndsTheCommitDelay(t *testing.T) {
	withPipeline(t, local.Options{CommitDelay: time.Minute, BatchBytes: 1000}, func(p *pipeline) {
		began := time.Now()
		testutil.Must(p.T, p.Close())
		p.reopen()

		// The second message is larger than a batch, and so gets one to itself.
		for _, payload := range []string{"a", "b" + strings.Repeat(" ", 2000), "c"} {
			p.submit("t", payload)
		}
		p.expect("a b")
		if waited := time.Since(began); waited > 0 {
			p.Errorf("the startup and two full batches have waited for %v", waited)
		}
	})
}

// A segment is closed by age only so that retention can delete its records.
func TestSegmentsOfAQuietStore(t *testing.T) {
	for retention, want := range map[time.Duration]int{-1: 1, time.Hour: 1, 20 * time.Second: 2} {
		t.Run(retention.String(), func(t *testing.T) {
			withPipeline(t, local.Options{RetentionTime: retention}, func(p *pipeline) {
				p.submit("t", "a")
				p.pass(15 * time.Second)
				p.submit("t", "b")
				p.expect("a b")
				if got := p.Stats().Segments; got != want {
					p.Errorf("the log has %d segments, want %d", got, want)
				}

				p.crash()
				if got := count(p.T, p.Store); got != 2 {
					p.Errorf("%d of 2 messages are left", got)
				}
			})
		})
	}
}

// Damage asks for a new segment. A second one at the same offset would replace the first, and name
// itself as its predecessor.
func TestEmptySegmentIsNotClosed(t *testing.T) {
	withPipeline(t, local.Options{RetentionTime: 20 * time.Second}, func(p *pipeline) {
		damaged := (<-p.submit("t", "a")).At
		finishSync := p.block(logSync)
		p.pass(7 * time.Second) // the first segment is being closed because of its age
		overwrite(p.T, p.disk, firstSegment, p.Stats().LogBytes-1, 1)
		if _, err := p.Get(damaged); !errors.Is(err, store.ErrCorrupt) {
			p.Fatalf("Get returned %v", err)
		}

		finishSync()
		synctest.Wait()
		testutil.Must(p.T, p.submit("t", "b").Wait())
		p.crash()
		if got, missed := readThrough(p.T, p.Store, 0); len(got) != 1 || missed != 1 {
			p.Errorf("read %v and missed %d offsets", got, missed)
		}
	})
}

// Without gathering, the first message of each window would start a sync that the others just miss.
func TestWindowOfAPublisherSharesASync(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		const window, rounds = 10, 60
		p.hooks.on(logSync, func() error {
			<-time.After(10 * time.Millisecond)
			return nil
		})
		before, acks := p.syncs(), make(store.Waiter, window)
		for i := range window * rounds {
			if i >= window {
				testutil.Must(p.T, acks.Wait())
			}
			<-time.After(50 * time.Microsecond) // the publisher's own work
			p.Append(&store.Message{Topic: "t", QoS: 1}, acks, 0)
		}
		if got := p.syncs() - before; got > rounds*3/2 {
			p.Errorf("%d windows took %d syncs", rounds, got)
		}
	})
}

// Another program can fill the disk at any time. What the view holds in memory must then fit into
// the ballast.
func TestViewCanBeFlushedOnAFullDisk(t *testing.T) {
	onDisk(t, crashfs.WithoutCrashes(), 16<<20, local.Options{SegmentSize: 4 << 20}, func(d *device) {
		for i := range 24 {
			_, err := publish(d.Store, &store.Message{Topic: client(i), QoS: 1, Retain: true, Payload: noise()})
			testutil.Must(d.T, err)
			synctest.Wait()
		}
		d.fillByOthers()
		testutil.Must(d.T, d.Close())
	})
}

func TestStalledDiskIsReported(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		finishSync := p.block(logSync)
		w := p.submit("t", "a")
		p.pass(20 * time.Second)
		if p.DiskSpeed() != store.DiskStalled || !p.log.HasLine("the disk is slow", "stalled=true") {
			p.Errorf("the speed is %v, and the log has %q", p.DiskSpeed(), &p.log)
		}

		finishSync()
		testutil.Must(p.T, w.Wait())
	})
}
