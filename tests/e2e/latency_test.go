//go:build long

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Paho for Python leaves Nagle's algorithm on. A client that hears its own messages acknowledges one, and then publishes the next: that must not wait for 40 ms until the kernel
// acknowledges the PUBACK.
func TestPahoPythonHearsItself(t *testing.T) {
	const (
		begin   = 20 // rounds in which the kernel acknowledges at once in any case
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
	for range begin + rounds {
		since := time.Now()
		if _, err := c.publish(message{Topic: "self", Payload: []byte("x"), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		c.inbox().messages.next(t, "its own message")
		took = append(took, time.Since(since))
	}
	took = took[begin:]
	slices.Sort(took)
	if median := took[rounds/2]; median > delayed*3/4 {
		t.Errorf("half of the messages took %s or more", median)
	}
}
