package mqtttest

import (
	"net"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Client is a connection that a test drives step by step. Its methods fail the test, so they must
// be called on the test's goroutine. The connection is closed when the test ends.
//
// On the fake clock, each step begins and ends with an idle broker; see testutil.Settle. To let
// packets overlap without giving that up, pass them to one call of MustSend.
type Client struct {
	*wire.Conn

	// LastID is the most recently used packet identifier.
	LastID uint16
	// Lenient allows other packets to arrive before the acknowledgment of a publish, which happens
	// when a client subscribes to its own topics.
	Lenient bool

	t      testing.TB
	queued []any // packets that arrived while the client was waiting for a specific reply
}

// Reader is a Client, or a type that embeds one.
type Reader interface{ client() *Client }

func (c *Client) client() *Client { return c }

// New returns a client on an open connection. It sends nothing.
func New(t testing.TB, nc net.Conn, v mqtt.Version) *Client {
	t.Cleanup(func() { _ = nc.Close() })
	return &Client{Conn: wire.New(nc, v), t: t}
}

// Dial opens a TCP connection, which is in memory on the fake clock. It sends nothing.
func Dial(t testing.TB, addr string, v mqtt.Version) *Client {
	t.Helper()
	nc, err := memnet.Dialer(t)(t.Context(), "tcp", addr)
	testutil.Must(t, err)
	return New(t, nc, v)
}

// Connect returns a client whose CONNECT was accepted.
func Connect(t testing.TB, addr string, p *mqtt.Connect) *Client {
	t.Helper()
	c := Dial(t, addr, p.Version)
	c.Handshake(p)
	return c
}

// Handshake sends CONNECT, which must be accepted.
func (c *Client) Handshake(p *mqtt.Connect) *mqtt.Connack {
	c.t.Helper()
	testutil.Settle(c.t)
	ack, err := Handshake(c.Conn, p)
	if err != nil {
		c.t.Fatalf("connect %.100q: %v", p.ClientID, err)
	}
	testutil.Settle(c.t)
	return ack
}

// Closed is the result of ReadConnackCode for a temporary refusal. It is no reason code of MQTT.
const Closed mqtt.ReasonCode = 0xFF

// ReadConnackCode returns the code of the next packet, which must be a CONNACK, or Closed if the
// broker closes the connection instead.
func (c *Client) ReadConnackCode() mqtt.ReasonCode {
	c.t.Helper()
	p, err := c.Read(testutil.Timeout)
	if IsClosed(err) {
		return Closed
	}
	ack, ok := p.(*mqtt.Connack)
	if !ok {
		c.t.Fatalf("read %+v, %v; want a CONNACK or a closed connection", p, err)
	}
	return ack.Code
}

// ExpectClose requires that the broker closes the connection without a further packet.
func (c *Client) ExpectClose() {
	c.t.Helper()
	if got := c.ReadToEnd(); len(got) > 0 {
		c.t.Fatalf("read %T before the connection was closed: %+v", got[0], got[0])
	}
}

// Send sends packets in one write.
func (c *Client) Send(packets ...wire.Packet) error {
	testutil.Settle(c.t) // the timers that expired at the end of a sleep may still be running
	defer testutil.Settle(c.t)
	return c.Conn.Send(packets...)
}

// Read returns the next packet from the connection; see wire.Conn.Read.
func (c *Client) Read(timeout time.Duration) (any, error) {
	defer testutil.Settle(c.t)
	return c.Conn.Read(timeout)
}

// Close ends the connection without a DISCONNECT. On the real clock, use Drop to wait until the
// broker has noticed.
func (c *Client) Close() error {
	testutil.Settle(c.t)
	defer testutil.Settle(c.t)
	return c.Conn.Close()
}

// MustSend is like Send, but fails the test on error.
func (c *Client) MustSend(packets ...wire.Packet) {
	c.t.Helper()
	if err := c.Send(packets...); err != nil {
		c.t.Fatalf("send %T: %v", packets[0], err)
	}
}

// SendBytes writes bytes that need not be a valid packet.
func (c *Client) SendBytes(b []byte) {
	c.t.Helper()
	testutil.Settle(c.t)
	if _, err := c.Net().Write(b); err != nil {
		c.t.Fatalf("send % x: %v", b, err)
	}
	testutil.Settle(c.t)
}

// NextID returns a new packet identifier.
func (c *Client) NextID() uint16 {
	c.LastID++
	return c.LastID
}

// Next returns the next packet.
func (c *Client) Next() any {
	c.t.Helper()
	if len(c.queued) == 0 {
		return c.read()
	}
	p := c.queued[0]
	c.queued = c.queued[1:]
	return p
}

func (c *Client) read() any {
	c.t.Helper()
	p, err := c.Read(testutil.Timeout)
	if err != nil {
		c.t.Fatalf("read a packet: %v", err)
	}
	return p
}

// Expect returns the next packet, which must be of type P.
func Expect[P any](r Reader) *P {
	c := r.client()
	c.t.Helper()
	packet := c.Next()
	p, ok := packet.(*P)
	if !ok {
		c.t.Fatalf("read %T, want %T: %+v", packet, new(P), packet)
	}
	return p
}

// Await returns the next packet of type P, discarding any packets before it.
func Await[P any](r Reader) *P {
	c := r.client()
	c.t.Helper()
	for {
		if p, ok := c.Next().(*P); ok {
			return p
		}
	}
}

// awaitReply reads until a matching packet of type P arrives, and queues the other packets for
// Next.
func awaitReply[P any](c *Client, matches func(*P) bool) *P {
	c.t.Helper()
	for {
		packet := c.read()
		if p, ok := packet.(*P); ok && matches(p) {
			return p
		}
		c.queued = append(c.queued, packet)
	}
}

// Ping sends PINGREQ. PINGRESP must be the next packet, which shows that the broker has sent
// nothing else.
func (c *Client) Ping() {
	c.t.Helper()
	c.MustSend(wire.Ping{})
	if p := c.Next(); p != any(wire.Ping{}) {
		c.t.Fatalf("read %T before PINGRESP: %+v", p, p)
	}
}

// Disconnect sends DISCONNECT and waits until the broker closes the connection, which is the only
// sign that the broker has read the packet.
func (c *Client) Disconnect() {
	c.t.Helper()
	c.MustSend(&mqtt.Disconnect{})
	c.ReadToEnd()
}

// Drop ends a TCP connection without a DISCONNECT, and waits until the broker has noticed.
func (c *Client) Drop() {
	c.t.Helper()
	tcp, ok := c.Net().(interface{ CloseWrite() error })
	if !ok {
		c.t.Fatalf("cannot half-close a %T", c.Net())
	}
	testutil.Must(c.t, tcp.CloseWrite())
	c.ReadToEnd()
	_ = c.Close()
}

// ReadToEnd reads until the broker closes the connection, and returns the packets that arrived.
func (c *Client) ReadToEnd() []any {
	c.t.Helper()
	all := c.queued
	c.queued = nil
	for {
		p, err := c.Read(testutil.Timeout)
		if IsClosed(err) {
			return all
		}
		if err != nil {
			c.t.Fatalf("the connection was not closed: %v; read %v", err, all)
		}
		all = append(all, p)
	}
}
