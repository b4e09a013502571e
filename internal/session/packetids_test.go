package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A packet ID can be reused for a QoS 2 message while the last Progress still lists it for an
// acknowledged QoS 1 message. After a crash, the ID belongs to the QoS 2 message. That message is
// not lost, and the QoS 1 message is not resent under the unreleased ID [MQTT-2.2.1-4].
func TestPacketIDReusedForQoS2BeforeProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.ProgressInterval = time.Hour })
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/#", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/other", "old 1", 1)
		sub.wantPublish("t/other", "old 1", 1)
		pub.send("t", "old 2", 2)
		sub.wantPublish("t", "old 2", 2)
		b.crash()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", "old 2", 2)
		// it gets a new ID, higher than that of the later message
		again := sub.wantPublish("t/other", "old 1", 1)
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("t/other", "old 1", 1))
		sub.wantPublish("t", "old 2", 2)
		pub, _ = b.connect(mqtt.V5, "pub")
		pub.send("t", "new", 2)
		first := sub.wantPublish("t", "new", 2)
		if first.PacketID != again.PacketID {
			t.Fatalf("got packet ID %d, but the test needs the freed ID %d to be reused", first.PacketID, again.PacketID)
		}
		b.crash()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		old := sub.wantPublish("t", "old 2", 2)
		p := sub.wantPublish("t", "new", 2)
		sub.accept(old)
		if !p.Dup || p.PacketID != first.PacketID {
			t.Errorf("DUP %v, packet ID %d, want %d", p.Dup, p.PacketID, first.PacketID)
		}
		sub.accept(p)
		sub.nothing()
	})
}

// The completion of a QoS 2 delivery reaches the session log before the next delivery with the same
// packet ID. If the order were reversed, the completion would apply to the new delivery.
//
// The test uses the real clock, because the new delivery waits for the mutex changeMu.
func TestPacketIDReusedAfterDone2(t *testing.T) {
	h, with := hooked()
	b := newBroker(t, onRealClock, with)
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.subscribe("t", 2)
	pub, _ := b.connect(mqtt.V5, "pub")
	pub.send("t", "in flight", 1)
	sub.wantPublish("t", "in flight", 1)
	pub.send("t", "ends", 2)
	ends := sub.wantPublish("t", "ends", 2)
	sub.ack(mqtt.PUBREC, ends.PacketID)
	sub.wantAck(mqtt.PUBREL, ends.PacketID, mqtt.Success)
	sub.gone()

	sub, _ = b.connect(mqtt.V5, "sub", keep)
	sub.wantAck(mqtt.PUBREL, ends.PacketID, mqtt.Success)
	sub.wantPublish("t", "in flight", 1) // the next packet ID follows this message's ID
	came, release := h.hold(t, store.Done2, "sub")
	b.open.Go(func() { sub.ack(mqtt.PUBCOMP, ends.PacketID) })
	wait(t, "the Done2 change", came)
	pub.send("t", "begins", 2)
	sub.nothing()
	release()
	begins := sub.wantPublish("t", "begins", 2)
	if begins.PacketID != ends.PacketID {
		t.Fatalf("got packet ID %d, but the test needs the freed ID %d to be reused", begins.PacketID, ends.PacketID)
	}
	b.crash()

	sub, _ = b.connect(mqtt.V5, "sub", keep)
	sub.wantPublish("t", "in flight", 1)
	if p := sub.wantPublish("t", "begins", 2); !p.Dup || p.PacketID != begins.PacketID {
		t.Errorf("DUP %v, packet ID %d, want %d", p.Dup, p.PacketID, begins.PacketID)
	}
}
