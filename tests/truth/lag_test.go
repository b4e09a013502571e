//go:build long

package truth

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// In real time, a subscriber that acknowledges two of ten messages per second is reported as slow
// and not as stuck, and the problem clears once it has caught up.
func TestGrowingLag(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.serve()
	slow, back := in.connect("slow", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }), in.connect("back-end")
	slow.Subscribe("data", 1)
	const steps = 90 // 45 s, which covers four samples
	for i, start := 0, time.Now(); i < steps; i++ {
		testutil.WaitUntil(start.Add(time.Duration(i) * time.Second / 2))
		for range 5 {
			back.Publish("data", "x", 1)
		}
		slow.Acknowledge(mqtttest.Await[mqtt.Publish](slow))
	}
	t.Log(in.says(`client "slow" is falling behind`, "doctor"), in.says("is falling behind", "explain", "--client", "slow"))
	for range 4 * steps {
		slow.Receive()
	}
	in.says(`"health":"well"`, "top", "--json")
}
