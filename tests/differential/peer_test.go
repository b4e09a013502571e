//go:build mosquitto || long

package differential

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// peer is one client of one broker. side.mu guards its fields, except for link and next, which only
// the script goroutine uses.
type peer struct {
	side    *side
	id      string
	version mqtt.Version

	link *link // the latest connection; nil before the first
	next uint16

	got       []packet
	conns     int
	delivered map[uint16]int       // number of the received QoS 2 message, by packet ID
	sent      map[uint16]*exchange // this client's requests in flight, by packet ID
}

// exchange is a PUBLISH, SUBSCRIBE or UNSUBSCRIBE that is in flight.
type exchange struct {
	number int
	hold   bool // the script sends PUBREL itself
	rec    bool // PUBREC has arrived
}

// link is one connection.
type link struct {
	p          *peer
	wire       *wire.Conn
	n          int
	acks       ackMode
	aliases    map[uint16]string // set by the broker; used only by the reader goroutine
	ownAliases map[uint16]string // set by this client; used only by the script goroutine

	accepted, ended bool // whether CONNACK has arrived, and whether the connection has ended
	pongs           int
}

const (
	// The read timeout is longer than the test's own timeout. To interrupt a read, close the
	// socket.
	readTimeout = time.Hour
	keepAlive   = 3600 // seconds
)

// dial connects and waits for CONNACK. It also waits for the broker to close the client's previous
// connection [MQTT-3.1.4-3].
func (p *peer) dial(o connectStep) error {
	w, err := mqtttest.DialConn(p.side.broker.TCP, p.version)
	if err != nil {
		return err
	}
	old := p.link
	l := &link{p: p, wire: w, acks: o.acks, aliases: map[uint16]string{}, ownAliases: map[uint16]string{}}
	p.side.mu.Lock()
	p.conns++
	l.n = p.conns
	p.side.mu.Unlock()
	p.link = l
	p.side.readers.Go(l.read)
	c := &mqtt.Connect{
		Version: p.version, ClientID: []byte(p.id), CleanStart: o.clean, KeepAlive: keepAlive, RequestProblem: true,
		SessionExpiry: o.expiry, ReceiveMaximum: o.receiveMax, TopicAliasMaximum: o.aliasMax,
	}
	if err := w.Send(c); err != nil {
		return err
	}
	if err := p.side.wait("CONNACK", func() bool { return l.accepted || l.ended }); err != nil || old == nil {
		return err
	}
	return old.awaitEnd()
}

// halfClose closes the client's side of the connection, as if the client had vanished, and waits
// until the broker has noticed.
func (l *link) halfClose() error {
	tcp, ok := l.wire.Net().(*net.TCPConn)
	if !ok {
		return errors.New("not TCP")
	}
	_ = tcp.CloseWrite() // the broker may have closed it already
	return l.awaitEnd()
}

func (l *link) awaitEnd() error {
	return l.p.side.wait("connection close", func() bool { return l.ended })
}

func (l *link) read() {
	for {
		got, err := l.wire.Read(readTimeout)
		if err != nil {
			_ = l.wire.Close() // so that a stopping broker does not wait for this client
		}
		l.p.side.mu.Lock()
		if err != nil {
			l.ended = true
			l.notePacketLocked(packet{kind: closed, text: whyClosed(err)})
			l.p.side.mu.Unlock()
			return
		}
		answer := l.answerPacketLocked(got)
		l.p.side.mu.Unlock()
		if answer != nil {
			_ = l.wire.Send(answer) // the next read reports a closed connection
		}
	}
}

// whyClosed returns "" if err is a normal connection close, and the error text otherwise.
func whyClosed(err error) string {
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) {
		return ""
	}
	return err.Error()
}

// notePacketLocked records a packet. The caller must hold side.mu.
func (l *link) notePacketLocked(p packet) {
	p.conn = l.n
	p.order = p.orderOn(l.n)
	l.p.got = append(l.p.got, p)
	l.p.side.wakeWaitersLocked()
}

// answerPacketLocked records a packet and returns the reply to it, if any. The caller must hold
// side.mu.
func (l *link) answerPacketLocked(got any) wire.Packet {
	switch got := got.(type) {
	case wire.Ping:
		l.pongs++
		l.p.side.wakeWaitersLocked()
	case *mqtt.Connack:
		l.accepted = true
		l.notePacketLocked(connackPacket(l.p.version, got))
	case *mqtt.Suback:
		about := l.p.finish(got.PacketID)
		l.notePacketLocked(packet{kind: got.Type, number: about, text: codes(got)})
	case *mqtt.Disconnect:
		l.notePacketLocked(packet{kind: mqtt.DISCONNECT, code: got.Code})
	case *mqtt.Publish:
		return l.publish(got)
	case *mqtt.Ack:
		return l.ack(got)
	default:
		l.notePacketLocked(packet{kind: mqtt.AUTH, text: "unexpected"})
	}
	return nil
}

// finish ends the exchange with the given packet ID and returns its message number, or -1 if the ID
// was not in flight.
func (p *peer) finish(id uint16) int {
	x := p.sent[id]
	if x == nil {
		return -1
	}
	delete(p.sent, id)
	return x.number
}

func (l *link) publish(got *mqtt.Publish) wire.Packet {
	name := string(got.Topic)
	if got.TopicAlias != 0 {
		if name != "" {
			l.aliases[got.TopicAlias] = name
		}
		name = l.aliases[got.TopicAlias]
	}
	p := publishPacket(got, name, l.p.side.messages)
	l.notePacketLocked(p)
	switch {
	case got.QoS == 2:
		l.p.delivered[got.PacketID] = p.number
		if l.acks != ackNone {
			return &mqtt.Ack{Type: mqtt.PUBREC, PacketID: got.PacketID}
		}
	case got.QoS == 1 && l.acks != ackNone:
		return &mqtt.Ack{Type: mqtt.PUBACK, PacketID: got.PacketID}
	}
	return nil
}

func (l *link) ack(got *mqtt.Ack) wire.Packet {
	p := packet{kind: got.Type, code: got.Code}
	var answer wire.Packet
	switch got.Type {
	case mqtt.PUBREL:
		p.number = l.p.delivered[got.PacketID]
		p.order = l.p.side.messages[p.number].topic
		if l.acks == ackAll {
			answer = &mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: got.PacketID}
		}
	case mqtt.PUBREC:
		x := l.p.sent[got.PacketID]
		if x == nil {
			p.number = -1
			break
		}
		p.number, x.rec = x.number, true
		if !x.hold {
			answer = &mqtt.Ack{Type: mqtt.PUBREL, PacketID: got.PacketID}
		}
	default:
		p.number = l.p.finish(got.PacketID)
	}
	l.notePacketLocked(p)
	return answer
}

// begin registers an exchange and returns its packet ID.
func (p *peer) begin(x exchange) uint16 {
	p.next++
	p.side.mu.Lock()
	defer p.side.mu.Unlock()
	p.sent[p.next] = &x
	return p.next
}

// awaitAnswers waits until all of this client's exchanges have completed.
func (l *link) awaitAnswers() error {
	return l.p.side.wait("answers", func() bool { return len(l.p.sent) == 0 || l.ended })
}
