package session

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A message that fits the Maximum Packet Size only without a topic alias is sent without one
// [MQTT-3.1.2-24].
func TestAliasWithinMaximumPacketSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, overhead = 100, 6 // the overhead of a QoS 0 message on the topic "t"
		b := newBroker(t)
		c, _ := b.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.MaximumPacketSize, p.TopicAliasMaximum = limit, 1 })
		c.subscribe("t", 0)
		for _, want := range []struct {
			spare int // bytes
			topic string
			alias uint16
		}{{2, "t", 0}, {3, "t", 1}, {1, "t", 0}, {2, "", 1}} {
			payload := strings.Repeat("x", limit-overhead-want.spare)
			c.send("t", payload, 0)
			if p := c.wantPublish(want.topic, payload, 0); p.TopicAlias != want.alias {
				t.Fatalf("with %d bytes to spare: alias %d, want %d", want.spare, p.TopicAlias, want.alias)
			}
		}
	})
}
