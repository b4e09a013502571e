package e2e

import (
	"encoding/json"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Client events reach their subscribers in order, and clients cannot forge them by publishing to
// the event topic.
func TestClientEvents(t *testing.T) { onStores(t, testClientEvents) }

func testClientEvents(t *testing.T, start starter) {
	topic := prefix(t)
	b := start(t, broker.Options{Set: []string{"clientEventTopic=" + topic, "localAddress=node-a"}})
	watcher := mqtttest.Connect(t, b.TCP, mqtttest.Hello("watcher"))
	watcher.Subscribe(topic+"/device%2F1", 1)

	first := mqtttest.Connect(t, b.TCP, mqtttest.Hello("device/1"))
	first.MustSend(&mqtt.Publish{QoS: 1, PacketID: 2, Topic: []byte(topic + "/device%2F1"), Payload: []byte("forged")})
	if a := mqtttest.Expect[mqtt.Ack](first); a.Code != mqtt.TopicNameInvalid {
		t.Errorf("a forged event got PUBACK %v, want Topic Name Invalid", a.Code)
	}
	second := mqtttest.Connect(t, b.TCP, mqtttest.Hello("device/1")) // takes over the session
	second.MustSend(&mqtt.Disconnect{})
	if p, err := second.Read(testutil.Timeout); err == nil {
		t.Errorf("received %T after DISCONNECT", p)
	}
	third := mqtttest.Connect(t, b.TCP, mqtttest.Hello("device/1"))
	if err := third.Close(); err != nil {
		t.Fatal(err)
	}
	for i, want := range []struct{ event, by string }{
		{"connect", ""},
		{"disconnect", "server"},
		{"connect", ""},
		{"disconnect", "client"},
		{"connect", ""},
		{"disconnect", "network"},
	} {
		p := mqtttest.Expect[mqtt.Publish](watcher)
		var e struct{ Event, By, ClientID, Node, RemoteIP string }
		if err := json.Unmarshal(p.Payload, &e); err != nil {
			t.Fatalf("%s: %v", p.Payload, err)
		}
		if e.Event != want.event || e.By != want.by || e.ClientID != "device/1" || e.Node != "node-a" ||
			e.RemoteIP != "127.0.0.1" || p.Retain {
			t.Errorf("event %d: %s on %s, want %v", i, p.Payload, p.Topic, want)
		}
	}
}
