package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const bridgeState = "$SYS/broker/connection/edge.cloud/state"

// asBridge makes a CONNECT look like that of a mosquitto bridge.
func asBridge(p *mqtt.Connect) {
	keep(p)
	p.Bridge = true
	p.HasWill, p.Will = true, mqtt.Will{QoS: 1, Retain: true, Topic: []byte(bridgeState), Payload: []byte("0")}
}

// A bridge does not receive its own messages, and the messages that it receives keep their RETAIN
// flag, even after it resumes its session. Its state message is retained.
func TestBridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311} {
			b := newBroker(t, func(b *broker) { b.caps = Capabilities{Retain: true, Will: true} })
			bridge, _ := b.connect(v, "edge.cloud", asBridge)
			other, _ := b.connect(mqtt.V311, "other")
			other.subscribe("$SYS/#", 1)
			bridge.subscribe("#", 1)
			// No Local is not allowed on a shared subscription
			if code := bridge.subscribe("$share/g/jobs", 1); code != 1 {
				t.Errorf("shared subscription of a bridge: %v", code)
			}
			bridge.publish(bridgeState, "1", 1, 1, retain)
			bridge.wantAck(mqtt.PUBACK, 1, mqtt.Success)
			other.wantPublish(bridgeState, "1", 1)
			for range 2 {
				bridge.publish("up", "x", 1, 2, retain)
				bridge.wantAck(mqtt.PUBACK, 2, mqtt.Success)
				other.publish("down", "y", 1, 3, retain)
				other.wantAck(mqtt.PUBACK, 3, mqtt.Success)
				if p := bridge.wantPublish("down", "y", 1); !p.Retain {
					t.Error("the bridge received a retained publish without RETAIN")
				} else {
					bridge.ack(mqtt.PUBACK, p.PacketID)
				}
				bridge.gone()
				other.wantPublish(bridgeState, "0", 1)
				bridge, _ = b.connect(v, "edge.cloud", asBridge)
			}
			late, _ := b.connect(mqtt.V311, "late")
			late.subscribe("$SYS/broker/connection/+/state", 1)
			if p := late.wantPublish(bridgeState, "0", 1); !p.Retain {
				t.Error("the bridge's state message is not retained")
			}
		}
	})
}

// Clients may not publish to any other $SYS topic, even one that resembles a bridge's state topic.
func TestBridgeStateOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.caps = Capabilities{Retain: true, Will: true} })
		for _, name := range []string{
			"$SYS/broker/connection//state", "$SYS/broker/connection/state", "$SYS/broker/connection/x",
			"$SYS/broker/connection/x/state/y", "$SYS/broker/version", "$SYS",
		} {
			will := func(p *mqtt.Connect) {
				asBridge(p)
				p.Will.Topic = []byte(name)
			}
			if _, ack := b.tryConnect(mqtt.V5, "w", will, func(p *mqtt.Connect) { p.Bridge = false }); ack.Code != mqtt.TopicNameInvalid {
				t.Errorf("will on %s: %v", name, ack.Code)
			}
			cl, _ := b.connect(mqtt.V5, "p")
			cl.publish(name, "", 1, 1, retain)
			cl.wantAck(mqtt.PUBACK, 1, mqtt.TopicNameInvalid)
		}
	})
}

// A bridge repeats its state after an error, which would store it again and again.
func TestBridgeStateNeedNotBeDurable(t *testing.T) {
	for err, isRepeated := range map[error]bool{store.ErrNotDurable: false, store.ErrUnavailable: true} {
		testutil.Simulate(t, err.Error(), func(t *testing.T) {
			b := newBroker(t, wrapping(func(s store.Store) store.Store { return failsSecondAppend{s, err, new(atomic.Int32)} }))
			c := b.attachBridge()
			if first, second := c.PublishState("state", "0"), c.PublishState("state", "1"); first != nil || (second != nil) != isRepeated {
				t.Errorf("publishing the states returned %v and %v", first, second)
			}
		})
	}
}
