package session

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// damagedLog is a store whose reads fail in a way that no retry can fix.
type damagedLog struct{ store.Store }

// Read implements store.Store.
func (damagedLog) Read(from store.Position, _ *store.Query, _ int) ([]store.Record, int64, int64, error) {
	return nil, from.Offset, 0, store.ErrCorrupt
}

// Get implements store.Store.
func (damagedLog) Get(store.Position) (store.Record, error) { return store.Record{}, store.ErrCorrupt }

// A client whose messages cannot be read is disconnected instead of waiting forever, and its
// session keeps them.
func TestFailedReadEndsConnection(t *testing.T) {
	for _, inFlight := range [][]string{nil, {"in flight"}} {
		testutil.Simulate(t, fmt.Sprint(inFlight), func(t *testing.T) {
			b := newBroker(t, wrapping(func(s store.Store) store.Store { return damagedLog{s} }))
			b.leaveUnacknowledged(1, inFlight...)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t", "missed", 1)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.wantDisconnect(mqtt.UnspecifiedError)

			b.wrap = nil
			b.restart()
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.drain(append(inFlight, "missed")...)
		})
	}
}

// Returning devices stay out of the way of other clients until they have caught up, however often
// they have to wait for room.
func TestReturningDevicesStayInBacklogQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 4
		s, stalling := withStalls(t)
		b := newBroker(t, stalling, func(b *broker) { b.limits.Readers = workers })
		s.stall("Read")
		for i := range workers {
			id := fmt.Sprint("device", i)
			b.sleep(id, "cmd", 1)
			b.resumeFull(id).makeRoom()
		}

		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "needs a worker", 2)
		sub.wantPublish("t", "needs a worker", 2)
	})
}

// A consumer's queue limit applies anew once the consumer has read the messages of the last time.
func TestQueueLimitAppliesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		c := b.attach(ConsumerOptions{Filters: map[string]byte{"t": 1}, MaxQueued: 2})
		c.SetWindow(1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "in flight", 1)
		inFlight := takeDelivery(t, c, "in flight")
		c.LimitQueue(true)
		for _, payload := range []string{"kept", "excess", "excess"} {
			pub.send("t", payload, 1)
		}
		c.LimitQueue(false)
		pub.send("t", "later", 1)
		c.LimitQueue(false) // has no effect, because the consumer has not read that far

		c.Ack(inFlight)
		c.Ack(takeDelivery(t, c, "kept"))
		takeDelivery(t, c, "later")
		b.wantDropped(drop.QueueLimit, 2)
	})
}

func (cl *client) oldestWait() waiting.Wait {
	w, _ := cl.c.Wait(&waiting.Query{Timeline: waiting.Timeline{}.Extend(time.Now(), cl.b.m.LogEnds())})
	return w
}

// The diagnosis of a wait does not include an earlier one that has ended.
func TestWaitAfterCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		for range 2 {
			sub.full.Store(true)
			sub.edit(pub, "t t t")
			if w := sub.oldestWait(); w.Postponed != 2 {
				t.Errorf("%d messages were postponed after the first one, want 2", w.Postponed)
			}
			sub.drain("t", "t", "t")
		}
	})
}

// A deferred resend is blamed on the store, even if the session has nothing to catch up on.
func TestWaitForDeferredResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, outage := withOutages()
		b := newBroker(t, outage)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 2)
		sub.wantPublish("t", "x", 2)
		sub.gone()

		o.set(queueOf("t"), true)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		if w := sub.oldestWait(); w.Cause != waiting.Store || !errors.Is(w.Err, store.ErrUnavailable) {
			t.Errorf("the message waits for %v (%v)", w.Cause, w.Err)
		}
	})
}

// Only a client that holds large payloads while another one waits for them gets less time to read.
// Small messages do not wait, even if the budget is used up to the last byte.
func TestClientThatDelaysOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		image := strings.Repeat("x", minBudgetedPayload)
		b := newBroker(t, func(b *broker) { b.limits.CatchUpBytes, b.fullAbove = minBudgetedPayload, minBudgetedPayload })
		pub, _ := b.connect(mqtt.V5, "pub")
		returnTo := func(id, payload string) *client {
			b.sleep(id, id, 1)
			pub.send(id, payload, 1)
			cl, _ := b.connect(mqtt.V5, id, keep)
			return cl
		}
		slow := returnTo("slow", image)
		slow.wantPublish("slow", image, 1)
		if slow.c.DelaysOthers() {
			t.Error("the slow client delays others although nobody waits")
		}

		returnTo("waits", image).nothing()
		small := returnTo("small", "reboot")
		small.wantPublish("small", "reboot", 1)
		if !slow.c.DelaysOthers() || small.c.DelaysOthers() {
			t.Errorf("the slow client delays others: %t, the other one: %t", slow.c.DelaysOthers(), small.c.DelaysOthers())
		}
	})
}
