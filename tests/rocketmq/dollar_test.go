//go:build rocketmq || long

package rocketmq

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Firmware built for some cloud services uses topics that begin with $. Such topics work like any
// other for live delivery, retained messages, wills and shared subscriptions. The only difference
// is that they are not matched by filters that begin with a wildcard [MQTT-4.7.2-1].
func TestDollarTopics(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b := node(t, c, metaOn...), node(t, c, metaOn...)
	broker.AwaitSettled(t, a, b)
	var exact, group, wild, wildGroup mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "dollar-exact", &exact).Subscribe(1, "$oc/#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "dollar-group", &group).Subscribe(1, "$share/dollar/$oc/+/7"))
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "dollar-wild", &wild).Subscribe(1, "#", "+/devices/7"))
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "dollar-wild-group", &wildGroup).Subscribe(1, "$share/dollar/+/devices/#"))

	device := mqtttest.ConnectAsync(t, a.TCP, "dollar-device", &mqtttest.Inbox{}, mqtttest.V311, func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{QoS: 1, Topic: []byte("$oc/devices/will"), Payload: []byte("gone")}
	})
	device.MustRetain(t, "$oc/devices/7", "retained", 1)
	for _, box := range []*mqtttest.Inbox{&exact, &group} {
		_, err := box.Await("retained")
		testutil.Must(t, err)
	}
	expectRetained(t, "a topic that begins with $", "$oc/#", map[string]string{"$oc/devices/7": "retained"}, a, b)
	device.MustRetain(t, "$oc/devices/7", "", 1)
	device.Close()
	_, err := exact.Await("gone")
	testutil.Must(t, err)

	// Each node publishes its own status under $SYS.
	for _, n := range []*broker.Broker{a, b} {
		var own mqtttest.Inbox
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "dollar-status", &own).Subscribe(1, "$SYS/broker/#"))
		testutil.Eventually(t, "the node publishes its $SYS values", func() bool {
			return slices.ContainsFunc(own.Deliveries(), func(d mqtttest.Delivery) bool { return d.Topic == "$SYS/broker/uptime" })
		})
	}

	// The wildcard subscribers receive a later message from the same RocketMQ topic, and none of
	// the earlier $ messages.
	testutil.Must(t, mqtttest.ConnectAsync(t, a.TCP, "dollar-publisher", &mqtttest.Inbox{}).Publish("größe/devices/7", "end", 1))
	for _, box := range []*mqtttest.Inbox{&wild, &wildGroup} {
		_, err := box.Await("end")
		testutil.Must(t, err)
		for _, d := range box.Deliveries() {
			if d.Topic[0] == '$' {
				t.Errorf("%s was delivered to a filter that begins with a wildcard", d.Topic)
			}
		}
	}
}
