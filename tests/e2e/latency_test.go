//go:build long

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Paho for Python leaves Nagle's algorithm on. A client that is subscribed to its own topic sends a
// PUBACK and then the next PUBLISH. That PUBLISH must not be held up for 40 ms by the kernel's
// delayed TCP ACK for the PUBACK.
func TestPahoPythonEchoLatency(t *testing.T) {
	const (
		warmup  = 20 // initial rounds, in which the kernel always acknowledges immediately
		rounds  = 40
		delayed = 40 * time.Millisecond
	)
	c := pahoPython().open(t, broker.Start(t, durable()))()
	if _, err := c.connect(connectOptions{version: mqtt.V311, id: "self"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.subscribe("self", 1); err != nil {
		t.Fatal(err)
	}
	var took []time.Duration
	for range warmup + rounds {
		since := time.Now()
		if _, err := c.publish(message{Topic: "self", Payload: []byte("x"), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		c.inbox().messages.next(t, "echoed message")
		took = append(took, time.Since(since))
	}
	took = took[warmup:]
	slices.Sort(took)
	if median := took[rounds/2]; median > delayed*3/4 {
		t.Errorf("median latency is %s", median)
	}
}
