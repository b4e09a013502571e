package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MQTT 3 clients cannot announce a Receive Maximum. The mosquitto library before 2.0, and clients
// built on it, keep 20 incoming QoS 2 messages and lose any beyond that. The session therefore has
// at most Limits.OldSendWindow QoS 2 messages outstanding, and sends another after each PUBREL.
//
// The remaining messages occupy the send window as if they had been sent, but are held in memory.
// That way their deliveries can be recorded in batches, and messages for other topics do not wait
// for them.

// above this many bytes of held payloads, the send window counts as full
const maxHeldBytes = 256 << 10

// mqtt3QoS2 tracks the QoS 2 deliveries to an MQTT 3 client. link.mu guards it.
type mqtt3QoS2 struct {
	unreleased map[uint16]struct{} // packet IDs for which PUBLISH was sent but PUBREL was not
	held       []pendingDelivery   // messages that wait to be sent, in order
	heldBytes  int                 // total size of the payloads in held
}

// writeOrHoldLocked sends a message of any QoS. It holds a QoS 2 message if an MQTT 3 client
// already has too many in flight.
func (out *sender) writeOrHoldLocked(rec *store.Record, d *delivery, id uint16) {
	if d.qos < 2 {
		out.writeInOrderLocked(rec, d, id)
		return
	}
	switch o := &out.qos2.edit().mqtt3; {
	case out.version == mqtt.V5:
	case len(o.unreleased) >= out.env.opts.Limits.OldSendWindow:
		out.noteUnsentQoS2Locked(rec, d)
		o.held = append(o.held, pendingDelivery{delivery: *d, id: id, rec: *rec, perms: out.authz.perms.Load()})
		o.heldBytes += len(rec.Payload)
		return
	default:
		if o.unreleased == nil {
			o.unreleased = map[uint16]struct{}{}
		}
		o.unreleased[id] = struct{}{}
	}
	out.write(rec, d, id)
	out.noteSentQoS2Locked(rec, d)
}

// writePendingLocked continues a QoS 2 delivery that had to wait. The message is not sent if the
// client has lost permission to read it. It is also not sent if the client received it on an
// earlier connection and has acknowledged it in the meantime.
func (out *sender) writePendingLocked(b *pendingDelivery) {
	if e := out.window.Get(b.id); e != nil && !e.Released && !out.isRevokedLocked(b, e) {
		out.writeOrHoldLocked(&b.rec, &b.delivery, b.id)
	} else {
		out.noteSentQoS2Locked(&b.rec, &b.delivery)
	}
}

// writeHeldLocked sends the next held messages. It is called when PUBREL has been sent for the
// given packet ID, or when that delivery has ended.
func (out *sender) writeHeldLocked(id uint16) {
	if out.qos2.p == nil {
		return
	}
	o := &out.qos2.p.mqtt3
	delete(o.unreleased, id)
	for len(o.held) > 0 && len(o.unreleased) < out.env.opts.Limits.OldSendWindow && !out.hasEnded() {
		b := o.held[0]
		o.held[0] = pendingDelivery{}
		o.held = o.held[1:]
		o.heldBytes -= len(b.rec.Payload)
		out.writePendingLocked(&b)
	}
}
