//go:build slow || long

package crash

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
)

// After devices have reconnected to a standalone broker, their retained status messages correctly
// show which of them are online.
func TestPresence(t *testing.T) {
	for _, grace := range []string{"5s", "0"} {
		for name, restart := range map[string]func(*broker.Broker){
			"takeover": nil, "restart": (*broker.Broker).Stop, "kill": (*broker.Broker).Kill, "kills": killWhileReconnecting,
		} {
			t.Run(name+", willGrace="+grace, func(t *testing.T) {
				if !testutil.Long {
					t.Parallel()
				}
				b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: []string{"willGrace=" + grace}})
				p := &fleet.Presence{Name: "presence", Size: testutil.Size(t, 200, 10_000)}
				p.Start(t, b.TCP, b.TCP)
				p.Watch(b.TCP)
				if restart == nil {
					p.Move()
				} else {
					restart(b)
					b.Start()
					p.Watch(b.TCP)
				}
				p.Check(b.TCP)
			})
		}
	}
}

// killWhileReconnecting repeatedly kills the broker while the devices are reconnecting.
func killWhileReconnecting(b *broker.Broker) {
	for range 3 {
		b.Kill()
		b.Start()
		testutil.WaitUntil(time.Now().Add(500 * time.Millisecond))
	}
	b.Kill()
}
