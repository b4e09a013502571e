package session

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noTicks is for tests that call checkpoint themselves.
func noTicks(b *broker) { b.limits.ProgressInterval = time.Hour }

// checkpointLeaves runs a checkpoint, and expects exactly the given clients to be active after it.
func (b *broker) checkpointLeaves(want ...string) {
	b.t.Helper()
	testutil.Settle(b.t)
	b.m.checkpoint(nil)
	var got []string
	for _, c := range b.m.ActiveClients() {
		got = append(got, c.id)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		b.t.Fatalf("the active clients are %v, want %v", got, want)
	}
}

// The traffic of other clients does not make a session active, but still advances it.
func TestCheckpointAdvancesIdleSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		b.connect(mqtt.V5, "no subscription", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		b.checkpointLeaves()

		pub.send("other", "", 1)
		want := Snapshot{Connected: 3, Persistent: 2, Subscriptions: 1}
		if got := b.m.Snapshot(); got != want {
			t.Errorf("the snapshot is %+v, want %+v", got, want)
		}
		if active := b.m.ActiveClients(); len(active) != 1 || active[0] != pub.c {
			t.Errorf("%d clients are active, want only the publisher", len(active))
		}

		q := queueOf("other")
		end := store.Position{Queue: q, Offset: b.m.opts.Router.Done(q)}
		b.checkpointLeaves()
		pub.send("other", "syncs the checkpoint", 1)
		stored, err := b.store.Load("sub")
		testutil.Must(t, err)
		if !slices.Contains(stored.Cursor, end) {
			t.Errorf("the session is at %v, want %v", stored.Cursor, end)
		}
	})
}

// beforeQueues calls a function once, just before a checkpoint reads the router's offsets.
type beforeQueues struct {
	store.Store
	once atomic.Pointer[func()]
}

// Queues implements store.Store.
func (s *beforeQueues) Queues(filter string) []store.Queue {
	if f := s.once.Swap(nil); f != nil {
		(*f)()
	}
	return s.Store.Queues(filter)
}

// A message that reaches an idle session at the last moment is not covered by the checkpoint.
func TestDeliveryToIdleSessionDuringCheckpoint(t *testing.T) {
	for _, full := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("full=", full), func(t *testing.T) {
			hooked := &beforeQueues{}
			b := newBroker(t, noTicks, func(b *broker) {
				b.wrap = func(s store.Store) store.Store {
					hooked.Store = s
					return hooked
				}
			})
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			b.checkpointLeaves()

			sub.full.Store(full)
			hooked.once.Store(new(func() {
				pub.send("t", "not acknowledged", 1)
				testutil.Settle(t)
			}))
			b.checkpointLeaves("sub")
			b.checkpointLeaves("sub")
			pub.send("other", "syncs the checkpoint", 1)
			b.crash()
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.accept(sub.wantPublish("t", "not acknowledged", 1))
			sub.nothing()
		})
	}
}

// A session stays active while it has a message in flight, even once that no longer delays the
// checkpoint, and becomes idle when its acknowledgment has been recorded.
func TestSlowSessionBecomesIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		b.checkpointLeaves()
		pub.send("t", "slow", 1)
		p := sub.wantPublish("t", "slow", 1)
		b.checkpointLeaves("sub")
		b.clock.move(time.Minute)
		b.checkpointLeaves("sub")
		sub.accept(p)
		b.checkpointLeaves()
		pub.send("other", "syncs the checkpoint", 1)
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
	})
}

// The messages of other clients can take a session past an ended filter, without its lock.
func TestEndedFilterKeepsSessionActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		// as after an UNSUBSCRIBE while the router was behind the end of the log
		spans := map[store.Queue]store.Span{queueOf("other"): {To: b.store.Next(0) + 1}}
		sub.c.mu.Lock()
		sub.c.subs.putEnded(&store.EndedFilter{Filter: "+", QoS: 1, Spans: spans})
		sub.c.mu.Unlock()
		b.checkpointLeaves("sub")
		pub.send("other", "", 1)
		b.checkpointLeaves()
	})
}

// The check that all tests run notices a session that should not be idle.
func TestCheckOfIdleClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		testutil.Settle(t)
		sub.c.mu.Lock()
		b.m.active.makeIdleLocked(sub.c) // before its first Progress change
		sub.c.mu.Unlock()
		defer func() {
			if recover() == nil {
				t.Error("the checkpoint skipped the session")
			}
		}()
		b.m.checkpoint(nil)
	})
}

// BenchmarkCheckpoint measures a checkpoint after a QoS 1 message that no idle session receives.
func BenchmarkCheckpoint(bench *testing.B) {
	for _, sessions := range []int{100, 10_000} {
		bench.Run(fmt.Sprint("idle=", sessions), func(bench *testing.B) {
			b := newBroker(bench, onRealClock, noTicks)
			for i := range sessions {
				c := b.benchWith(&sink{}, &mqtt.Connect{Version: mqtt.V311, ClientID: fmt.Append(nil, "idle", i)})
				filter := mqtt.SubscribeFilter{Filter: fmt.Append(nil, "devices/", i), QoS: 1}
				feed(c, (&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{filter}}).Append(nil, mqtt.V311))
			}
			last := b.m.checkpoint(nil)
			batch := []store.Record{{Topic: "other", QoS: 1}}
			batch[0].Offset = b.store.Next(0)
			bench.ReportAllocs()
			for bench.Loop() {
				batch[0].Offset++
				b.m.opts.Router.Deliver(batch)
				last = b.m.checkpoint(last)
			}
		})
	}
}
