//go:build slow || long

package limits

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The messages that a throttled client has sent are delivered in order, no matter how its
// connection ends.
func TestThrottledClientLosesNothing(t *testing.T) {
	// A takeover handles the waiting messages only for a moment, so a low rate keeps them few.
	const rate = 10
	b := start(t, fmt.Sprint("maxPublishRate=", rate))
	for name, c := range map[string]struct {
		messages int
		end      func(*testing.T, *mqtttest.Client, *mqtt.Connect)
		will     bool
	}{
		"disconnect": {
			2 * rate, func(_ *testing.T, c *mqtttest.Client, _ *mqtt.Connect) { c.MustSend(&mqtt.Disconnect{}); _ = c.Close() }, false,
		},
		"close": {2 * rate, func(_ *testing.T, c *mqtttest.Client, _ *mqtt.Connect) { _ = c.Close() }, true},
		// At the rate limit, delivering this many messages would outlast the test.
		"takeover": {
			100 * rate, func(t *testing.T, _ *mqtttest.Client, p *mqtt.Connect) { mqtttest.Connect(t, b.TCP, p).Disconnect() }, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			watcher := mqtttest.Connect(t, b.TCP, mqtttest.Hello(name+"-watcher"))
			watcher.Subscribe(name, 0)
			hello := mqtttest.Hello(name, mqtttest.V311)
			hello.HasWill, hello.Will = true, mqtt.Will{Topic: []byte(name), Payload: []byte("will")}
			pub := mqtttest.Connect(t, b.TCP, hello)
			// so that the broker's writes fail once the publisher has closed its socket
			pub.Subscribe(name, 0)
			for i := range c.messages {
				pub.MustSend(pub.Message(name, fmt.Sprint(i), 0))
			}
			testutil.Eventually(t, "the publisher is throttled", func() bool { return strings.Contains(b.Log(), "client="+name+" ") })
			pub.MustSend(wire.Ping{})
			for pub.Next() != (wire.Ping{}) { // skip the publisher's own messages
				continue
			}
			c.end(t, pub, hello)
			for i := range c.messages {
				watcher.ExpectMessage(name, fmt.Sprint(i), 0)
			}
			if c.will {
				watcher.ExpectMessage(name, "will", 0)
			}
			// waits for the old connection and its will
			mqtttest.Connect(t, b.TCP, mqtttest.Hello(name))
			watcher.Ping()
		})
	}
}
