package model

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// These rules follow docs/reference/libraries.md.

// skipGrace is how long an MQTT 3 connection lasts after a message that gets no answer.
const skipGrace = 5 * time.Second

// addOversized lets clients send messages that the broker has to skip.
func (g *generator) addOversized() {
	for i, s := range g.script {
		if s.verb() == "publish" && g.chance(5) {
			g.script[i] = slices.Insert(s, 2, "oversized")
		}
	}
}

// sendOversized sends a message above maxPacketSizeInByte. The message is not in the history, so
// any subscriber that received it would find it corrupt. In MQTT 3, it is not among the requests
// either, which makes any acknowledgment a stray one.
func (c *client) sendOversized(s step) {
	if c.conn == nil {
		return
	}
	p := &mqtt.Publish{
		Topic: []byte(cmp.Or(s.text("topic"), "a/1")), Payload: bytes.Repeat([]byte("x"), maxPacket), QoS: byte(s.number("qos")),
	}
	switch {
	case p.QoS == 0:
	case c.version == mqtt.V5:
		p.PacketID = c.begin(&request{oversized: true}).id
	default:
		p.PacketID = math.MaxUint16 - uint16(len(c.skips))
		c.conn.skipped = cmp.Or(c.conn.skipped, c.w.now())
	}
	c.skips = append(c.skips, at(c.w.now()))
	c.send(p)
}

// isTemporary reports whether a code in CONNACK or DISCONNECT stands for an outage or a limit.
func isTemporary(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{
		mqtt.UnspecifiedError, mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.QuotaExceeded,
	}, code)
}

// checkLenientConnection requires that no packet makes a library give up for a temporary cause,
// and that no client waits forever for the answer to a skipped message.
func (o *oracle) checkLenientConnection(d *device, c *connection) {
	switch {
	case c.connack != nil && isTemporary(c.connack.Code):
		o.report("temporary cause in CONNACK", "%s at %v: %v", d.name, c.opened.to, c.connack.Code)
	case isTemporary(c.reason):
		o.report("temporary cause in DISCONNECT", "%s at %v: %v", d.name, c.ended.to, c.reason)
	case c.skipped != 0 && d.deadline(o.settled(d.site, d.deadline(c.skipped))+skipGrace) < min(c.ended.from, o.end):
		o.report("connection outlasts a skipped message", "%s since %v", d.name, c.skipped)
	}
}

// mayEndForSkip reports whether the broker had to close the connection, because MQTT 3 has no other
// way to refuse a message that is too large.
func (c *connection) mayEndForSkip() bool { return c.skipped != 0 && c.ended.to >= c.skipped+skipGrace }

type copyOf struct {
	message *message
	id      uint32
}

// copyID returns the subscription identifier for which d may be one of several copies, or 0.
func (d *delivery) copyID() uint32 {
	if len(d.ids) == 1 {
		return d.ids[0]
	}
	return 0
}

// withQoSOfOtherCopies returns d with the highest QoS that a copy of its message may have had. A
// QoS 0 copy waits in the log together with the others.
func (d *delivery) withQoSOfOtherCopies() *delivery {
	highest := *d
	for _, sub := range d.session.subscriptions {
		if d.copyID() != 0 && !sub.shared() && sub.mayGet(d.message) {
			highest.qos = max(highest.qos, min(sub.qos, d.message.qos))
		}
	}
	return &highest
}

// checkIdentifiers requires that a packet names at most one subscription.
func (o *oracle) checkIdentifiers(d *delivery) {
	if len(d.ids) > 1 {
		o.report("wrong identifiers", "%s received %v with %v", d.session.device.name, d.message, d.ids)
	}
}

// checkLenientSuback requires that a subscription outlasts a full disk. A client of the model never
// has enough of them to reach the limit of those that may wait.
func (o *oracle) checkLenientSuback(sub *subscription) {
	d := sub.session.device
	if !o.mustBeGranted(sub) || d.site.faultsExcept(d.site.fills).overlaps(sub.requested) {
		return
	}
	due := o.settled(d.site, d.deadline(sub.requested.from))
	// Before an MQTT 3 client is disconnected for a refused publish, its subscriptions are refused.
	canceled := d.version != mqtt.V5 && sub.via.ending == closed && sub.via.ended.overlaps(at(sub.requested.to))
	for _, later := range sub.session.subscriptions[slices.Index(sub.session.subscriptions, sub):] {
		canceled = canceled || (later.name == sub.name && later.unsubscribed && later.requested.from <= sub.requested.to)
	}
	switch {
	case sub.refused && !canceled:
		o.report("subscription refused on a full disk", "%s to %s at %v", d.name, sub.name, sub.requested.from)
	case d.deadline(due) < min(sub.requested.to, sub.via.ended.from, o.end):
		o.report("subscription not acknowledged", "%s to %s at %v", d.name, sub.name, sub.requested.from)
	}
}
