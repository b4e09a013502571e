package session

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// oldWindow is the default of Limits.OldSendWindow.
const oldWindow = 20

// Clients below MQTT 5 get 20 messages of QoS 2 at a time, also of what is sent again, and all in order. Neither messages of QoS 1 nor MQTT 5 clients wait.
func TestOldClientsGet20(t *testing.T) {
	const many = 50
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		old, _ := b.connect(v, "old", keep)
		old.subscribe("1", 1)
		old.subscribe("2", 2)
		window := oldWindow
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
}

// A client that comes back may acknowledge what it has from its earlier connection before that is sent again. It does not come a second time then.
func TestHeldMessageIsAcknowledged(t *testing.T) {
	b := newBroker(t)
	pub, _ := b.connect(mqtt.V5, "pub")
	old, _ := b.connect(mqtt.V311, "old", keep)
	old.subscribe("t", 2)
	old.subscribe("last", 1)
	var ids []uint16
	for i := range oldWindow + 2 {
		pub.send("t", fmt.Sprint(i), 2)
	}
	for i := range oldWindow {
		ids = append(ids, old.wantPublish("t", fmt.Sprint(i), 2).PacketID)
	}
	pub.send("last", "", 1)
	old.ack(mqtt.PUBACK, old.wantPublish("last", "", 1).PacketID) // it does not wait; those before it have their ids

	held := ids[oldWindow-1] + 1 // ids follow one another
	old.ack(mqtt.PUBREC, held)
	old.wantAck(mqtt.PUBREL, held, mqtt.Success)
	old.ack(mqtt.PUBREC, ids[0])
	old.wantAck(mqtt.PUBREL, ids[0], mqtt.Success)
	if p := old.wantPublish("t", fmt.Sprint(oldWindow+1), 2); p.PacketID != held+1 {
		t.Errorf("packet id %d", p.PacketID)
	}
	old.nothing()
}

// Who has newer clients raises that.
func TestOldClientsGetWhatIsSet(t *testing.T) {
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
}
