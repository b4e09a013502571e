//go:build slow || long

package metrics

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Any connected client can read the broker's $SYS topics, which use mosquitto's names and formats.
func TestStatusTopics(t *testing.T) {
	b := start(t)
	for topic, form := range map[string]string{
		"$SYS/broker/version": "rocketmqtt version ", "$SYS/broker/uptime": " seconds", "$SYS/broker/clients/connected": "",
		"$SYS/broker/messages/received":       "",
		"$SYS/broker/retained messages/count": "0", "$SYS/broker/load/messages/received/1min": ".",
	} {
		c := connect(t, b, "status", func(p *mqtt.Connect) { p.CleanStart = true })
		c.Subscribe(topic, 1)
		if p := c.Receive(); string(p.Topic) != topic || !p.Retain || len(p.Payload) == 0 || !strings.Contains(string(p.Payload), form) {
			t.Errorf("%s: got %s %q, retained %v", topic, p.Topic, p.Payload, p.Retain)
		}
		_ = c.Close()
	}
}
