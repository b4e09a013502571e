package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// mqtt3Window is the default of Limits.OldSendWindow.
const mqtt3Window = 20

// MQTT 3 clients have at most 20 QoS 2 messages in flight, including resends, and receive them in
// order. The limit does not apply to QoS 1 messages or MQTT 5 clients.
func TestMQTT3QoS2Window(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = 50
		for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			old, _ := b.connect(v, "old", keep)
			old.subscribe("1", 1)
			old.subscribe("2", 2)
			window := mqtt3Window
			if v == mqtt.V5 {
				window = many
			}
			for i := range many {
				pub.send("2", fmt.Sprint(i), 2)
			}
			for _, again := range []bool{false, true} {
				if again {
					old.gone()
					old, _ = b.connect(v, "old", keep)
				}
				var got []*mqtt.Publish
				for i := range window {
					got = append(got, old.wantPublish("2", fmt.Sprint(i), 2))
				}
				pub.send("1", "does not wait", 1)
				old.ack(mqtt.PUBACK, old.wantPublish("1", "does not wait", 1).PacketID)
				old.nothing()
				for i := 0; again && i < many; i++ {
					old.accept(got[i])
					if len(got) < many {
						got = append(got, old.wantPublish("2", fmt.Sprint(len(got)), 2))
					}
				}
			}
			old.nothing()
		}
	})
}

// A reconnected client may acknowledge a message from its earlier connection while the resend is
// still held. The message is then not sent again.
func TestHeldMessageIsAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		old, _ := b.connect(mqtt.V311, "old", keep)
		old.subscribe("t", 2)
		old.subscribe("last", 1)
		var ids []uint16
		for i := range mqtt3Window + 2 {
			pub.send("t", fmt.Sprint(i), 2)
		}
		for i := range mqtt3Window {
			ids = append(ids, old.wantPublish("t", fmt.Sprint(i), 2).PacketID)
		}
		pub.send("last", "", 1)
		// QoS 1 is not held, so the earlier messages now have their packet IDs
		old.ack(mqtt.PUBACK, old.wantPublish("last", "", 1).PacketID)
		old.gone()
		old, _ = b.connect(mqtt.V311, "old", keep)
		for i := range mqtt3Window {
			old.wantPublish("t", fmt.Sprint(i), 2)
		}

		held := ids[mqtt3Window-1] + 1 // packet IDs are sequential
		old.ack(mqtt.PUBREC, held)
		old.wantAck(mqtt.PUBREL, held, mqtt.Success)
		old.ack(mqtt.PUBREC, ids[0])
		old.wantAck(mqtt.PUBREL, ids[0], mqtt.Success)
		if p := old.wantPublish("t", fmt.Sprint(mqtt3Window+1), 2); p.PacketID != held+1 {
			t.Errorf("unexpected packet ID %d", p.PacketID)
		}
		old.nothing()
	})
}

// The QoS 2 limit for MQTT 3 clients is configurable.
func TestMQTT3QoS2WindowIsConfigurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.m.opts.Limits.OldSendWindow = 30
		pub, _ := b.connect(mqtt.V5, "pub")
		old, _ := b.connect(mqtt.V311, "old")
		old.subscribe("t", 2)
		for i := range 31 {
			pub.send("t", fmt.Sprint(i), 2)
		}
		for i := range 30 {
			old.wantPublish("t", fmt.Sprint(i), 2)
		}
		old.nothing()
	})
}
