//go:build long

package e2e

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A mosquitto that has this broker as the other end of a bridge, with default settings: each message crosses once, keeps RETAIN and does not come back,
// also after either of them was stopped or killed. What was published on one side while the other one was away arrives, in order, and the bridge's state is told.
func TestMosquittoBridge(t *testing.T) {
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv50"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			cloud := broker.Start(t, durable())
			edge := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: append(durable().Conf,
				"connection cloud", "address "+cloud.TCP, "topic # both 2",
				"bridge_protocol_version "+version,
				"restart_timeout 1", // else it waits for up to 30 s
			)})
			awaitLine(bridged(t, cloud, bridgeState), "1")
			crossBridge(t, cloud, edge, "first")
			for _, o := range outages() {
				waitAtBridge(t, edge, cloud, o)
				crossBridge(t, cloud, edge, o.name+"-cloud")

				states := bridged(t, cloud, bridgeState)
				if version == "mqttv50" {
					waitRetained(t, cloud, edge, o)
				} else {
					waitAtBridge(t, cloud, edge, o)
				}
				awaitLine(states, "0")
				awaitLine(states, "1")
				crossBridge(t, cloud, edge, o.name+"-edge")
			}
		})
	}
}

const bridgeState = "$SYS/broker/connection/+/state"

// waitAtBridge publishes on one side while the other one is away. A session there has it all afterwards.
func waitAtBridge(t *testing.T, from, to *broker.Broker, o outage) {
	t.Helper()
	topic := fmt.Sprintf("away/%s/%s", o.name, to.Kind())
	session := []string{"-c", "-i", "away-" + o.name, "-x", fmt.Sprint(sessionExpiry), "-t", topic + "/+", "-q", "2"}
	for range 2 { // mosquitto has a subscription on disk when the next client was answered
		mosquittoLeave(t, to, "mqttv5", session...)
	}
	o.down(to)
	for qos := 1; qos <= 2; qos++ {
		mosquittoPub(t, from, "mqttv311", fmt.Sprint(topic, "/", qos), "a\nb\nc\n", "-q", fmt.Sprint(qos), "-l")
	}
	to.Start()
	s, got := mosquittoSub(t, to, "mqttv5", "%t %p", session...), map[string]string{}
	for range 6 {
		name, payload, _ := strings.Cut(s.lines.next(t, fmt.Sprintf("line; so far %q", got)), " ")
		got[name] += payload
	}
	if want := map[string]string{topic + "/1": "abc", topic + "/2": "abc"}; !maps.Equal(got, want) {
		t.Errorf("%s has %q, want %q", to.Kind(), got, want)
	}
}

// waitRetained is waitAtBridge for a bridge that does not ask its other end to keep a session, as that of mosquitto 2.0.11 with MQTT 5: retained messages arrive.
func waitRetained(t *testing.T, from, to *broker.Broker, o outage) {
	t.Helper()
	o.down(to)
	publishAtBridge(t, from, "retained/"+o.name, "x")
	to.Start()
	bridged(t, to, "retained/"+o.name).want("1 retained/" + o.name + " x")
}

// bridged subscribes; lines begin with the RETAIN that messages were published with.
func bridged(t *testing.T, b *broker.Broker, filter string) *subscriber {
	t.Helper()
	return mosquittoSub(t, b, "mqttv5", "%r %t %p", "--retain-as-published", "-q", "1", "-t", filter)
}

func publishAtBridge(t *testing.T, b *broker.Broker, topic, payload string) {
	t.Helper()
	mosquittoPub(t, b, "mqttv311", topic, "", "-q", "1", "-r", "-m", payload)
}

// awaitLine takes lines until one ends with this payload.
func awaitLine(s *subscriber, payload string) {
	s.t.Helper()
	for line := ""; len(line) < 2 || line[len(line)-2:] != " "+payload; {
		line = s.lines.next(s.t, "payload "+payload)
	}
}

// crossBridge publishes on both sides in turn. What came twice, or back, would come before the next one.
func crossBridge(t *testing.T, cloud, edge *broker.Broker, topic string) {
	t.Helper()
	both := []*subscriber{bridged(t, cloud, topic+"/#"), bridged(t, edge, topic+"/#")}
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
