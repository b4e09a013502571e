package e2e

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A client connects without an existing session, receives its own message, and disconnects.
func TestConnect(t *testing.T) { onStores(t, testConnect) }

func testConnect(t *testing.T, start starter) {
	b := start(t, broker.Options{})
	forEach(t, func(t *testing.T, l library, v mqtt.Version) {
		open := l.open(t, b)
		c, topic := open(), prefix(t)+"/echo"
		if got := mustConnect(t, c, connectOptions{version: v, id: prefix(t)}); got.present {
			t.Error("a session is present for a client ID that was never used")
		}
		mustSubscribe(t, c, topic, 1)
		mustPublish(t, c, message{Topic: topic, QoS: 1, Payload: []byte("hello")})
		wantText(t, c, topic, 1, "hello")
		mustDisconnect(t, c)
	})
}

// The broker assigns a client ID to a client that has none, and in MQTT 5 returns it in CONNACK.
func TestConnectWithoutClientID(t *testing.T) { onStores(t, testConnectWithoutClientID) }

func testConnectWithoutClientID(t *testing.T, start starter) {
	b := start(t, broker.Options{})
	leftOut := map[string]string{
		mqttjs().name:     "MQTT.js generates its own ID.",
		mqtt.V31.String(): "MQTT 3.1 does not allow an empty ID.",
	}
	forEachExcept(t, leftOut, func(t *testing.T, l library, v mqtt.Version) {
		open := l.open(t, b)
		one, two := open(), open()
		first := mustConnect(t, one, connectOptions{version: v})
		second := mustConnect(t, two, connectOptions{version: v})
		if v == mqtt.V5 && (first.assigned == "" || first.assigned == second.assigned) {
			t.Errorf("assigned client IDs %q and %q, want two different ones", first.assigned, second.assigned)
		}
		topic := prefix(t)
		mustSubscribe(t, one, topic, 0)
		mustPublish(t, two, message{Topic: topic, QoS: 1, Payload: []byte("both live")})
		wantText(t, one, topic, 0, "both live")
	})
}
