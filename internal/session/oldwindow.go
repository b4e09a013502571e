package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Clients below MQTT 5 cannot say how many messages they take at a time. Mosquitto's library before 2.0, and what is built on it, keeps 20 messages of QoS 2 and loses those
// that come beyond. So the session sends Limits.OldSendWindow, and one more with each PUBREL. The others are in the window as if they had been sent, and wait here: their deliveries are recorded
// meanwhile, many at a time, and messages of other topics do not wait for them.

const maxHeldBytes = 256 << 10 // of payloads; with more held back, nothing is added to the window

// oldQoS2 is the QoS 2 messages under way to a client below MQTT 5; link.mu guards it.
type oldQoS2 struct {
	unreleased map[uint16]struct{} // packet ids that were sent, and their PUBREL not
	held       []beginning         // messages to be sent, in order
	heldBytes  int                 // of their payloads
}

// writeOrHoldLocked is write for messages that may be of QoS 2.
func (out *sender) writeOrHoldLocked(rec *store.Record, d *delivery, id uint16) {
	o := &out.oldQoS2
	switch {
	case d.qos < 2:
		out.writeInOrderLocked(rec, d, id)
		return
	case out.version == mqtt.V5:
	case len(o.unreleased) >= out.env.opts.Limits.OldSendWindow:
		out.noteUnsent2Locked(rec.Topic, d)
		o.held = append(o.held, beginning{delivery: *d, id: id, rec: *rec, may: out.authz.may.Load()})
		o.heldBytes += len(rec.Payload)
		return
	default:
		if o.unreleased == nil {
			o.unreleased = map[uint16]struct{}{}
		}
		o.unreleased[id] = struct{}{}
	}
	out.write(rec, d, id)
	out.noteSent2Locked(rec.Topic, d)
}

// writeBegunLocked continues a QoS 2 delivery that had to wait. It is not sent if the client has
// acknowledged it from an earlier connection in the meantime, or may no longer read it.
func (out *sender) writeBegunLocked(b *beginning) {
	if e := out.window.Get(b.id); e != nil && !e.Released && !out.isWithdrawnLocked(b, e) {
		out.writeOrHoldLocked(&b.rec, &b.delivery, b.id)
	} else {
		out.noteSent2Locked(b.rec.Topic, &b.delivery)
	}
}

// writeHeldLocked is called when the PUBREL of id was sent, or its exchange has ended: the next message that was held back follows.
func (out *sender) writeHeldLocked(id uint16) {
	o := &out.oldQoS2
	delete(o.unreleased, id)
	for len(o.held) > 0 && len(o.unreleased) < out.env.opts.Limits.OldSendWindow && !out.hasEnded() {
		b := o.held[0]
		o.held[0] = beginning{}
		o.held = o.held[1:]
		o.heldBytes -= len(b.rec.Payload)
		out.writeBegunLocked(&b)
	}
}
