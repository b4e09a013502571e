//go:build long

package e2e

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// mosquitto bridges to this broker with default settings. Each message crosses the bridge once,
// keeps its RETAIN flag and does not loop back, even after either side is stopped or killed.
// Messages published on one side while the other is down arrive in order, and the bridge's state is
// published.
func TestMosquittoBridge(t *testing.T) {
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv50"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			cloud := broker.Start(t, durable())
			edge := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: append(durable().Conf,
				"connection cloud", "address "+cloud.TCP, "topic # both 2",
				"bridge_protocol_version "+version,
				"restart_timeout 1", // otherwise mosquitto waits up to 30 s before reconnecting
			)})
			awaitLine(subscribeAtBridge(t, cloud, bridgeState), "1")
			crossBridge(t, cloud, edge, "first")
			for _, o := range outages() {
				checkQueuedAtBridge(t, edge, cloud, o)
				crossBridge(t, cloud, edge, o.name+"-cloud")

				states := subscribeAtBridge(t, cloud, bridgeState)
				if version == "mqttv50" {
					checkRetainedAtBridge(t, cloud, edge, o)
				} else {
					checkQueuedAtBridge(t, cloud, edge, o)
				}
				awaitLine(states, "0")
				awaitLine(states, "1")
				crossBridge(t, cloud, edge, o.name+"-edge")
			}
		})
	}
}

const bridgeState = "$SYS/broker/connection/+/state"

// checkQueuedAtBridge publishes on one side of the bridge while the other side is down. It checks
// that a persistent session on the stopped side receives all of the messages after the restart.
func checkQueuedAtBridge(t *testing.T, from, to *broker.Broker, o outage) {
	t.Helper()
	topic := fmt.Sprintf("away/%s/%s", o.name, to.Kind())
	session := []string{"-c", "-i", "away-" + o.name, "-x", fmt.Sprint(sessionExpiry), "-t", topic + "/+", "-q", "2"}
	for range 2 { // mosquitto has saved the subscription by the time it responds to the next client
		mosquittoLeave(t, to, "mqttv5", session...)
	}
	o.down(to)
	for qos := 1; qos <= 2; qos++ {
		mosquittoPub(t, from, "mqttv311", fmt.Sprint(topic, "/", qos), "a\nb\nc\n", "-q", fmt.Sprint(qos), "-l")
	}
	to.Start()
	s, got := mosquittoSub(t, to, "mqttv5", "%t %p", session...), map[string]string{}
	for range 6 {
		name, payload, _ := strings.Cut(s.lines.next(t, fmt.Sprintf("line (received so far: %q)", got)), " ")
		got[name] += payload
	}
	if want := map[string]string{topic + "/1": "abc", topic + "/2": "abc"}; !maps.Equal(got, want) {
		t.Errorf("%s received %q, want %q", to.Kind(), got, want)
	}
}

// checkRetainedAtBridge is like checkQueuedAtBridge, but for a bridge that does not request a
// persistent session, as is the case for mosquitto 2.0.11 with MQTT 5. Only retained messages
// arrive over such a bridge.
func checkRetainedAtBridge(t *testing.T, from, to *broker.Broker, o outage) {
	t.Helper()
	o.down(to)
	publishAtBridge(t, from, "retained/"+o.name, "x")
	to.Start()
	subscribeAtBridge(t, to, "retained/"+o.name).want("1 retained/" + o.name + " x")
}

// subscribeAtBridge starts a subscriber whose output lines begin with each message's RETAIN flag as
// published.
func subscribeAtBridge(t *testing.T, b *broker.Broker, filter string) *subscriber {
	t.Helper()
	return mosquittoSub(t, b, "mqttv5", "%r %t %p", "--retain-as-published", "-q", "1", "-t", filter)
}

func publishAtBridge(t *testing.T, b *broker.Broker, topic, payload string) {
	t.Helper()
	mosquittoPub(t, b, "mqttv311", topic, "", "-q", "1", "-r", "-m", payload)
}

// awaitLine reads lines until one ends with the given payload.
func awaitLine(s *subscriber, payload string) {
	s.t.Helper()
	for line := ""; len(line) < 2 || line[len(line)-2:] != " "+payload; {
		line = s.lines.next(s.t, "payload "+payload)
	}
}

// crossBridge publishes on each side in turn. A duplicate or looped message would arrive before the
// next message, and so fail the test.
func crossBridge(t *testing.T, cloud, edge *broker.Broker, topic string) {
	t.Helper()
	both := []*subscriber{subscribeAtBridge(t, cloud, topic+"/#"), subscribeAtBridge(t, edge, topic+"/#")}
	for i := range 3 {
		for _, from := range []*broker.Broker{edge, cloud} {
			name, payload := topic+"/"+string(from.Kind()), fmt.Sprint(i)
			publishAtBridge(t, from, name, payload)
			for _, s := range both {
				s.want("1 " + name + " " + payload)
			}
		}
	}
}
