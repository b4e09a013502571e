package crash

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const (
	tickInterval = 10 * time.Millisecond
	burst        = 3 // messages per tick
)

// publisher sends the messages of its streams round-robin, with several in flight. After an outage
// it retransmits the unacknowledged packets as the specification requires, in order and with the
// same packet IDs: PUBLISH with DUP, or PUBREL if PUBREC had arrived [MQTT-4.4.0-1].
type publisher struct {
	peer
	streams []*stream
	// lowestID makes the publisher use the lowest free packet ID, so that IDs are reused
	// immediately. Otherwise it uses consecutive IDs.
	lowestID bool
	// on average, one in this many PUBRELs is delayed until the next tick; 0 for none
	delayPubrelOneIn int
	// on average, the connection is dropped once in this many ticks; 0 for never
	dropOneIn int

	inFlight       []*outgoing // in the order sent
	lastID         uint16
	turn           int
	pendingPubrels []*outgoing // messages whose PUBREL has not been sent yet
}

// outgoing is a message in flight to the broker.
type outgoing struct {
	message
	id       uint16
	received bool // PUBREC has arrived
	resumed  bool // first sent on an earlier connection
}

// publish sends new messages until each stream has sent limit more of them or the stop channel is
// closed. It returns once all of them are acknowledged.
func (p *publisher) publish(stop <-chan struct{}, limit int64) error {
	until := map[*stream]int64{}
	for _, s := range p.streams {
		until[s] = s.total() + limit
	}
	for {
		l, present, err := p.connect(persistent())
		if err != nil {
			return err
		}
		if len(p.inFlight) > 0 && present == no {
			l.close()
			return p.failure("the session was lost with %d messages in flight", len(p.inFlight))
		}
		p.resend(l)
		done, err := p.serve(l, stop, until)
		if done || err != nil {
			return err
		}
	}
}

func (p *publisher) resend(l *link) {
	p.pendingPubrels = nil
	var packets []wire.Packet
	for _, s := range p.inFlight {
		s.resumed = true
		if s.received {
			packets = append(packets, p.pubrel(s))
			continue
		}
		s.sentAgain()
		packets = append(packets, p.packet(s, true))
	}
	p.send(l, packets)
}

// send writes packets. It ignores errors, because the reading goroutine also sees a broken
// connection.
func (p *publisher) send(l *link, packets []wire.Packet) {
	if len(packets) > 0 {
		_ = l.conn.Send(packets...)
	}
}

func (p *publisher) packet(s *outgoing, dup bool) wire.Packet {
	p.note("-> PUBLISH", s.id, s.message, dup)
	return &mqtt.Publish{Dup: dup, QoS: s.qos, Topic: []byte(s.topic), PacketID: s.id, Payload: s.payload()}
}

func (p *publisher) pubrel(s *outgoing) wire.Packet {
	p.note("-> PUBREL", s.id, s.message, false)
	return &mqtt.Ack{Type: mqtt.PUBREL, PacketID: s.id}
}

// serve handles one connection until the connection ends or the publisher is done.
func (p *publisher) serve(l *link, stop <-chan struct{}, until map[*stream]int64) (done bool, err error) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case packet, ok := <-l.in:
			if !ok {
				l.close()
				return false, p.ended(l)
			}
			if err := p.handleAck(l, packet); err != nil {
				l.close()
				return false, err
			}
		case <-stop:
			clear(until)
			stop = nil
		case <-tick.C:
			if p.dropOneIn > 0 && p.rand.IntN(p.dropOneIn) == 0 {
				p.note("drops the connection", 0, message{}, false)
				l.close()
				return false, nil
			}
			p.release(l)
			p.produce(l, until)
		case <-p.tr.ctx.Done():
			l.close()
			return false, p.tr.failed()
		}
		if len(p.inFlight) == 0 && !p.more(until) {
			p.leave(l)
			return true, nil
		}
	}
}

func (p *publisher) more(until map[*stream]int64) bool {
	return slices.ContainsFunc(p.streams, func(s *stream) bool { return s.total() < until[s] })
}

func (p *publisher) produce(l *link, until map[*stream]int64) {
	var packets []wire.Packet
	for range p.streams {
		for len(packets) < burst && len(p.inFlight) < int(p.window) {
			p.turn++
			st := p.streams[p.turn%len(p.streams)]
			if st.total() >= until[st] {
				break
			}
			s := &outgoing{message: st.next(), id: p.freeID()}
			p.inFlight = append(p.inFlight, s)
			packets = append(packets, p.packet(s, false))
		}
	}
	p.send(l, packets)
	for range packets {
		p.tr.moments.saw(published)
	}
}

// freeID returns a packet ID that is not in flight [MQTT-2.2.1-3].
func (p *publisher) freeID() uint16 {
	if p.lowestID {
		p.lastID = 0
	}
	for {
		p.lastID++
		if p.lastID != 0 && p.indexOf(p.lastID) < 0 {
			return p.lastID
		}
	}
}

func (p *publisher) indexOf(id uint16) int {
	return slices.IndexFunc(p.inFlight, func(s *outgoing) bool { return s.id == id })
}

// release sends the pending PUBRELs.
func (p *publisher) release(l *link) {
	var packets []wire.Packet
	for _, s := range p.pendingPubrels {
		packets = append(packets, p.pubrel(s))
	}
	p.pendingPubrels = nil
	p.send(l, packets)
	for range packets {
		p.tr.moments.saw(releasing)
	}
}

func (p *publisher) handleAck(l *link, packet any) error {
	a, ok := packet.(*mqtt.Ack)
	if !ok {
		return p.unexpected(l, packet)
	}
	i := p.indexOf(a.PacketID)
	if i < 0 {
		return p.failure("%s for packet ID %d, which is not in flight", a.Type, a.PacketID)
	}
	s := p.inFlight[i]
	p.note("<- "+a.Type.String(), a.PacketID, s.message, false)
	if a.Code >= mqtt.UnspecifiedError && (a.Type != mqtt.PUBCOMP || a.Code != mqtt.PacketIDNotFound || !s.resumed) {
		return p.failure("%s for %s has reason code %s", a.Type, s, a.Code)
	}
	switch {
	case a.Type == mqtt.PUBACK && s.qos == 1:
		if p.oldestUnacked(1) != s {
			return p.failure("PUBACK for %s arrived before the one for %s", s, p.oldestUnacked(1)) // [MQTT-4.6.0-2]
		}
		p.settle(i)
		p.tr.moments.saw(stored1)
	case a.Type == mqtt.PUBREC && s.qos == 2 && !s.received:
		if p.oldestUnacked(2) != s {
			return p.failure("PUBREC for %s arrived before the one for %s", s, p.oldestUnacked(2)) // [MQTT-4.6.0-3]
		}
		s.received = true
		p.tr.moments.saw(stored2)
		p.pendingPubrels = append(p.pendingPubrels, s)
		if p.delayPubrelOneIn == 0 || (len(p.pendingPubrels) == 1 && p.rand.IntN(p.delayPubrelOneIn) != 0) {
			p.release(l)
		}
	case a.Type == mqtt.PUBCOMP && s.qos == 2 && s.received:
		p.settle(i)
		p.tr.moments.saw(released)
	default:
		return p.failure("unexpected %s for %s", a.Type, s)
	}
	return nil
}

// oldestUnacked returns the oldest message with the given QoS that has no PUBACK or PUBREC yet.
func (p *publisher) oldestUnacked(qos byte) *outgoing {
	for _, s := range p.inFlight {
		if s.qos == qos && !s.received {
			return s
		}
	}
	return nil
}

func (p *publisher) settle(i int) {
	p.inFlight[i].acknowledged()
	p.inFlight = slices.Delete(p.inFlight, i, i+1)
}
