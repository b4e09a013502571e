//go:build !race

package sessionlog

import (
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// connKind is what a CONNECT asks for.
type connKind byte

const (
	connClean              connKind = 'c'
	connCleanWithWill      connKind = 'C'
	connPersistent         connKind = 'p'
	connPersistentWithWill connKind = 'P'
)

func (k connKind) hasWill() bool      { return k == connCleanWithWill || k == connPersistentWithWill }
func (k connKind) isPersistent() bool { return k == connPersistent || k == connPersistentWithWill }

func (k connKind) String() string {
	text := "clean"
	if k.isPersistent() {
		text = "persistent"
	}
	if k.hasWill() {
		text += " with a will"
	}
	return text
}

// searchExpiry is the Session Expiry Interval of a persistent session. It is well below
// tombstoneTTL, which no delay may exceed.
const searchExpiry = 300 * time.Second

// searchConn is a client's connection. It implements session.Conn.
type searchConn struct {
	run    *searchRun
	number int
	node   int
	user   uint8
	kind   connKind

	goodbye chan struct{} // closed when the client sends DISCONNECT
	closed  chan struct{}
	closing sync.Once

	answered bool // the node has sent CONNACK
	accepted bool
	left     bool // the client has ended the connection, or its node has crashed
	isClosed bool // the node reads no more from it
	finished bool // session.Client.Closed has returned

	connFacts
}

// heir is the user to which the client ID is bound, so that it inherits from the other two.
const heir = 2

func userName(user uint8) string { return [...]string{"alice", "bob", heir: "heir"}[user] }

func userOf(initial rune) uint8 { return uint8(strings.IndexRune("abh", initial)) }

// isOpen reports whether the client believes that it is connected.
func (c *searchConn) isOpen() bool { return c.accepted && !c.left && !c.isClosed }

// isConnecting reports whether the node is still handling the CONNECT.
func (c *searchConn) isConnecting() bool { return !c.accepted && !c.finished }

// serve does the work of the server's reader goroutine.
func (c *searchConn) serve(m *session.Manager) {
	p := &mqtt.Connect{
		Version: mqtt.V5, ClientID: []byte(c.run.client), CleanStart: !c.kind.isPersistent(), ReceiveMaximum: 1,
		HasUsername: true, Username: []byte(userName(c.user)),
	}
	if c.kind.isPersistent() {
		p.SessionExpiry = uint32(searchExpiry / time.Second)
	}
	if c.kind.hasWill() {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("status"), Payload: []byte{byte(c.number)}, QoS: 1}
	}

	client := m.Accept(c, session.Peer{Addr: netip.MustParseAddrPort("127.0.0.1:1"), Listener: userName(c.user)})
	handle := func(packet []byte) bool {
		h, n, _ := mqtt.ParseHeader(packet) // the codec has just produced it
		return client.Packet(h, packet[n:])
	}
	if handle(p.Append(nil, mqtt.V5)) {
		select {
		case <-c.goodbye:
			handle(new(mqtt.Disconnect).Append(nil, mqtt.V5))
		case <-c.closed:
		}
	}
	c.drop()
	client.Closed("ended")
	c.finished = true
}

// drop closes the socket.
func (c *searchConn) drop() {
	c.closing.Do(func() {
		c.isClosed = true
		close(c.closed)
	})
}

func (c *searchConn) Send(packet []byte) {
	h, n, _ := mqtt.ParseHeader(packet)
	if h.Type != mqtt.CONNACK {
		return
	}
	var ack mqtt.Connack
	check(c.run.t, ack.Decode(mqtt.V5, h.Flags, packet[n:]))
	c.answered, c.accepted = true, ack.Code == mqtt.Success
	c.run.noteConnack(c, &ack)
}

func (c *searchConn) Close() {
	if c.isOpen() {
		c.run.noteDisconnected(c)
	}
	c.answered = true
	c.drop()
}

func (c *searchConn) StopReading()            { c.drop() }
func (c *searchConn) Gone() bool              { return c.left || c.isClosed }
func (c *searchConn) SendPublish(_, _ []byte) {}
func (c *searchConn) Full() bool              { return false }
func (c *searchConn) Congested() bool         { return false }
func (c *searchConn) Waits()                  {}
func (c *searchConn) ReadAhead()              {}

// ConnectTime implements session.TimedConn. A CONNECT times out only through the step doTimeOut.
func (c *searchConn) ConnectTime() session.ConnectTime {
	return session.ConnectTime{Total: time.Hour, Left: time.Hour}
}
