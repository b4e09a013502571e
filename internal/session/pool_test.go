package session

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// wantIdle fails the test unless the pool becomes idle and stays idle, which shows that no task is
// busy-waiting. Its callers use the real clock, because such a task would stop the fake clock, and
// the test would hang instead of failing.
func (b *broker) wantIdle() {
	b.t.Helper()
	rest := 0
	testutil.Eventually(b.t, "the pool is idle", func() bool {
		rest++
		if !b.m.work.Idle() {
			rest = 0
		}
		return rest >= 20
	})
}

// A session with a full window uses no CPU while it waits, at both QoS 1 and QoS 2.
func TestPoolIsIdleWhileSessionsWait(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			b := newBroker(t, onRealClock)
			sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
			sub.subscribe("t", 2)
			sub.subscribe("$share/g/t", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range 10 {
				pub.send("t", fmt.Sprint(i), qos)
			}
			for range 2 {
				sub.next(mqtt.PUBLISH, &mqtt.Publish{})
			}
			b.wantIdle()
			sub.gone()
			sub, _ = b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
			sub.next(mqtt.PUBLISH, &mqtt.Publish{})
			b.wantIdle()
		})
	}
}

// A session also uses no CPU if it started to wait while its task was running.
func TestPoolIsIdleAfterWaitStartsDuringRun(t *testing.T) {
	h, with := hooked()
	b := newBroker(t, onRealClock, with)
	sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
	sub.subscribe("t", 2)
	came, release := h.hold(t, store.Send2, "sub")
	pub, _ := b.connect(mqtt.V5, "pub")
	pub.send("t", "fills the window", 2)
	wait(t, "the Send2 change", came)
	pub.send("t", "waits", 2)
	testutil.Eventually(t, "the session falls behind", func() bool { return b.m.Stats().Lagging.Load() == 1 })
	release()
	p := sub.wantPublish("t", "fills the window", 2)
	b.wantIdle()
	sub.accept(p)
	sub.accept(sub.wantPublish("t", "waits", 2))
}
