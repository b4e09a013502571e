package session

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// interceptedReads is a store that lets a test block or fail each Read.
type interceptedReads struct {
	store.Store
	before func(q *store.Query) error
}

func interceptReads(before func(q *store.Query) error) func(*broker) {
	return func(b *broker) {
		b.wrap = func(s store.Store) store.Store { return &interceptedReads{s, before} }
	}
}

// Read implements store.Store.
func (r *interceptedReads) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	if err := r.before(q); err != nil {
		return nil, from.Offset, 0, err
	}
	return r.Store.Read(from, q, maxBytes)
}

// sleep creates an offline session with one subscription.
func (b *broker) sleep(id, filter string, qos byte) {
	cl, _ := b.connect(mqtt.V5, id, keep)
	cl.subscribe(filter, qos)
	cl.gone()
}

// Other clients are still served while resumed sessions occupy every goroutine of the backlog
// queue.
func TestLiveClientsDoNotWaitBehindCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const devices = 200
		release := make(chan struct{})
		unblock := sync.OnceFunc(func() { close(release) })
		b := newBroker(t, func(b *broker) { b.caps.Retain = true }, interceptReads(func(q *store.Query) error {
			if len(q.Filters) == 1 && strings.HasPrefix(q.Filters[0], "cmd/") {
				<-release
			}
			return nil
		}))
		defer unblock()
		pub, _ := b.connect(mqtt.V5, "pub")
		var returned []*client
		for i := range devices {
			b.sleep(fmt.Sprint("device", i), fmt.Sprint("cmd/", i), 1)
			pub.send(fmt.Sprint("cmd/", i), "reboot", 1)
			cl, _ := b.connect(mqtt.V5, fmt.Sprint("device", i), keep)
			returned = append(returned, cl)
		}
		pub.publish("state", "retained", 1, 999, func(p *mqtt.Publish) { p.Retain = true })
		pub.wantAck(mqtt.PUBACK, 999, mqtt.Success)

		for _, filter := range []string{"live", "$share/g/live"} {
			sub, _ := b.connect(mqtt.V5, "sub "+filter, keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
			sub.subscribe("state", 1)
			sub.accept(sub.wantPublish("state", "retained", 1))
			sub.subscribe(filter, 2)
			for i := range 3 { // exceed the window, so that the subscriber has to catch up
				pub.send("live", fmt.Sprint(i), 2)
			}
			for i := range 3 {
				sub.accept(sub.wantPublish("live", fmt.Sprint(i), 2))
			}
		}
		last := returned[devices-1]
		last.subscribe("state", 1)
		last.wantPublish("state", "retained", 1)

		unblock()
		for i, cl := range returned {
			cl.wantPublish(fmt.Sprint("cmd/", i), "reboot", 1)
		}
	})
}

// A session or shared subscription does not occupy a goroutine while it waits for the store to
// index its backlog. The test uses the real clock because of wantIdle.
func TestReadersWaitForTheIndex(t *testing.T) {
	for _, filter := range []string{"t", "$share/g/t"} {
		t.Run(filter, func(t *testing.T) {
			var waiting atomic.Pointer[store.Query]
			var indexing atomic.Bool
			b := newBroker(t, onRealClock, interceptReads(func(q *store.Query) error {
				if !indexing.Load() {
					return nil
				}
				waiting.Store(q)
				return store.ErrPending
			}))
			b.sleep("sub", filter, 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t", "first", 1)
			indexing.Store(true)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			testutil.Eventually(t, "the reader waits for the index", func() bool { return waiting.Load() != nil })
			pub.send("t", "second", 1)
			b.wantIdle()
			indexing.Store(false)
			waiting.Load().Ready()
			sub.wantPublish("t", "first", 1)
			sub.wantPublish("t", "second", 1)
		})
	}
}

// Skipping messages on other topics does not write any Progress records.
func TestSkippingWritesNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		h, with := hooked()
		b := newBroker(t, with, func(b *broker) {
			inner := b.wrap
			b.wrap = func(s store.Store) store.Store { return inner(&skipsSlowly{s, &reads, b}) }
		})
		b.sleep("sub", "mine", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		for range 10 {
			pub.send("others", "x", 1)
		}
		b.connect(mqtt.V5, "sub", keep)
		progress := func() (n int) {
			h.mu.Lock()
			defer h.mu.Unlock()
			for i := range h.log {
				if c := &h.log[i]; c.Kind == store.Detach {
					n = 0
				} else if c.Kind == store.Progress && c.Client == "sub" {
					n++
				}
			}
			return n
		}
		testutil.Eventually(t, "the session follows the checkpoint", func() bool { return progress() > 0 && b.m.Snapshot().Behind == 0 })
		if n := progress(); n != 1 || reads.Load() < 10 {
			t.Errorf("%d progress records for %d reads", n, reads.Load())
		}
	})
}

// skipsSlowly is a store whose Read skips one offset in each progress interval.
type skipsSlowly struct {
	store.Store
	reads *atomic.Int64
	b     *broker
}

// Read implements store.Store.
func (s *skipsSlowly) Read(from store.Position, _ *store.Query, _ int) ([]store.Record, int64, int64, error) {
	if s.reads.Add(1) > 10 {
		return nil, max(from.Offset, s.Next(from.Queue)), 0, nil
	}
	ticked := s.b.m.ticked.Load()
	testutil.Within(testutil.Timeout, func() bool { return s.b.m.ticked.Load() > ticked })
	return nil, min(from.Offset+1, s.Next(from.Queue)), 0, nil
}

// Slow clients share one copy of a large message. Other large messages wait for the payload budget,
// but small ones do not.
func TestPayloadBudget(t *testing.T) {
	const size = 100 << 10
	for qos := byte(1); qos <= 2; qos++ {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			b := newBroker(t, func(b *broker) { b.limits.CatchUpBytes, b.fullAbove = size*3/2, size })
			pub, _ := b.connect(mqtt.V5, "pub")
			for id, filter := range map[string]string{"slow0": "firmware/a", "slow1": "firmware/a", "other": "firmware/b", "small": "cmd"} {
				b.sleep(id, filter, qos)
			}
			imageA, imageB := strings.Repeat("a", size), strings.Repeat("b", size)
			pub.send("firmware/a", imageA, qos)
			pub.send("firmware/b", imageB, qos)
			pub.send("cmd", "reboot", qos)
			resume := func(id string) *client {
				cl, _ := b.connect(mqtt.V5, id, keep)
				return cl
			}
			slow0, slow1 := resume("slow0"), resume("slow1")
			slow0.wantPublish("firmware/a", imageA, qos)
			slow1.wantPublish("firmware/a", imageA, qos)
			other := resume("other")
			testutil.WhenIdle(t, "the other image waits", func() bool { return b.m.Stats().BudgetWaits.Load() > 0 })
			resume("small").wantPublish("cmd", "reboot", qos)
			other.nothing()
			if used := b.m.CatchUpBytes(); used != size {
				t.Errorf("%d bytes are in use, want the size of one image", used)
			}

			slow0.gone()
			slow1.full.Store(false)
			slow1.c.Drained()
			other.wantPublish("firmware/b", imageB, qos)
			other.gone()
			testutil.Eventually(t, "the budget is free", func() bool { return b.m.CatchUpBytes() == 0 })
		})
	}
}
