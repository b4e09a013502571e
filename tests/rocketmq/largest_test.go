//go:build rocketmq || long

package rocketmq

import (
	"context"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// RocketMQ accepts the largest packet of the default limit, and a node with a lower limit delivers
// it.
func TestLargestDefaultPacket(t *testing.T) {
	const limit, name = 4032 << 10, "largest/list"
	c := rocketmqtest.Shared(t)
	start := func(memory string) *rocketmqtt.Broker {
		set := map[string]string{}
		for _, pair := range nodeOptions(c, "memoryLimit="+memory, "delayedPublish=true", "enableMetaModule=true").Settings() {
			key, value, _ := strings.Cut(pair, "=")
			set[key] = value
		}
		b, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: set})
		testutil.Must(t, err)
		t.Cleanup(func() { testutil.Must(t, b.Close()) })
		return b
	}
	large, small := start("1GB"), start("64MB")
	gateway := mqtttest.Connect(t, large.Addr(), mqtttest.Hello("gateway", mqtttest.Persistent))
	home := mqtttest.Connect(t, small.Addr(), mqtttest.Hello("home"))
	home.Subscribe(name, 2)
	for qos := range byte(3) {
		p := mqtt.Publish{Topic: []byte(name), QoS: qos, PacketID: 1, Payload: make([]byte, limit)}
		overhead := len(p.Append(nil, mqtt.V5)) - limit
		payload := strings.Repeat("x", limit-overhead)
		gateway.PublishRetained(name, payload, p.QoS)
		home.ReceiveMessage(name, payload, p.QoS)
	}
	delayed := strings.Repeat("x", 3<<20-1024) // it is a record in the session log
	gateway.Publish("$delayed/1/"+name, delayed, 2)
	home.ReceiveMessage(name, delayed, 2)

	publishers := make(chan string, 10)
	testutil.Must(t, small.Subscribe(t.Context(), name, "", func(ctx context.Context, _ rocketmqtt.Message) error {
		p, _ := rocketmqtt.PublisherFromContext(ctx)
		publishers <- p.ClientID
		return nil
	}))
	if got := testutil.Receive(t, publishers); got != "gateway" {
		t.Errorf("the retained message is from %q", got)
	}
}
