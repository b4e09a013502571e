package tools

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// message is a received PUBLISH.
type message struct {
	*mqtt.Publish
	properties propertyList
}

// exchange is a QoS 1 or 2 message in flight.
type exchange struct {
	*mqtt.Publish
	order    uint64
	released bool                // PUBREL has been sent
	user     []mqtt.UserProperty // user properties from PUBREC
}

// handle processes a packet from the broker.
func (s *session) handle(in incoming) error {
	if ack, ok := in.packet.(*mqtt.Connack); ok == (s.connack != nil) { // [MQTT-3.2.0-1] [MQTT-3.2.0-2]
		cause := fmt.Errorf("%s sent an unexpected %T", s.broker.node.Addr, in.packet)
		return &failure{status: exitProtocol, stderr: textProtocol, cause: cause}
	} else if ok {
		return s.handleConnack(ack, in.body[1])
	}
	if s.closing && s.Mosquitto {
		return nil // mosquitto's tools close the socket right after DISCONNECT
	}
	switch p := in.packet.(type) {
	case *mqtt.Publish:
		return s.handlePublish(p, in.body)
	case *mqtt.Ack:
		return s.handleAck(p)
	case *mqtt.Suback:
		s.trace("received %s", p.Type)
		return s.handler.subscribed(p)
	case *mqtt.Disconnect:
		s.debugf("Received DISCONNECT (%d)", byte(p.Code))
		return s.disconnected(p)
	case wire.Ping:
		s.trace("received PINGRESP")
	case *mqtt.Auth:
		return errors.New("the broker requires enhanced authentication, which is not supported: use -u and -P")
	}
	return nil
}

// handleConnack processes a CONNACK. code is its reason code or return code as it is on the wire.
func (s *session) handleConnack(ack *mqtt.Connack, code byte) error {
	if len(s.hello.ClientID) == 0 {
		s.hello.ClientID = []byte(ack.AssignedClientID)
	}
	s.trace("received CONNACK (%d)", code)
	if ack.Code != mqtt.Success {
		return s.refused(ack, code)
	}
	s.connack, s.deadline, s.everOnline = ack, nil, true
	if !ack.SessionPresent {
		clear(s.unreleased)
	}
	s.startPings(time.Duration(*cmp.Or(ack.ServerKeepAlive, &s.hello.KeepAlive)) * time.Second)
	for _, e := range slices.SortedFunc(maps.Values(s.inFlight), func(a, b *exchange) int { return cmp.Compare(a.order, b.order) }) {
		if e.released { // [MQTT-4.4.0-1]
			s.sendRelease(e)
		} else {
			e.Dup = true
			s.sendPublish(e.Publish)
		}
	}
	s.handler.connected()
	return nil
}

func (s *session) refused(ack *mqtt.Connack, code byte) error {
	text := refusalText(s.version, code)
	switch {
	case s.tool == sub:
		if s.Mosquitto {
			// mosquitto_sub says so, but the connection is already closed
			s.trace("sending DISCONNECT")
		}
	case s.version == mqtt.V5 && s.source != fromLines:
		text += textProtocol
	default:
		text += textRefused
	}
	cause := &client.Refusal{What: "the broker refused the connection", Code: ack.Code, Reason: ack.Reason}
	return &failure{status: int(code), stderr: text, cause: cause}
}

// disconnected returns the error for a DISCONNECT from the broker, which mosquitto_sub does not
// report.
func (s *session) disconnected(p *mqtt.Disconnect) error {
	f := &failure{status: exitOK, cause: &client.Refusal{What: "the broker closed the connection", Code: p.Code, Reason: p.Reason}}
	if s.tool == pub {
		f.status, f.stderr = exitNotConnected, "Error: The client is not currently connected.\n"
	}
	return f
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

const publishLine = "PUBLISH (d%d, q%d, r%d, m%d, '%s', ... (%d bytes))"

// handlePublish passes a message to the handler. Its acknowledgment is written only after the
// handler has returned, so a message that could not be printed stays in the session.
func (s *session) handlePublish(p *mqtt.Publish, body []byte) error {
	if !s.handler.wantsMessages() {
		return nil // left unacknowledged, so a persistent session receives it again
	}
	m := &message{Publish: p}
	if s.version == mqtt.V5 && s.format != nil {
		m.properties = receivedProperties(p, body)
	}
	if p.TopicAlias != 0 && len(p.Topic) > 0 {
		s.aliases[p.TopicAlias] = slices.Clone(p.Topic)
	} else if p.TopicAlias != 0 {
		p.Topic = s.aliases[p.TopicAlias]
	}
	if s.debug { // the arguments would allocate
		s.trace("received "+publishLine, bit(p.Dup), p.QoS, bit(p.Retain), p.PacketID, p.Topic, len(p.Payload))
	}
	switch p.QoS {
	case 1:
		s.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}, "PUBACK (m%d, rc0)", p.PacketID)
	case 2:
		s.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID}, "PUBREC (m%d, rc0)", p.PacketID)
		if _, duplicate := s.unreleased[p.PacketID]; duplicate { // [MQTT-4.3.3-10]
			return nil
		}
		// mosquitto_sub prints the message when PUBREL arrives. The subcommand prints it now,
		// because the broker does not send it again after PUBREC.
		if s.Mosquitto {
			s.unreleased[p.PacketID] = m
			return nil
		}
		s.unreleased[p.PacketID] = nil
	}
	return s.handler.received(m)
}

func (s *session) handleAck(ack *mqtt.Ack) error {
	id, e := ack.PacketID, s.inFlight[ack.PacketID]
	switch ack.Type {
	case mqtt.PUBREL:
		s.trace("received PUBREL (Mid: %d)", id)
		s.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: id}, "PUBCOMP (m%d)", id)
		m := s.unreleased[id]
		delete(s.unreleased, id)
		if m != nil {
			return s.handler.received(m)
		}
		return nil
	case mqtt.PUBREC:
		s.trace("received PUBREC (Mid: %d)", id)
		if e != nil && ack.Code < mqtt.UnspecifiedError {
			e.user = ack.User
			s.sendRelease(e)
			return nil
		}
	default:
		s.trace("received %s (Mid: %d, RC:%d)", ack.Type, id, byte(ack.Code))
	}
	if e == nil {
		return nil
	}
	delete(s.inFlight, id)
	ack.User = append(e.user, ack.User...)
	return s.handler.published(e.Publish, ack)
}

func (s *session) sendRelease(e *exchange) {
	e.released = true
	s.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: e.PacketID}, "PUBREL (m%d)", e.PacketID)
}

// nextID returns an unused packet ID [MQTT-2.2.1-3].
func (s *session) nextID() uint16 {
	for s.lastID++; s.lastID == 0 || s.inFlight[s.lastID] != nil; s.lastID++ {
	}
	return s.lastID
}

// hasRoom reports whether the send window is open [MQTT-3.3.4-7].
func (s *session) hasRoom() bool {
	if s.connack == nil || s.closing || s.unwritten != nil {
		return false
	}
	limit := s.connack.ReceiveMaximum
	return len(s.inFlight) < s.maxInFlight && (limit == nil || len(s.inFlight) < int(*limit))
}

// canPublish reports whether another message would be sent immediately.
func (s *session) canPublish() bool { return s.hasRoom() && len(s.queued) == 0 && !s.finishing }

// sendQueued sends the messages that fit into the window, and disconnects if the session is done.
func (s *session) sendQueued() {
	for len(s.queued) > 0 && s.hasRoom() {
		p := s.queued[0]
		s.queued[0], s.queued = nil, s.queued[1:]
		s.start(p)
	}
	if s.finishing && s.connack != nil && len(s.queued) == 0 && len(s.inFlight) == 0 {
		s.disconnect(mqtt.Success)
	}
}

// start sends a new message. The send window must be open.
func (s *session) start(p *mqtt.Publish) {
	p.PacketID = s.nextID() // -d shows an ID for QoS 0 too
	s.sent++
	if p.QoS > 0 {
		s.inFlight[p.PacketID] = &exchange{Publish: p, order: s.sent}
	}
	s.sendPublish(p)
}

// sendPublish sends p, and omits its topic if this connection already knows the topic alias.
func (s *session) sendPublish(p *mqtt.Publish) {
	if p.TopicAlias != 0 && s.aliasSent {
		p = new(*p)
		p.Topic = nil
	}
	s.aliasSent = true
	s.out = append(s.out, p)
	if s.debug {
		s.trace("sending "+publishLine, bit(p.Dup), p.QoS, bit(p.Retain), p.PacketID, cmp.Or(string(p.Topic), "(null)"),
			len(p.Payload))
	}
}
