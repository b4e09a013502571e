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

// Topics that begin with $, as firmware made for a cloud has them, are ordinary ones, live, retained, in wills and in shared subscriptions, but
// a filter that begins with a wildcard does not match them [MQTT-4.7.2-1].
func TestDollarTopics(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b := node(t, c, metaOn...), node(t, c, metaOn...)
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
	retains(t, "a topic that begins with $", "$oc/#", map[string]string{"$oc/devices/7": "retained"}, a, b)
	device.MustRetain(t, "$oc/devices/7", "", 1)
	device.Close()
	_, err := exact.Await("gone")
	testutil.Must(t, err)

	// Each node says what it is.
	for _, n := range []*broker.Broker{a, b} {
		var own mqtttest.Inbox
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "dollar-status", &own).Subscribe(1, "$SYS/broker/#"))
		testutil.Eventually(t, "the node's own values", func() bool {
			return slices.ContainsFunc(own.Deliveries(), func(d mqtttest.Delivery) bool { return d.Topic == "$SYS/broker/uptime" })
		})
	}

	// What is in the same topic of RocketMQ behind them comes to the others, and nothing that was before.
	testutil.Must(t, mqtttest.ConnectAsync(t, a.TCP, "dollar-publisher", &mqtttest.Inbox{}).Publish("größe/devices/7", "end", 1))
	for _, box := range []*mqtttest.Inbox{&wild, &wildGroup} {
		_, err := box.Await("end")
		testutil.Must(t, err)
		for _, d := range box.Deliveries() {
			if d.Topic[0] == '$' {
				t.Errorf("%s came to a filter that begins with a wildcard", d.Topic)
			}
		}
	}
}
