package crash

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// subscriber has a persistent session and acknowledges messages in order, either immediately or
// after a delay. It keeps its QoS 2 state across outages, as the specification requires.
type subscriber struct {
	peer
	filters        []filter
	ledgers        map[uint32]ledger // by subscription identifier
	maxDelayedAcks int               // acknowledgments that it may delay until the next tick
	// on average, the connection is dropped once in this many packets; 0 for never
	dropOneIn int
	// number of broker restarts for which it stays offline after its first few messages
	offlineRestarts int

	unreleased  map[uint16]*unreleasedMessage // by packet ID
	unackedQoS1 map[uint16]message            // unacknowledged QoS 1 messages of this connection
	// the connection on which each QoS 2 packet ID was last released
	releasedOn map[uint16]int
	// number of messages received on this connection whose PUBACK or PUBCOMP has not been sent yet
	inFlight     int
	pendingAcks  []pendingAck
	resubscribed bool // a SUBSCRIBE was sent on this connection
	got          int  // number of deliveries
}

// filter is one subscription. In MQTT 5 its subscription identifier is its position in the list,
// starting at 1.
type filter struct {
	name string
	qos  byte
}

func (f filter) matches(s *stream) bool {
	_, inner, _, err := topic.ParseShare(f.name)
	return err == nil && topic.Match(inner, s.topic)
}

// unreleasedMessage is a received QoS 2 message that is awaiting PUBREL.
type unreleasedMessage struct {
	message
	conn     int  // the connection on which it last arrived
	answered bool // PUBREC was sent
}

// pendingAck is an acknowledgment that has not been sent yet.
type pendingAck struct {
	packet *mqtt.Ack
	message
	last bool // the final acknowledgment of a message that arrived on this connection
}

// granted returns the QoS at which the session receives a stream with a subscription identifier,
// and whether it does. An MQTT 3 client gets one packet for all filters, with the identifier 0.
func (s *subscriber) granted(st *stream, id uint32) (qos byte, ok bool) {
	for i, f := range s.filters {
		if f.matches(st) && (s.version != mqtt.V5 || id == uint32(i+1)) {
			qos, ok = max(qos, min(f.qos, st.qos)), true
		}
	}
	return qos, ok
}

// missing describes the pending messages, or returns "" if there are none.
func (s *subscriber) missing() (all string) {
	for _, l := range s.ledgers {
		all += l.missing()
	}
	return all
}

// subscribe creates the session, and returns once every filter is acknowledged.
func (s *subscriber) subscribe() error {
	s.unreleased, s.releasedOn = map[uint16]*unreleasedMessage{}, map[uint16]int{}
	l, _, err := s.connect(persistent())
	if err != nil {
		return err
	}
	for i := range s.filters {
		if err := s.subscribeOne(l, i); err != nil {
			l.close()
			return err
		}
	}
	s.leave(l)
	return nil
}

func (s *subscriber) subscribeOne(l *link, i int) error {
	_ = l.conn.Send(s.subscription(i))
	packet, ok := <-l.in
	if !ok {
		return s.failure("the connection ended while subscribing: %v", l.err)
	}
	return s.suback(l, packet)
}

func (s *subscriber) subscription(i int) wire.Packet {
	f := s.filters[i]
	s.note("-> SUBSCRIBE "+f.name, uint16(i+1), message{}, false)
	p := &mqtt.Subscribe{PacketID: uint16(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: []byte(f.name), QoS: f.qos}}}
	if s.version == mqtt.V5 {
		p.SubscriptionID = uint32(i + 1)
	}
	return p
}

func (s *subscriber) suback(l *link, packet any) error {
	a, ok := packet.(*mqtt.Suback)
	if !ok {
		return s.unexpected(l, packet)
	}
	s.note("<- SUBACK", a.PacketID, message{}, false)
	if a.PacketID == 0 || int(a.PacketID) > len(s.filters) || !slices.Equal(a.Codes,
		[]mqtt.ReasonCode{mqtt.ReasonCode(s.filters[a.PacketID-1].qos)}) {
		return s.failure("SUBACK %d has unexpected codes %v", a.PacketID, a.Codes)
	}
	s.tr.moments.saw(added)
	return nil
}

// receive handles incoming messages. It returns once the publishers have finished and all messages
// are received and acknowledged.
func (s *subscriber) receive(finished <-chan struct{}) error {
	for {
		l, present, err := s.connect(persistent())
		if err != nil {
			return err
		}
		if present == no {
			l.close()
			return s.failure("the session was lost")
		}
		s.unackedQoS1, s.pendingAcks, s.inFlight, s.resubscribed = map[uint16]message{}, nil, 0, false
		done, err := s.serve(l, finished)
		if done || err != nil {
			return err
		}
		if err := s.stayOffline(finished); err != nil {
			return err
		}
	}
}

func (s *subscriber) stayOffline(finished <-chan struct{}) error {
	if s.got < offlineAfter {
		return nil
	}
	for ; s.offlineRestarts > 0; s.offlineRestarts-- {
		select {
		case <-s.tr.nextUp():
		case <-finished:
		case <-s.tr.ctx.Done():
			return s.tr.failed()
		}
	}
	return nil
}

const (
	offlineAfter = 50 // number of messages received before going offline
	// one in this many messages triggers a repeated SUBSCRIBE, at most once per connection
	resubscribeOneIn = 200
)

// serve handles one connection until the connection ends or the subscriber is done.
func (s *subscriber) serve(l *link, finished <-chan struct{}) (done bool, err error) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	deadline := time.NewTimer(testutil.Timeout)
	defer deadline.Stop()
	var last bool
	for {
		select {
		case packet, ok := <-l.in:
			if !ok {
				l.close()
				return false, s.ended(l)
			}
			deadline.Reset(testutil.Timeout)
			if err := s.packet(l, packet); err != nil {
				l.close()
				return false, err
			}
			if s.shouldDrop() {
				l.close()
				return false, nil
			}
			if len(s.pendingAcks) > s.maxDelayedAcks {
				s.flush(l)
			}
		case <-tick.C:
			s.flush(l)
		case <-finished:
			last, finished = true, nil
			deadline.Reset(testutil.Timeout)
		case <-deadline.C:
			if !last {
				continue
			}
			l.close()
			return false, s.failure("received nothing for %s; still missing: %s; %d awaiting PUBREL",
				testutil.Timeout, s.missing(), len(s.unreleased))
		case <-s.tr.ctx.Done():
			l.close()
			return false, s.tr.failed()
		}
		if last && len(s.pendingAcks) == 0 && len(s.unreleased) == 0 && s.missing() == "" {
			s.leave(l)
			return true, nil
		}
	}
}

// shouldDrop reports whether the subscriber should now close the connection without sending
// DISCONNECT or its pending acknowledgments.
func (s *subscriber) shouldDrop() bool {
	if (s.offlineRestarts > 0 && s.got >= offlineAfter) || (s.dropOneIn > 0 && s.rand.IntN(s.dropOneIn) == 0) {
		s.note("drops the connection", 0, message{}, false)
		return true
	}
	return false
}

// flush sends the pending acknowledgments.
func (s *subscriber) flush(l *link) {
	if len(s.pendingAcks) == 0 {
		return
	}
	packets := make([]wire.Packet, len(s.pendingAcks))
	for i, o := range s.pendingAcks {
		packets[i] = o.packet
		s.note("-> "+o.packet.Type.String(), o.packet.PacketID, o.message, false)
		switch o.packet.Type {
		case mqtt.PUBACK:
			delete(s.unackedQoS1, o.packet.PacketID)
		case mqtt.PUBREC:
			if r := s.unreleased[o.packet.PacketID]; r != nil {
				r.answered = true
			}
		}
		if o.last {
			s.inFlight--
		}
	}
	_ = l.conn.Send(packets...) // the reading goroutine also sees a broken connection
	for _, o := range s.pendingAcks {
		s.tr.moments.saw(sentBy[o.packet.Type])
	}
	s.pendingAcks = s.pendingAcks[:0]
}

var sentBy = map[mqtt.Type]moment{mqtt.PUBACK: acked1, mqtt.PUBREC: received2, mqtt.PUBCOMP: done2}

func (s *subscriber) packet(l *link, packet any) error {
	switch p := packet.(type) {
	case *mqtt.Publish:
		if !s.resubscribed && s.rand.IntN(resubscribeOneIn) == 0 {
			s.resubscribed = true
			_ = l.conn.Send(s.subscription(s.rand.IntN(len(s.filters))))
		}
		return s.publish(p)
	case *mqtt.Ack:
		return s.pubrel(p)
	case *mqtt.Suback:
		return s.suback(l, p)
	}
	return s.unexpected(l, packet)
}

func (s *subscriber) publish(p *mqtt.Publish) error {
	m, err := s.tr.parse(p.Topic, p.Payload)
	if err != nil {
		return s.failure("%v", err)
	}
	s.note("<- PUBLISH", p.PacketID, m, p.Dup)
	qos, ok := s.granted(m.stream, identifierOf(p))
	if !ok || len(p.SubscriptionIDs) > 1 { // [MQTT-3.3.4-3] [MQTT-3.3.4-5]
		return s.failure("%s arrived with subscription identifiers %v", m, p.SubscriptionIDs)
	}
	if p.QoS != qos {
		return s.failure("%s arrived with QoS %d, want %d", m, p.QoS, qos)
	}
	if qos == 0 {
		return nil
	}
	if _, used := s.unackedQoS1[p.PacketID]; used {
		return s.failure("%s arrived with packet ID %d, which is still in flight", m, p.PacketID) // [MQTT-2.2.1-4]
	}
	s.got++
	s.inFlight++
	if s.window > 0 && s.inFlight > int(s.window) {
		return s.failure("%s exceeds the Receive Maximum of %d", m, s.window) // [MQTT-3.3.4-9]
	}
	if qos == 1 {
		return s.handleQoS1(p, m)
	}
	return s.handleQoS2(p, m)
}

func identifierOf(p *mqtt.Publish) uint32 {
	if len(p.SubscriptionIDs) == 0 {
		return 0
	}
	return p.SubscriptionIDs[0]
}

func (s *subscriber) handleQoS1(p *mqtt.Publish, m message) error {
	if r := s.unreleased[p.PacketID]; r != nil {
		return s.failure("%s arrived with packet ID %d, which %s still uses", m, p.PacketID, r)
	}
	s.tr.moments.saw(sent1)
	s.unackedQoS1[p.PacketID] = m
	s.pendingAcks = append(s.pendingAcks, pendingAck{&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}, m, true})
	return s.record(m, p)
}

// handleQoS2 handles a QoS 2 PUBLISH. If its packet ID is still awaiting PUBREL, it is a
// retransmission [MQTT-4.3.3-10]. Otherwise it is a new delivery.
func (s *subscriber) handleQoS2(p *mqtt.Publish, m message) error {
	s.tr.moments.saw(sent2)
	s.pendingAcks = append(s.pendingAcks, pendingAck{packet: &mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID}, message: m})
	r := s.unreleased[p.PacketID]
	switch {
	case r == nil:
		s.unreleased[p.PacketID] = &unreleasedMessage{message: m, conn: s.conns}
		return s.record(m, p)
	case r.message != m:
		return s.failure("%s arrived with packet ID %d, which %s still uses", m, p.PacketID, r)
	case r.conn == s.conns:
		return s.failure("%s arrived twice on one connection", m) // [MQTT-4.4.0-1]
	case !p.Dup:
		return s.failure("%s was retransmitted without DUP", m) // [MQTT-3.3.1-1]
	}
	r.conn = s.conns
	return nil
}

// record adds a delivery to the ledger, which checks that redeliveries have DUP set [MQTT-3.3.1-1].
func (s *subscriber) record(m message, p *mqtt.Publish) error {
	if err := s.ledgers[identifierOf(p)].record(m, p.QoS == 2, p.Dup); err != nil {
		return s.failure("%v", err)
	}
	return nil
}

func (s *subscriber) pubrel(a *mqtt.Ack) error {
	r := s.unreleased[a.PacketID]
	var m message
	if r != nil {
		m = r.message
	}
	s.note("<- "+a.Type.String(), a.PacketID, m, false)
	switch {
	case a.Type != mqtt.PUBREL || a.Code != mqtt.Success:
		return s.failure("unexpected %s with %s", a.Type, a.Code)
	case r == nil && s.releasedOn[a.PacketID] == s.conns:
		return s.failure("PUBREL %d arrived twice on one connection", a.PacketID)
	case r == nil && s.releasedOn[a.PacketID] == 0:
		return s.failure("PUBREL %d without a PUBLISH", a.PacketID)
	case r != nil && !r.answered:
		return s.failure("PUBREL for %s arrived before PUBREC was sent", m)
	}
	s.tr.moments.saw(released2)
	last := r != nil && r.conn == s.conns
	delete(s.unreleased, a.PacketID)
	s.releasedOn[a.PacketID] = s.conns
	s.pendingAcks = append(s.pendingAcks, pendingAck{&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: a.PacketID}, m, last})
	return nil
}
