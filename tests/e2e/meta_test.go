package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Later subscribers receive the last retained message of a topic, even after a restart or kill -9,
// until an empty message removes it.
func TestRetained(t *testing.T) {
	for _, o := range outages() {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			b := broker.Start(t, durable())
			forEachInTurn(t, func(t *testing.T, l library, v mqtt.Version) {
				topic, pub := fmt.Sprint(l.name, v), l.open(t, b)()
				mustConnect(t, pub, connectOptions{version: v, id: topic + "-pub"})
				for qos := range byte(3) {
					name := fmt.Sprint(topic, "/", qos)
					mustPublish(t, pub, message{Topic: name, QoS: qos, Retain: true, Payload: []byte("old")})
					mustPublish(t, pub, message{Topic: name, QoS: qos, Retain: true, Payload: []byte("new")})
				}
				mustPublish(t, pub, message{Topic: topic + "/ended", QoS: 1, Retain: true, Payload: []byte("x")})
				mustPublish(t, pub, message{Topic: topic + "/ended", QoS: 1, Retain: true, Payload: []byte{}})
				mustDisconnect(t, pub)
			})
			o.down(b)
			b.Start()
			forEachInTurn(t, func(t *testing.T, l library, v mqtt.Version) {
				topic, sub := fmt.Sprint(l.name, v), l.open(t, b)()
				mustConnect(t, sub, connectOptions{version: v, id: topic + "-sub"})
				mustSubscribe(t, sub, topic+"/+", 2)
				for qos := range byte(3) {
					wantRetained(t, sub, fmt.Sprint(topic, "/", qos), qos, "new")
				}
				mustPublish(t, sub, message{Topic: topic + "/live", QoS: 1, Retain: true, Payload: []byte("live")})
				wantText(t, sub, topic+"/live", 1, "live")
			})
		})
	}
}

// forEachInTurn is like forEach, but runs the subtests sequentially, so all of them have finished
// when it returns.
func forEachInTurn(t *testing.T, f func(t *testing.T, l library, v mqtt.Version)) {
	t.Helper()
	for _, l := range libraries() {
		for _, v := range l.versions {
			t.Run(fmt.Sprintf("%s/%s", l.name, v), func(t *testing.T) { f(t, l, v) })
		}
	}
}

// A will is published, after its delay, when the connection ends without a DISCONNECT. It is not
// published after a DISCONNECT.
func TestWill(t *testing.T) {
	b := broker.Start(t, broker.Options{})
	forEach(t, func(t *testing.T, l library, v mqtt.Version) {
		open, topic := l.open(t, b), prefix(t)
		watch, dies, leaves, later := open(), open(), open(), open()
		mustConnect(t, watch, connectOptions{version: v, id: topic + "-watch"})
		mustSubscribe(t, watch, topic+"/#", 2)
		will := func(name string) *message {
			return &message{Topic: topic + "/" + name, QoS: 1, Retain: true, Payload: []byte("gone")}
		}
		mustConnect(t, leaves, connectOptions{version: v, id: topic + "-leaves", will: will("leaves")})
		mustDisconnect(t, leaves)
		mustConnect(t, dies, connectOptions{version: v, id: topic + "-dies", will: will("dies")})
		if err := dies.drop(); err != nil {
			t.Fatal(err)
		}
		wantText(t, watch, topic+"/dies", 1, "gone")
		if v == mqtt.V5 {
			mustConnect(t, later, connectOptions{version: v, id: topic + "-later", persistent: true, will: will("later"), willDelay: 1})
			if err := later.drop(); err != nil {
				t.Fatal(err)
			}
			wantText(t, watch, topic+"/later", 1, "gone")
		}
		sub := open()
		mustConnect(t, sub, connectOptions{version: v, id: topic + "-sub"})
		mustSubscribe(t, sub, topic+"/dies", 1)
		wantRetained(t, sub, topic+"/dies", 1, "gone")
	})
}

// If the broker is killed or stopped, the wills of the clients that were connected are published
// once after it restarts.
func TestWillOverOutage(t *testing.T) {
	for _, o := range outages() {
		t.Run(o.name, func(t *testing.T) {
			forEach(t, func(t *testing.T, l library, v mqtt.Version) {
				options := durable()
				options.Set = []string{"willGrace=1s"}
				b := broker.Start(t, options)
				open, topic := l.open(t, b), prefix(t)
				watch := connectOptions{version: v, id: topic + "-watch", persistent: true}
				sub := open()
				mustConnect(t, sub, watch)
				mustSubscribe(t, sub, topic+"/#", 1)
				mustDisconnect(t, sub)
				will := &message{Topic: topic + "/will", QoS: 1, Payload: []byte("gone")}
				mustConnect(t, open(), connectOptions{version: v, id: topic + "-c", will: will})
				o.down(b)
				b.Start()
				pub := open()
				mustConnect(t, pub, connectOptions{version: v, id: topic + "-pub"})
				sub = open()
				mustConnect(t, sub, watch)
				wantText(t, sub, topic+"/will", 1, "gone")
				mustPublish(t, pub, message{Topic: topic + "/last", QoS: 1, Payload: []byte("x")})
				wantText(t, sub, topic+"/last", 1, "x")
			})
		})
	}
}

// With enableMetaModule=false, will messages and RETAIN are refused at every QoS, with a reason
// code if the MQTT version has one. Nothing is stored or delivered, and an existing connection with
// the same client ID is unaffected. The log names the client, the topic, and the setting that
// enables the feature.
func TestMetaOff(t *testing.T) {
	b := broker.Start(t, broker.Options{Set: []string{"enableMetaModule=false"}, AllowErrors: true})
	forEachInTurn(t, func(t *testing.T, l library, v mqtt.Version) {
		open, topic := l.open(t, b), prefix(t)
		watch := open()
		mustConnect(t, watch, connectOptions{version: v, id: topic + "-watch"})
		mustSubscribe(t, watch, topic+"/#", 2)
		for _, retain := range []bool{false, true} {
			_, err := open().connect(connectOptions{
				version: v, id: topic + "-watch", will: &message{Topic: topic + "/will", QoS: 1, Retain: retain, Payload: []byte("x")},
			})
			want := []refused{5, refused(mqtt.NotAuthorized)}
			if v == mqtt.V5 {
				want = []refused{refused(mqtt.ImplementationSpecific)}
				if retain {
					want = []refused{refused(mqtt.RetainNotSupported)}
				}
			}
			if got := refused(0); !errors.As(err, &got) || !slices.Contains(want, got) {
				t.Errorf("CONNECT with a will (retain %v) returned %v, want one of the codes %v", retain, err, want)
			}
		}
		for qos := range byte(3) {
			for _, payload := range []string{"x", ""} {
				pub := open()
				mustConnect(t, pub, connectOptions{version: v, id: fmt.Sprintf("%s-pub%d%s", topic, qos, payload)})
				m := message{Topic: topic + "/retained", QoS: qos, Retain: true, Payload: []byte(payload)}
				if l.knowsRetain && v == mqtt.V5 { // the library refuses to send a retained message
					if _, err := pub.publish(m); err == nil {
						t.Errorf("QoS %d: the library published a retained message", qos)
					}
					continue
				}
				go pub.publish(m) //nolint:errcheck // the broker disconnects without replying
				code := pub.inbox().downs.next(t, "disconnect of the publisher")
				if v == mqtt.V5 && code != byte(mqtt.RetainNotSupported) {
					t.Errorf("QoS %d: disconnected with %#x, want Retain Not Supported", qos, code)
				}
			}
		}
		mustPublish(t, watch, message{Topic: topic + "/last", QoS: 1, Payload: []byte("last")})
		wantText(t, watch, topic+"/last", 1, "last")
	})
	// Use a raw client, because some libraries refuse to send a retained message to this broker.
	raw := mqtttest.Connect(t, b.TCP, mqtttest.Hello("raw"))
	raw.MustSend(&mqtt.Publish{Topic: []byte("raw/retained"), Retain: true})
	raw.ReadToEnd()
	log := b.Log()
	for _, want := range []string{"level=ERROR", "enableMetaModule=true", "client=", "/will", "/retained"} {
		if !strings.Contains(log, want) {
			t.Errorf("the log does not contain %q:\n%s", want, log)
		}
	}
}
