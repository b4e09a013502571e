package model

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// read handles the packets that have arrived, and reports whether anything happened.
func (c *client) read() bool {
	if c.conn == nil {
		return false
	}
	had, eof := len(c.input), false
	c.input, eof = c.socket.Poll(c.input)
	progress := eof || len(c.input) > had
	// The broker has sent all of this input before it can see an acknowledgment for any of it.
	c.unanswered = len(where(c.withheld, func(p *mqtt.Ack) bool { return p.Type != mqtt.PUBCOMP }))
	for c.conn != nil {
		h, n, err := mqtt.ParseHeader(c.input)
		c.w.must("parse a header", err)
		if n == 0 || len(c.input) < n+h.Length {
			break
		}
		body := c.input[n : n+h.Length]
		c.input = c.input[n+h.Length:]
		if !c.fuse.pass(func() { c.handle(h, body) }) {
			c.hangUp(lost)
		}
	}
	if eof {
		c.hangUp(closed)
	}
	return progress
}

type incoming interface {
	Decode(v mqtt.Version, flags byte, body []byte) error
}

func decode[P incoming](c *client, p P, h mqtt.Header, body []byte) P {
	c.w.must("decode a packet", p.Decode(c.version, h.Flags, body))
	c.w.tracePacket(c, "receives", p)
	return p
}

func (c *client) handle(h mqtt.Header, body []byte) {
	switch h.Type {
	case mqtt.CONNACK:
		c.onConnack(decode(c, new(mqtt.Connack), h, body))
	case mqtt.PUBLISH:
		c.onPublish(decode(c, new(mqtt.Publish), h, body))
	case mqtt.SUBACK, mqtt.UNSUBACK:
		c.onSuback(decode(c, &mqtt.Suback{Type: h.Type}, h, body))
	case mqtt.DISCONNECT:
		c.conn.reason = decode(c, new(mqtt.Disconnect), h, body).Code
		c.hangUp(closed)
	case mqtt.PUBREL:
		id := decode(c, &mqtt.Ack{Type: h.Type}, h, body).PacketID
		delete(c.received, id)
		c.acknowledge(mqtt.PUBCOMP, id)
	default:
		c.onAck(decode(c, &mqtt.Ack{Type: h.Type}, h, body))
	}
}

func (c *client) onConnack(p *mqtt.Connack) {
	conn := c.conn
	conn.connack, conn.opened.to = p, c.w.now()
	if p.Code != mqtt.Success {
		c.hangUp(closed)
		return
	}
	if c.session == nil || (!p.SessionPresent && c.version != mqtt.V31) { // 3.1 lacks the flag
		c.beginSession()
	}
	conn.session, c.session.connections = c.session, append(c.session.connections, conn)
	c.absences.end(c.w.now())
	for _, r := range slices.Clone(c.requests) { // [MQTT-4.4.0-1]
		c.transmit(r)
	}
}

func (c *client) beginSession() {
	c.giveUpSession()
	for _, old := range c.sessions {
		for _, sub := range old.subscriptions {
			sub.possible.end(c.w.now())
		}
	}
	c.session, c.mustClean = &session{device: c.device, expiry: c.expiry}, false
	if c.conn.clean && c.version != mqtt.V5 {
		c.session.expiry = 0
	}
	c.sessions = append(c.sessions, c.session)
}

func (c *client) onPublish(p *mqtt.Publish) {
	if string(p.Topic) == caughtUpTopic {
		c.onMarker()
		return
	}
	name, held := string(p.Topic)+" "+string(p.Payload[:min(idDigits, len(p.Payload))]), c.received[p.PacketID]
	// A client of MQTT 3.1 is not told when its session has ended.
	if p.QoS == 2 && held != "" && held != name && c.version != mqtt.V31 {
		c.w.abort("packet ID reused", "%s would discard %s as a duplicate of %s", c.name, name, held)
	}
	if len(p.Payload) > 0 && string(p.Topic) != bridgeStateTopic && !bytes.HasPrefix(p.Topic, []byte(eventPrefix)) {
		id, err := strconv.Atoi(string(p.Payload[:min(idDigits, len(p.Payload))]))
		if err != nil || id >= len(c.w.messages) ||
			c.w.messages[id].topic != string(p.Topic) || !bytes.Equal(c.w.messages[id].payload(), p.Payload) {
			c.w.abort("corrupt message", "%s received %.20q on %s", c.name, p.Payload, p.Topic)
		}
		c.conn.session.deliveries = append(c.conn.session.deliveries, &delivery{
			message: c.w.messages[id], session: c.conn.session, via: c.conn, sent: span{min(c.stalled, c.w.now()), c.w.now()},
			qos: p.QoS, retained: p.Retain, dup: p.Dup, repeat: p.QoS == 2 && held == name, ids: p.SubscriptionIDs,
			provenance: c.w.provenanceOf(p),
		})
		c.onCommand(c.w.messages[id], p)
	} else if s := c.conn.session; p.QoS > 0 {
		s.unidentified = append(s.unidentified, span{min(c.stalled, c.w.now()), c.w.now()})
	}
	c.unanswered += int(min(p.QoS, 1))
	if c.version == mqtt.V5 && c.window > 0 && c.unanswered > c.window { // [MQTT-3.3.4-9]
		c.w.abort("Receive Maximum exceeded", "%s received %s", c.name, name)
	}
	switch p.QoS {
	case 1:
		c.acknowledge(mqtt.PUBACK, p.PacketID)
	case 2:
		c.received[p.PacketID] = name
		c.acknowledge(mqtt.PUBREC, p.PacketID)
	}
}

func (c *client) acknowledge(t mqtt.Type, id uint16) {
	if p := (&mqtt.Ack{Type: t, PacketID: id}); c.muted {
		c.withheld = append(c.withheld, p)
		if len(c.withheld) == 1 {
			c.withheldSince = c.w.now()
		}
	} else {
		c.send(p)
	}
}

func (c *client) onAck(p *mqtt.Ack) {
	r := c.finish(p.Type, p.PacketID)
	if r.oversized {
		if p.Code != mqtt.QuotaExceeded {
			c.w.abort("oversized message not refused", "%s received %v", c.name, p.Code)
		}
		return
	}
	if p.Type != mqtt.PUBCOMP {
		r.message.answered, r.message.code = c.w.now(), p.Code
	}
	if p.Type == mqtt.PUBREC && !isFailure(p.Code) {
		r.released, c.requests = true, append(c.requests, r)
		c.transmit(r)
	}
}

func (c *client) onSuback(p *mqtt.Suback) {
	r, now, refused := c.finish(p.Type, p.PacketID), c.w.now(), slices.ContainsFunc(p.Codes, isFailure)
	if sub := r.subscribe; sub != nil {
		sub.requested.to, sub.refused = now, refused
		if !refused {
			sub.certain.from, sub.qos = now, byte(p.Codes[0]) // [MQTT-3.8.4-7]
		} else {
			sub.possible.end(now)
		}
	}
	for _, sub := range r.unsubscribe {
		if !refused {
			sub.possible.end(now)
		}
	}
}

// finish removes and returns the request that an acknowledgment answers.
func (c *client) finish(t mqtt.Type, id uint16) *request {
	i := c.findRequest(id)
	if i < 0 {
		c.w.abort("stray acknowledgment", "%s received %v %d", c.name, t, id)
	}
	r := c.requests[i]
	c.requests = slices.Delete(c.requests, i, i+1)
	return r
}

func isFailure(code mqtt.ReasonCode) bool { return code >= mqtt.UnspecifiedError }
