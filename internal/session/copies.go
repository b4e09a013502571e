package session

import (
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A message that matches subscriptions with different identifiers is sent once for each of them
// [MQTT-3.3.4-5]. Node-RED drops a message that has several, and libmosquitto disconnects. All
// copies enter the send window together, so the stored progress passes the message only when it
// lists every copy that is not acknowledged. The copies for which the client has no room yet wait
// in memory.
//
// store.Session.Sent2 keeps a message from starting twice, so it must not pass one whose copies are
// only partly recorded. The QoS 2 copies therefore share one Send2 change, which follows a Progress
// change with the QoS 1 copies. None of them is sent before that.

// maxCopies limits the packets for one message. The last one carries the remaining identifiers.
const maxCopies = 16

// sendsCopies reports whether the client gets a packet for each identifier. An MQTT 3 client can
// resume a session that has identifiers, but never sees them.
func (out *sender) sendsCopies() bool { return out.version == mqtt.V5 }

// splitLocked applies the rule again for each of the given identifiers, which are sorted, so that
// each copy has the QoS and the options of its own subscriptions [MQTT-3.3.4-2]. The result is
// valid until the next merge.
func (out *sender) splitLocked(rec *store.Record, subs []*router.Subscription, ids []uint32) []delivery {
	buffers := out.merged.edit()
	copies := buffers.copies[:0]
	unused := slices.Grow(buffers.copyIDs[:0], len(subs))
	buffers.copyIDs = unused
	limit := min(maxCopies, math.MaxUint16-out.window.Len()) // each copy needs a packet ID

	// The first round is for the subscriptions without an identifier.
	for i := -1; i < len(ids) && len(copies) < limit; i++ {
		var id uint32
		if i >= 0 {
			id = ids[i]
		}
		c := delivery{copy: store.CopyFor(id), ids: unused}
		if len(copies) == limit-1 {
			c.copy = store.CopyFrom(id)
		}
		// The implicit p2p subscription raises the QoS of every copy, but gets none of its own.
		if c.apply(rec, subs, out.subs, out.origin, out.retained.sentEarly) == selected && !c.p2p {
			copies, unused = append(copies, c), c.ids[len(c.ids):]
		}
	}
	buffers.copies = copies
	return copies
}

// countPackets returns the number of packets that d consists of.
func (d *delivery) countPackets() int { return max(len(d.copies), 1) }

// packet returns one of the copies of d, or d itself if it has none.
func (d *delivery) packet(i int) *delivery {
	if len(d.copies) == 0 {
		return d
	}
	return &d.copies[i]
}

// setQoS overrides the result of the rule, for a message whose QoS was decided earlier.
func (d *delivery) setQoS(qos byte) {
	d.qos = qos
	for i := range d.copies {
		d.copies[i].qos = qos
	}
}

// narrowTo reduces the delivery of a whole message to a copy that was sent earlier.
func (d *delivery) narrowTo(sent store.Copy) {
	if i := slices.IndexFunc(d.copies, func(c delivery) bool { return c.copy == sent }); i >= 0 {
		*d = d.copies[i]
		return
	}

	// The subscription has changed or ended, this node sends no copies, or the message is retained.
	d.copies = nil
	d.ids = slices.DeleteFunc(d.ids, func(id uint32) bool { return !sent.Includes(id) })
	if id, only := sent.Only(); only && id != 0 {
		d.ids = append(d.ids[:0], id)
	}
}

// writeCopiesLocked replaces the entry of a whole message in the window with an entry for each
// copy, and sends the copies for which the client has room.
func (out *sender) writeCopiesLocked(rec *store.Record, d *delivery, whole inflight.Entry) {
	needsRecord := out.needsRecord(d)
	if needsRecord { // the copies wait for it like later messages on their topic
		out.order.noteUnsentLocked(rec, d)
	}

	var waiting []pendingDelivery
	var toRecord []uint16
	reusesID := true
	for i := range d.copies {
		c := &d.copies[i]
		if c.qos == 0 {
			if !d.dup || needsRecord || c.queued { // otherwise, QoS 0 means at most once
				out.order.writeLocked(rec, c, 0)
			}
			continue
		}

		e := whole
		e.QoS, e.Copy, c.dup = c.qos, c.copy, d.dup && !out.needsRecord(c)
		if e.QoS != whole.QoS {
			out.progress.trackLocked(&e, rec.Topic)
		}
		if reusesID {
			*out.window.Get(e.PacketID), reusesID = e, false
		} else {
			e.PacketID = out.window.AddCopy(e)
		}
		if out.needsRecord(c) {
			toRecord = append(toRecord, e.PacketID)
		}

		switch {
		case out.countUnacknowledgedLocked() <= out.window.limit || e.PacketID == whole.PacketID: // [MQTT-3.3.4-9]
			out.order.writeLocked(rec, c, e.PacketID)
		case len(waiting) == 0:
			waiting = append(waiting, out.postponeLocked(rec, c, e.PacketID))
		default: // shares the first one's copy of the record
			b := waiting[0]
			b.delivery, b.id = *c, e.PacketID
			b.ids = slices.Clone(c.ids)
			waiting = append(waiting, b)
		}
	}
	if needsRecord {
		out.qos2.startLocked(rec, d, toRecord...)
	}
	out.order.holdCopiesLocked(waiting)
}

// holdCopiesLocked keeps the copies of a message until the client has room for them. No other QoS 1
// or 2 delivery starts before they are sent; see isFullLocked. The last one counts as unsent, which
// holds back the QoS 0 messages on their topic.
func (o *ordering) holdCopiesLocked(copies []pendingDelivery) {
	if len(copies) > 0 {
		last := &copies[len(copies)-1]
		o.noteUnsentLocked(&last.rec, &last.delivery)
		o.state.edit().copies = copies
	}
}

func (o *ordering) holdsCopiesLocked() bool { return o.state.p != nil && len(o.state.p.copies) > 0 }

// sendCopiesLocked sends the held copies for which acknowledgments have made room.
func (o *ordering) sendCopiesLocked() {
	for o.holdsCopiesLocked() {
		s := o.state.edit()
		b := s.copies[0]
		hasRoom := o.out.countUnacknowledgedLocked()-len(s.copies) < o.out.window.limit
		// If an older message on the topic is unsent, or the copies are not recorded yet, the first
		// copy is unsent too. Its acknowledgment leads to another call.
		t := s.unsent[b.rec.Topic]
		if !hasRoom || t.begun-t.sent > 1 {
			return
		}

		s.copies = s.copies[1:]
		if len(s.copies) == 0 {
			s.copies = nil
		}
		if o.out.mayContinueLocked(&b) {
			o.out.writeLocked(&b.rec, &b.delivery, b.id)
		}
		o.noteSentLocked(&b.rec, &b.delivery)
		o.out.releasePayloadsLocked()
	}
}
