package bridge

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
)

// enqueue accepts a message from the session.
func (r *relay) enqueue(m *message, now time.Time) {
	var mapped bool
	m.topic, mapped = r.out.translate(string(m.Topic))
	switch {
	case m.malformed || !mapped:
		r.dropOutgoing(m, DropUnmapped, "no topic rule maps the message to a valid topic")
	case r.remote == nil && r.state != Connecting && !r.keepsOffline(m):
		r.dropOffline(m)
	default:
		r.outbox.add(m, now)
	}
}

// keepsOffline reports whether a message waits for the next connection.
func (r *relay) keepsOffline(m *message) bool {
	if m.QoS == 0 {
		return r.state == Idle
	}
	// a QoS 2 exchange that has started must be completed, or its packet ID stays in use
	return r.state == Idle || !r.config.LocalCleanSession || m.QoS == 2 && m.Dup
}

// dropUnkept drops the queued messages that do not wait for the next connection.
func (r *relay) dropUnkept() {
	r.outbox.queued = slices.DeleteFunc(r.outbox.queued, func(m *message) bool {
		keep := r.keepsOffline(m)
		if !keep {
			r.dropOffline(m)
		}
		return !keep
	})
}

// countOutgoing records that m is not forwarded, for this bridge's metrics and in the node's
// ledger.
func (r *relay) countOutgoing(m *message, kind Drop) {
	r.counters.dropped[kind].Add(1)
	r.local.session.Drop(&m.Publish, [dropReasons]drop.Reason{
		DropOffline: drop.BridgeOffline, DropExpired: drop.BridgeExpired, DropTooLarge: drop.BridgeTooLarge,
		DropRefused: drop.BridgeRefused, DropUnmapped: drop.BridgeUnmapped,
	}[kind])
}

func (r *relay) dropOffline(m *message) {
	r.replay.missed = r.replay.missed || m.Retain
	r.countOutgoing(m, DropOffline)
	r.complete(m)
}

func (r *relay) dropOutgoing(m *message, kind Drop, reason string) {
	r.countOutgoing(m, kind)
	r.logDrop("out", string(m.Topic), reason)
	r.complete(m)
}

// complete ends the session's delivery of a message that is not in the outbox.
func (r *relay) complete(m *message) {
	switch {
	case m.stage != stagePublishing:
		r.local.submit(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: m.PacketID})
	case m.QoS == 2: // a PUBREC with an error ends the exchange in one step [MQTT-4.3.3-4]
		r.local.submit(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: m.PacketID, Code: mqtt.ImplementationSpecific})
	case m.QoS == 1:
		r.local.submit(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID})
	}
	r.local.release(m)
}

// sendQueued sends the queued messages that the remote broker has room for.
func (r *relay) sendQueued() {
	c, o := r.remote, &r.outbox
	for len(c.out) < batchBytes && !r.echoes.full() {
		i := r.suspect.next(o)
		if i < 0 || o.queued[i].QoS > 0 && len(o.flight) >= c.window { // [MQTT-3.3.4-7]
			return
		}
		r.active = time.Now()
		r.sendMessage(removeAt(&o.queued, i))
	}
}

func (r *relay) sendMessage(m *message) {
	c, p := r.remote, m.Publish
	if p.HasMessageExpiry { // [MQTT-3.3.2-6]
		waited := uint32(r.active.Sub(m.arrived) / time.Second)
		if waited > p.MessageExpiry && (m.QoS < 2 || !m.Dup) { // [MQTT-3.3.2-5] [MQTT-4.3.3-7]
			r.suspect.interrupted()
			r.countOutgoing(m, DropExpired)
			r.complete(m)
			return
		}
		p.MessageExpiry = max(p.MessageExpiry-min(waited, p.MessageExpiry), 1)
	}
	p.Topic, p.QoS, p.Retain = []byte(m.topic), min(p.QoS, c.maxQoS), p.Retain && c.retain
	p.Dup = p.Dup && p.QoS > 0 // [MQTT-3.3.1-2]
	start := len(c.out)
	c.out = p.Append(c.out, c.version)
	if size := len(c.out) - start; size > c.maxPacket { // [MQTT-3.2.2-15]
		c.out = c.out[:start]
		r.suspect.interrupted()
		r.dropOutgoing(m, DropTooLarge, fmt.Sprintf("the packet exceeds the limit of %d bytes", c.maxPacket))
		return
	}
	// A resent message expects no second echo. That may let a duplicate through, whereas an echo
	// that never comes could cancel another client's message.
	if !m.wasSent && r.setup.isEchoed(m.topic) {
		r.echoes.expect(m.topic, m.Payload)
	}
	if p.QoS == 0 {
		r.counters.sent.Add(1)
		r.complete(m)
		return
	}
	m.Dup, m.wasSent, m.sentQoS = true, true, p.QoS
	r.outbox.flight = append(r.outbox.flight, m)
}

// handleAck handles a PUBACK, PUBREC or PUBCOMP from the remote broker.
func (r *relay) handleAck(a *mqtt.Ack) {
	o := &r.outbox
	i := o.inFlight(a.PacketID)
	if i < 0 {
		return
	}
	switch m := o.flight[i]; {
	case a.Type == mqtt.PUBCOMP && m.stage == stageReleased:
		r.complete(removeAt(&o.flight, i))
	case a.Type == mqtt.PUBCOMP || m.stage != stagePublishing || (a.Type == mqtt.PUBREC) != (m.sentQoS == 2):
		// a repeated or misplaced acknowledgment
	case a.Code == mqtt.NotAuthorized || a.Code == mqtt.TopicNameInvalid || a.Code == mqtt.PayloadFormatInvalid:
		r.suspect.interrupted()
		r.dropOutgoing(removeAt(&o.flight, i), DropRefused, refusalOf(a).Error())
	case a.Code >= mqtt.UnspecifiedError:
		// A message can only be resent on a new connection [MQTT-4.4.0-1].
		r.loseOver(m, refusalOf(a), true)
	default:
		r.counters.sent.Add(1)
		r.suspect.accepted(m, o)
		if a.Type == mqtt.PUBACK {
			r.complete(removeAt(&o.flight, i))
			return
		}
		m.stage = stageReceived
		r.local.submit(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: m.PacketID})
	}
}

func refusalOf(a *mqtt.Ack) error {
	return &client.Refusal{What: "the remote broker refused the message", Code: a.Code, Reason: a.Reason}
}

// release handles a PUBREL from the session. After a restart, its message is not in the outbox.
func (r *relay) release(id uint16, now time.Time) {
	o := &r.outbox
	i := o.inFlight(id)
	if i < 0 {
		i, o.flight = len(o.flight), append(o.flight, &message{Publish: mqtt.Publish{PacketID: id, QoS: 2}, arrived: now})
	}
	o.flight[i].stage = stageReleased
	if r.setup.phase == phaseReady {
		r.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
	}
}

// blame holds m responsible for err, and drops it if the evidence suffices. It reports whether to
// reconnect immediately, and returns err with the topic of m.
func (r *relay) blame(m *message, err error) (now bool, detailed error) {
	detailed = err
	if r.suspect.step != stepPipelined {
		detailed = fmt.Errorf("%w after a message to %q", err, m.topic)
	}
	convicted, now := r.suspect.refused(m, &r.outbox)
	if convicted {
		removeAt(&r.outbox.flight, r.outbox.inFlight(m.PacketID))
		r.dropOutgoing(m, DropRefused, "the remote broker accepts other messages but not this one: "+err.Error())
	}
	return now, detailed
}
