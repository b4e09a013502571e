package session

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message waits for an older QoS 2 message on its topic, but messages on other topics do not.
func TestOrderBehindUnsentQoS2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("+", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		came, release := h.hold(t, store.Send2, "sub")
		order := []byte{2, 1, 2, 1}
		for i, qos := range order {
			pub.send("t", fmt.Sprint(i), qos)
		}
		wait(t, "the first record", came)
		pub.send("other", "passes", 1)
		sub.wantPublish("other", "passes", 1)
		pub.send("t", "last", 0)
		release()
		for i, qos := range order {
			sub.wantPublish("t", fmt.Sprint(i), qos)
		}
		sub.wantPublish("t", "last", 0)
		if n := b.m.heldQoS0.Load(); n != 0 {
			t.Errorf("%d bytes are still held", n)
		}
	})
}

// A lagging subscriber receives a retained QoS 0 message in order with its backlog.
func TestOrderBehindBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, _ := b.connect(mqtt.V5, "sub", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		sub.subscribe("+", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("other", "fills the window", 1)
		first := sub.wantPublish("other", "fills the window", 1)
		// Checkpoints also advance the end of the log, so the router may never reach it.
		before := b.store.Next(0)
		pub.send("t", "offline", 1, retainedBirth)
		testutil.WhenIdle(t, "the will is routed", func() bool { return b.m.opts.Router.Done(queueOf("t")) > before })
		pub.send("t", "online", 0, retainedBirth)
		pub.send("t", "follows", 0)
		pub.send("t", "offline again", 1, retainedBirth)
		pub.send("other", "live", 0)
		sub.wantPublish("other", "live", 0)

		sub.accept(first)
		will := sub.wantPublish("t", "offline", 1)
		sub.wantPublish("t", "online", 0)
		sub.wantPublish("t", "follows", 0)
		sub.accept(will)
		sub.wantPublish("t", "offline again", 1)
	})
}

// A session that subscribes again after resuming gets a retained QoS 0 message after its backlog.
func TestRetainedComesAfterBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		b.watch().gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("w/c", "first", 1)
		pub.send("w/c", "offline", 1, retainedBirth)
		pub.send("w/c", "online", 0, retainedBirth)
		watch, _ := b.connect(mqtt.V5, "watch", keep, oneAtATime)
		first := watch.wantPublish("w/c", "first", 1)
		watch.subscribe("w/#", 2)
		watch.accept(first)
		watch.accept(watch.wantPublish("w/c", "offline", 1))
		watch.wantPublish("w/c", "online", 0)
	})
}

// The memory for messages that are held for a subscriber is bounded even if the subscriber never
// catches up, and is freed when it disconnects.
func TestHeldQoS0IsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, _ := b.connect(mqtt.V5, "sub", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "fills the window", 1)
		pub.send("t", "waits", 1)
		testutil.WhenIdle(t, "the subscriber lags", func() bool { return b.m.stats.Lagging.Load() == 1 })
		for range 10 {
			pub.send("t", string(make([]byte, maxHeldQoS0/8)), 0, retainedBirth)
		}
		if held, dropped := b.m.heldQoS0.Load(), b.m.stats.Dropped.Count(drop.Full); held > maxHeldQoS0 || dropped != 3 {
			t.Errorf("%d bytes are held and %d messages dropped, want 3 dropped", held, dropped)
		}
		sub.gone()
		if n := b.m.heldQoS0.Load(); n != 0 {
			t.Errorf("%d bytes are still held", n)
		}
	})
}

// QoS 2 messages are written when their records are durable, even if the connection is full by
// then.
//
// The test uses the real clock, because the deliveries wait for the mutex changeMu.
func TestUnsentQoS2IsBounded(t *testing.T) {
	const count, size = 20, 300_000
	b := newBroker(t, onRealClock)
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.subscribe("t", 2)
	pub, _ := b.connect(mqtt.V5, "pub")
	c := b.m.Client("sub")
	func() {
		c.changeMu.Lock() // keeps the deliveries from being recorded
		defer c.changeMu.Unlock()
		for range count {
			pub.send("t", strings.Repeat("x", size), 2)
		}
		testutil.Eventually(t, "the rest waits in the log", func() bool {
			s, _ := c.State()
			return s.Behind && s.Unacknowledged == maxUnsentBytes/size+1
		})
	}()
	for range count { // without any acknowledgment
		sub.wantPublish("t", strings.Repeat("x", size), 2)
	}
}

// A QoS 0 message that has waited in the store keeps the place at which it was published.
func TestQoS0ThatWaitedForASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		lagging, _ := b.connect(mqtt.V5, "lagging", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		lagging.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "fills the window", 1)
		pub.send("t", "opening", 1)
		held := store.Record{Position: store.Position{Queue: queueOf("t"), Offset: -1}, Topic: "t", Payload: []byte("open"), Retain: true}
		synctest.Wait()
		held.Order.LogOffset = b.m.opts.Store.Next(held.Queue)
		pub.send("t", "closed", 1, retainedBirth)
		late, _ := b.connect(mqtt.V5, "late")
		late.subscribe("t", 0)
		late.wantPublish("t", "closed", 0)

		b.m.opts.Router.Deliver([]store.Record{held})
		lagging.accept(lagging.wantPublish("t", "fills the window", 1))
		opening := lagging.wantPublish("t", "opening", 1)
		lagging.wantPublish("t", "open", 0)
		lagging.accept(opening)
		lagging.wantPublish("t", "closed", 1)
		pub.send("t", "next", 0)
		late.wantPublish("t", "next", 0)
	})
}

// Nothing is written between the two subscriptions and the message that waits, so all three have
// the same position.
func TestQoS0ThatWaitsMissesLaterSubscriptions(t *testing.T) {
	for _, prefix := range []string{"", "$share/group/"} {
		synctest.Test(t, func(t *testing.T) {
			testutil.AllowRaces(t)
			b := newBroker(t, batchingStore)
			pub, _ := b.connect(mqtt.V5, "pub")
			early, _ := b.connect(mqtt.V5, "early")
			late, _ := b.connect(mqtt.V5, "late")
			synctest.Wait()

			disk := b.m.opts.Store.(*local.Store)
			disk.BeginBatch() // postpones the sync
			pub.batch(numberedPublish("t", 1, 1))
			early.subscribe("t", 0)
			pub.batch(numberedPublish("t", 0, 2))
			var subscribed sync.WaitGroup
			subscribed.Go(func() { late.subscribe(prefix+"t", 0) })
			synctest.Wait()
			disk.EndBatch(nil)
			subscribed.Wait()

			early.wantPublish("t", "2", 0)
			early.send("t", "next", 0)
			late.wantPublish("t", "next", 0)
		})
	}
}

// A session that is resumed with an expiry of 0 has deliveries that were stored and ones that are
// not. A client that passes on a message at PUBREL must still get them in order.
func TestPubrelOrderAfterResumingWithoutExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "stored", 2)
		sub.wantPublish("t", "stored", 2)
		sub.gone()
		pub.send("t", "new", 2)

		sub, _ = b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.SessionExpiry = 0 })
		first, second := sub.wantPublish("t", "stored", 2), sub.wantPublish("t", "new", 2)
		synctest.Wait()
		disk := b.m.opts.Store.(*local.Store)
		disk.BeginBatch() // postpones the sync
		sub.ack(mqtt.PUBREC, first.PacketID)
		sub.ack(mqtt.PUBREC, second.PacketID)
		disk.EndBatch(nil)
		sub.wantAck(mqtt.PUBREL, first.PacketID, mqtt.Success)
		sub.wantAck(mqtt.PUBREL, second.PacketID, mqtt.Success)
	})
}
