package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Clients below MQTT 5 cannot say how many messages they take at a time. Mosquitto's library before 2.0, and what is built on it, keeps 20 messages of QoS 2 and loses those
// that come beyond. So the session sends Limits.OldSendWindow, and one more with each PUBREL. The others are in the window as if they had been sent, and wait here: their deliveries are recorded
// meanwhile, many at a time, and messages of other topics do not wait for them.

const maxHeldBytes = 256 << 10 // of payloads; with more held back, nothing is added to the window

// oldQoS2 is the QoS 2 messages under way to a client below MQTT 5; Client.mu guards it.
type oldQoS2 struct {
	unreleased map[uint16]struct{} // packet ids that were sent, and their PUBREL not
	held       []beginning         // messages to be sent, in order
	heldBytes  int                 // of their payloads
}

// writeOrHoldLocked is write for messages that may be of QoS 2.
func (c *Client) writeOrHoldLocked(rec *store.Record, d *delivery, id uint16) {
	o := &c.out.oldQoS2
	switch {
	case d.qos < 2:
		c.writeInOrderLocked(rec, d, id)
		return
	case c.version == mqtt.V5:
	case len(o.unreleased) >= c.m.opts.Limits.OldSendWindow:
		c.noteUnsent2Locked(rec.Topic, d)
		o.held = append(o.held, beginning{delivery: *d, id: id, rec: *rec, may: c.may.Load()})
		o.heldBytes += len(rec.Payload)
		return
	default:
		if o.unreleased == nil {
			o.unreleased = map[uint16]struct{}{}
		}
		o.unreleased[id] = struct{}{}
	}
	c.write(rec, d, id)
	c.noteSent2Locked(rec.Topic, d)
}

// writeBegunLocked continues a QoS 2 delivery that had to wait. It is not sent if the client has
// acknowledged it from an earlier connection in the meantime, or may no longer read it.
func (c *Client) writeBegunLocked(b *beginning) {
	if e := c.out.window.Get(b.id); e != nil && !e.Released && !c.isWithdrawnLocked(b, e) {
		c.writeOrHoldLocked(&b.rec, &b.delivery, b.id)
	} else {
		c.noteSent2Locked(b.rec.Topic, &b.delivery)
	}
}

// writeHeldLocked is called when the PUBREL of id was sent, or its exchange has ended: the next message that was held back follows.
func (c *Client) writeHeldLocked(id uint16) {
	o := &c.out.oldQoS2
	delete(o.unreleased, id)
	for len(o.held) > 0 && len(o.unreleased) < c.m.opts.Limits.OldSendWindow && !c.ended {
		b := o.held[0]
		o.held[0] = beginning{}
		o.held = o.held[1:]
		o.heldBytes -= len(b.rec.Payload)
		c.writeBegunLocked(&b)
	}
}
