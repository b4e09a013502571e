// Package wire is a raw MQTT client that sends and receives individual packets and keeps no
// protocol state. Tests use it to control and inspect every packet, and the command-line tools
// build on it.
package wire

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Conn is one connection. Send is safe for concurrent use, but only one goroutine may call Read at
// a time.
type Conn struct {
	nc      net.Conn
	in      *bufio.Reader
	version mqtt.Version
	body    []byte // of the last packet

	mu  sync.Mutex // guards out and serializes writes
	out []byte
}

// Packet is a packet that can be sent. The packet types of package mqtt implement it.
type Packet interface {
	Append(dst []byte, v mqtt.Version) []byte
}

// Ping is PINGREQ when sent, and PINGRESP when received.
type Ping struct{}

// Append appends a PINGREQ.
func (Ping) Append(dst []byte, _ mqtt.Version) []byte { return mqtt.AppendPingreq(dst) }

const (
	writeTimeout = 30 * time.Second
	bufferSize   = 2048 // in bytes; larger packets bypass the buffer
)

// New returns a Conn that takes ownership of nc.
func New(nc net.Conn, v mqtt.Version) *Conn {
	return &Conn{nc: nc, in: bufio.NewReaderSize(nc, bufferSize), version: v}
}

// Send sends the packets in a single write.
func (c *Conn) Send(packets ...Packet) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = c.out[:0]
	for _, p := range packets {
		c.out = p.Append(c.out, c.version)
	}
	if err := c.nc.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := c.nc.Write(c.out)
	return err
}

// Read returns the next packet, which is a *mqtt.Connack, *mqtt.Publish, *mqtt.Ack, *mqtt.Suback,
// *mqtt.Disconnect, *mqtt.Auth or Ping. The caller owns the packet and may keep it. After any
// error, including a timeout, the connection is unusable.
func (c *Conn) Read(timeout time.Duration) (any, error) {
	c.body = nil
	if err := c.nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	h, err := c.header()
	if err != nil {
		return nil, err
	}
	body := make([]byte, h.Length)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return nil, fmt.Errorf("read body of %s: %w", h.Type, err)
	}
	c.body = body
	p, err := decode(h, c.version, body)
	if err != nil {
		return nil, fmt.Errorf("decode %s % x: %w", h.Type, body[:min(len(body), 64)], err)
	}
	return p, nil
}

func (c *Conn) header() (mqtt.Header, error) {
	for n := 2; ; n++ {
		b, err := c.in.Peek(n)
		if err != nil {
			return mqtt.Header{}, err
		}
		h, size, err := mqtt.ParseHeader(b)
		if err != nil {
			return h, err
		}
		if size == 0 {
			continue
		}
		if _, err := c.in.Discard(size); err != nil {
			return h, err
		}
		return h, h.Check(c.version)
	}
}

func decode(h mqtt.Header, v mqtt.Version, body []byte) (any, error) {
	var p interface {
		Decode(v mqtt.Version, flags byte, body []byte) error
	}
	switch h.Type {
	case mqtt.CONNACK:
		p = new(mqtt.Connack)
	case mqtt.PUBLISH:
		p = new(mqtt.Publish)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP:
		p = &mqtt.Ack{Type: h.Type}
	case mqtt.SUBACK, mqtt.UNSUBACK:
		p = &mqtt.Suback{Type: h.Type}
	case mqtt.DISCONNECT:
		p = new(mqtt.Disconnect)
	case mqtt.AUTH:
		p = new(mqtt.Auth)
	case mqtt.PINGRESP:
		return Ping{}, nil
	default:
		return nil, fmt.Errorf("a server must not send %s", h.Type)
	}
	return p, p.Decode(v, h.Flags, body)
}

// Body returns the bytes after the fixed header of the packet that the last Read received, even if
// it could not be decoded. Only the goroutine that calls Read may call it.
func (c *Conn) Body() []byte { return c.body }

// Buffered returns the number of bytes that were received but not yet read. If it is 0, the next
// Read waits for the network. Only the goroutine that calls Read may call it.
func (c *Conn) Buffered() int { return c.in.Buffered() }

// Net returns the underlying connection, so that tests can write raw bytes or set socket options.
func (c *Conn) Net() net.Conn { return c.nc }

// Close closes the connection without sending DISCONNECT.
func (c *Conn) Close() error { return c.nc.Close() }
