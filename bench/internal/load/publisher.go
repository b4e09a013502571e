package load

import "github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"

// publisher is the state of a publishing connection.
type publisher struct {
	conn    *Conn
	streams []stream
	next    int       // index of the stream to publish to next
	free    []uint16  // FIFO ring of free packet IDs
	head    int       // index of the oldest entry in free
	n       int       // number of free packet IDs
	times   []int64   // scheduled send time, indexed by packet ID - 1
	phases  []idPhase // indexed by packet ID - 1
}

type stream struct {
	template minimqtt.Template
	sent     uint64
}

type idPhase uint8

const (
	idFree idPhase = iota
	idSent         // PUBLISH was sent
	idReleased
)

func newPublisher(c *Conn, window int) *publisher {
	p := &publisher{
		conn: c, free: make([]uint16, window), n: window, times: make([]int64, window), phases: make([]idPhase, window),
	}
	for i := range p.free {
		p.free[i] = uint16(i + 1)
	}
	return p
}

// canSend reports whether the window and the connection have room for a message.
func (p *publisher) canSend(qos byte) bool { return (qos == 0 || p.n > 0) && p.conn.hasRoom() }

// publish appends one message to the connection's buffer. For QoS 1 and 2, the caller must make
// sure that a packet ID is free.
func (p *publisher) publish(qos byte, at int64) {
	id := uint16(0)
	if qos > 0 {
		id = p.takePacketID(at)
	}
	s := &p.streams[p.next]
	p.next++
	if p.next == len(p.streams) {
		p.next = 0
	}
	p.conn.out = s.template.Append(p.conn.out, id, s.sent, at)
	s.sent++
}

func (p *publisher) takePacketID(at int64) uint16 {
	id := p.free[p.head]
	p.head++
	if p.head == len(p.free) {
		p.head = 0
	}
	p.n--
	p.times[id-1], p.phases[id-1] = at, idSent
	return id
}

// acked handles a PUBACK, PUBREC or PUBCOMP. The result ok reports whether this is the next
// expected acknowledgment of a message in flight. The result done reports whether the exchange is
// complete, in which case acked also returns the message's scheduled send time.
func (p *publisher) acked(kind byte, qos byte, id uint16) (at int64, done, ok bool) {
	if id == 0 || int(id) > len(p.phases) {
		return 0, false, false
	}
	phase := &p.phases[id-1]
	switch {
	case kind == minimqtt.PUBREC && qos == 2 && *phase == idSent:
		*phase = idReleased
		p.conn.out = minimqtt.AppendAck(p.conn.out, minimqtt.PUBREL, id)
		return 0, false, true
	case kind == minimqtt.PUBACK && qos == 1 && *phase == idSent, kind == minimqtt.PUBCOMP && *phase == idReleased:
		*phase = idFree
		p.free[(p.head+p.n)%len(p.free)] = id
		p.n++
		return p.times[id-1], true, true
	}
	return 0, false, false
}

// inFlight returns the number of unacknowledged messages.
func (p *publisher) inFlight() int { return len(p.free) - p.n }
