package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// While memory is short, a client gets few messages at a time. The rest follow when the shortage
// ends, even without an acknowledgment.
func TestShortWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		b.pressure.Set(memory.Slow)
		for i := range 2 * shortWindow {
			pub.send("t", fmt.Sprint(i), 1)
		}
		for i := range 2 * shortWindow {
			if i == shortWindow {
				sub.nothing()
				b.pressure.Set(memory.Shrink)
				b.m.ResumeDeliveries()
			}
			sub.wantPublish("t", fmt.Sprint(i), 1)
		}
	})
}

func TestSubscriptionsWhileMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		b.pressure.Set(memory.Refuse)
		for i := range fewSubscriptions + 1 {
			if code := sub.subscribe(fmt.Sprint("t/", i), 1); (code == mqtt.QuotaExceeded) != (i == fewSubscriptions) {
				t.Errorf("subscription %d: %v", i, code)
			}
		}
		if code := sub.subscribe("t/0", 0); code != mqtt.Success {
			t.Errorf("replacing a subscription: %v", code)
		}
	})
}

// Without room in the server, large live messages take turns in the payload budget. Those with
// QoS 0 cannot wait, and are counted as dropped.
func TestLargeLiveMessagesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100 << 10
		image := strings.Repeat("a", size)
		for _, prefix := range []string{"", "$share/g/"} {
			b := newBroker(t, func(b *broker) {
				b.limits.CatchUpBytes, b.fullAbove = size, size
				b.hasRoomFor = func([]byte, bool) bool { return false }
			})
			pub, _ := b.connect(mqtt.V5, "pub")
			slow, _ := b.connect(mqtt.V5, "slow")
			other, _ := b.connect(mqtt.V5, "other")
			slow.subscribe(prefix+"a", 1)
			other.subscribe(prefix+"b", 1)
			pub.publish("a", image, 0, 0)
			testutil.WhenIdle(t, "the QoS 0 message is dropped", func() bool { return b.m.Stats().Dropped.Count(drop.Full) == 1 })
			pub.send("a", image, 1)
			slow.wantPublish("a", image, 1)
			pub.send("b", image, 1)
			testutil.WhenIdle(t, "the second image waits", func() bool { return b.m.Stats().BudgetWaits.Load() > 0 })
			other.nothing()
			slow.full.Store(false)
			slow.c.Drained()
			other.wantPublish("b", image, 1)
		}
	})
}

// Clients that do not read cannot each keep a large retained message in memory.
func TestLargeRetainedMessagesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100 << 10
		image := strings.Repeat("a", size)
		b := newBroker(t, func(b *broker) { b.limits.CatchUpBytes, b.fullAbove, b.caps.Retain = size, size, true })
		pub, _ := b.connect(mqtt.V5, "pub")
		var subs []*client
		for i := range 4 {
			topic := fmt.Sprint("firmware/", i)
			pub.publish(topic, image, 1, 1, func(p *mqtt.Publish) { p.Retain = true })
			pub.wantAck(mqtt.PUBACK, 1, mqtt.Success)
			sub, _ := b.connect(mqtt.V5, topic)
			sub.subscribe(topic, 1)
			subs = append(subs, sub)
			if i < 3 {
				sub.wantPublish(topic, image, 1)
			}
		}
		testutil.WhenIdle(t, "the last image waits", func() bool { return b.m.Stats().BudgetWaits.Load() > 0 })
		subs[3].nothing()
		for _, sub := range subs[:3] {
			sub.gone()
		}
		subs[3].wantPublish("firmware/3", image, 1)
	})
}
