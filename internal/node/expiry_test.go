package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// expectExpiry receives a message that has about the given seconds left. 0 means no expiry.
func expectExpiry(t *testing.T, c *mqtttest.Client, topic string, want uint32) {
	t.Helper()
	p := c.Receive()
	if string(p.Topic) != topic || p.HasMessageExpiry != (want > 0) || p.MessageExpiry > want || p.MessageExpiry+1 < want {
		t.Errorf("got %s with an expiry of %d s, want %s with %d s", p.Topic, p.MessageExpiry, topic, want)
	}
}

func TestMaxMessageExpiryAtEveryEntrance(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		n := start("maxMessageExpiry=5s", "delayedPublish=true", "maxRetainedTopicNum=1", "clientEventTopic=events")
		watcher := n.Connect("watcher")
		watcher.Subscribe("t/x", 0)
		watcher.Subscribe("events/x", 0)
		n.Connect("x")
		expectExpiry(t, watcher, "events/x", 5)

		v3, v5 := n.Connect("v3", mqtttest.V311, mqtttest.Persistent), n.Connect("v5")
		for qos := range byte(3) {
			v3.Publish("t/x", "", qos)
			expectExpiry(t, watcher, "t/x", 5)
		}
		for _, own := range []uint32{3, 60} {
			p := v5.Message("t/x", "", 1)
			p.HasMessageExpiry, p.MessageExpiry = true, own
			v5.PublishPacket(p)
			expectExpiry(t, watcher, "t/x", min(own, 5))
		}

		watcher.Subscribe("t/kept", 0)
		v3.PublishRetained("t/kept", "fills the quota", 1)
		expectExpiry(t, watcher, "t/kept", 0)
		for i, name := range []string{"t/x", "$delayed/8/t/x"} {
			for _, retain := range []bool{false, true} {
				p := v3.Message(name, "value", 1)
				p.Retain = retain
				v3.PublishPacket(p)
				if _, fault := n.Node().Sessions().Publish(&store.Message{Topic: name, Payload: p.Payload, Retain: retain}); fault != nil {
					t.Fatal(fault)
				}
				n.Connect(fmt.Sprint("will", i, retain), mqtttest.Persistent, withRetainedWill(name, 1), func(p *mqtt.Connect) {
					p.Will.Retain, p.Will.Delay = retain, 7
				}).Drop()

				time.Sleep(15 * time.Second)
				for range 3 {
					expectExpiry(t, watcher, "t/x", 5)
				}
			}
		}
	})
}

func TestMaxMessageExpirySparesImportedBacklog(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		source, target := simulate(t), start("maxMessageExpiry=5s")
		valve := source.Connect("valve", mqtttest.Persistent)
		valve.Subscribe("t/#", 1)
		valve.Disconnect()
		source.Connect("app").Publish("t/imported", "", 1)
		source.copyTo(target)

		app := target.Connect("app")
		app.Publish("t/late", "", 1)
		time.Sleep(6 * time.Second)
		app.Publish("t/fresh", "", 1)
		valve = target.Connect("valve", mqtttest.Persistent)
		expectExpiry(t, valve, "t/imported", 0)
		expectExpiry(t, valve, "t/fresh", 5)
	})
}
