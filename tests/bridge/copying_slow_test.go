//go:build slow || long

package bridge_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestCopiesKeepQoSAndProperties(t *testing.T) {
	t.Parallel()
	c := startCopier(t, broker.Options{})
	c.follow()
	app, originals, copies := c.client("app"), c.client("originals", source+"#"), c.client("copies", target+"#")
	for qos := range byte(3) {
		app.PublishPacket(&mqtt.Publish{
			Topic: []byte(source + "t"), Payload: []byte("x"), QoS: qos, PacketID: uint16(qos), HasPayloadFormat: true, PayloadFormat: 1,
			ContentType: []byte("text/plain"), ResponseTopic: []byte("replies"), CorrelationData: []byte("7"),
			User: []mqtt.UserProperty{{Key: []byte("unit"), Value: []byte("bar")}},
		})
		want, got := originals.ReceiveMessage(source+"t", "x", qos), copies.ReceiveMessage(target+"t", "x", qos)
		if len(want.Forward) == 0 || !bytes.Equal(got.Forward, want.Forward) || got.Retain {
			t.Errorf("the copy of %+v is %+v", want, got)
		}
	}

	c.setRules("copy", "# out 1 "+source+" "+target)
	c.reload()
	app.Publish(source+"t", "lowered", 2)
	copies.ReceiveMessage(target+"t", "lowered", 1)

	// While the bridge cannot connect, it keeps only QoS 1 and 2 messages.
	c.awaitBridges("idle", func(b admin.Bridge) bool { return b.Lag == 0 })
	c.set("bridge.copy.password=wrong")
	c.Reload()
	c.awaitBridges("disconnected", func(b admin.Bridge) bool { return b.State == "disconnected" })
	app.Publish(source+"t", "dropped", 0)
	app.PublishPacket(&mqtt.Publish{
		Topic: []byte(source + "t"), Payload: []byte("kept"), QoS: 1, PacketID: app.NextID(),
		ContentType: []byte("text/plain"), HasMessageExpiry: true, MessageExpiry: 1000,
	})
	c.awaitBridges("dropping", func(b admin.Bridge) bool { return b.Dropped == 1 })

	// MQTT 3 has no properties.
	c.set(append(c.settings("copy"), "bridge.copy.protocolVersion=3.1.1")...)
	c.reload()
	if p := copies.ReceiveMessage(target+"t", "kept", 1); len(p.Forward) > 0 || p.HasMessageExpiry {
		t.Errorf("the copy is %+v", p)
	}
}

func TestCopyingIntoTheSource(t *testing.T) {
	t.Parallel()
	c := startCopier(t, broker.Options{})
	c.follow()
	c.setRules("copy", quote(t, copyingGuide, "inside the source, as in `(.*?)`"))
	c.reload()
	c.client("app").Publish("plant/t", "x", 1)
	c.awaitOutput("rocketmqtt status", "BridgeDroppedMessages: bridge copy dropped a message within the last hour: "+
		"the topic has more than 128 levels")
}

func TestCopyingInOppositeDirections(t *testing.T) {
	t.Parallel()
	const there, back = "# out 2 " + source + " " + target, "# out 2 " + target + " " + source
	for name, bridges := range map[string]map[string]string{
		"two rules":   {"copy": there + "; " + back},
		"two bridges": {"copy": there, "back": back},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCopier(t, broker.Options{})
			c.follow()
			for name, rules := range bridges {
				c.setRules(name, rules)
			}
			c.reload()
			app := c.client("app")
			app.Publish(source+"t", "refused", 1)
			c.awaitOutput("rocketmqtt status", "the remote broker refused the message: 0x87 Not authorized")

			c.allow("topic write " + source + "#")
			c.reload()
			app.Publish(source+"t", "circles", 1)
			c.awaitBridges("looping", func(b admin.Bridge) bool { return b.Sent > 20 })

			c.remove("back")
			c.setRules("copy", there)
			c.reload()
			c.expectOnlyCopy(app, source, target)
		})
	}
}

// expectOnlyCopy publishes some messages below from, and fails if anything but their copies arrives
// below to. A message that was already in flight may arrive before the first copy.
func (c *copier) expectOnlyCopy(app *mqtttest.Client, from, to string) {
	c.t.Helper()
	inbox := new(mqtttest.Inbox)
	watcher := mqtttest.ConnectAsync(c.t, c.TCP, "watcher", inbox, c.asApp)
	testutil.Must(c.t, watcher.Subscribe(1, to+"#"))
	var before int
	const rounds = 5
	for i := range rounds + 1 {
		app.Publish(from+"t", fmt.Sprint("round ", i), 1)
		_, err := inbox.Await(fmt.Sprint("round ", i))
		testutil.Must(c.t, err)
		if i == 0 {
			before = inbox.Len()
		}
	}
	if inbox.Len() != before+rounds {
		c.t.Errorf("the copies are %v", inbox.Deliveries())
	}
	watcher.Disconnect()
}

func TestCopyingWithBothRule(t *testing.T) {
	t.Parallel()
	c := startCopier(t, broker.Options{})
	c.follow()
	c.allow("topic read " + target + "#")
	c.setRules("copy", "# both 2 "+source+" "+target)
	c.reload()

	app := c.client("app")
	c.expectOnlyCopy(app, source, target)
	c.expectOnlyCopy(app, target, source)
	app.PublishRetained(source+"a", "1", 1)
	app.PublishRetained(target+"b", "2", 1)
	c.awaitRetained(map[string]string{source + "a": "1", target + "a": "1", source + "b": "2", target + "b": "2"})
	app.PublishRetained(target+"a", "", 1)
	c.awaitRetained(map[string]string{source + "b": "2", target + "b": "2"})
}
