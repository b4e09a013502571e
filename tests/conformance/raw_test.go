package conformance

import (
	"bufio"
	"io"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// raw is a client that reads undecoded bytes.
type raw struct {
	*client
	in *bufio.Reader
}

func (r *run) rawClient() *raw { return r.rawTo(r.open) }

func (r *run) rawTo(b *broker.Broker) *raw {
	c := r.dialTo(b)
	return &raw{client: c, in: bufio.NewReader(c.Net())}
}

// connectRaw returns a connected raw client that has read the CONNACK and nothing else.
func (r *run) connectRaw(name string, edits ...edit) *raw {
	r.Helper()
	c := r.rawClient()
	c.MustSend(r.hello(name, edits...))
	if first, body := c.frame(); first != 0x20 || body[1] != 0 {
		r.Fatalf("CONNECT was answered with %#x % x", first, body)
	}
	return c
}

// frame reads one packet, and returns its first byte and the bytes after the Remaining Length.
func (c *raw) frame() (first byte, body []byte) {
	c.r.Helper()
	_ = c.Net().SetReadDeadline(time.Now().Add(testutil.Timeout))
	first, err := c.in.ReadByte()
	n := 0
	for shift := 0; err == nil; shift += 7 {
		var b byte
		b, err = c.in.ReadByte()
		n |= int(b&0x7F) << shift
		if b < 0x80 {
			break
		}
	}
	body = make([]byte, n)
	if err == nil {
		_, err = io.ReadFull(c.in, body)
	}
	if err != nil {
		c.r.Fatalf("read a packet: %v", err)
	}
	return first, body
}

// readUntil reads packets until one begins with the given byte, and returns the first byte of every
// packet that it read.
func (c *raw) readUntil(last byte) []byte {
	c.r.Helper()
	var all []byte
	for {
		first, _ := c.frame()
		all = append(all, first)
		if first == last {
			return all
		}
	}
}

// expectClosed checks that the broker closes the connection without sending anything more.
func (c *raw) expectClosed() {
	c.r.Helper()
	_ = c.Net().SetReadDeadline(time.Now().Add(testutil.Timeout))
	if b, err := c.in.ReadByte(); !mqtttest.IsClosed(err) {
		c.r.Errorf("read %#x, %v; want a closed connection", b, err)
	}
}

// packet encodes a packet from its first byte and the parts of its body, adding the Remaining
// Length.
func packet(first byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	b := []byte{first}
	n := len(body)
	for ; n >= 0x80; n >>= 7 {
		b = append(b, byte(n)|0x80)
	}
	return append(append(b, byte(n)), body...)
}

// str encodes a length-prefixed string.
func str(s string) []byte { return append([]byte{byte(len(s) >> 8), byte(len(s))}, s...) }

// props encodes a property block. It returns nil for versions before MQTT 5, which have no
// properties.
func (r *run) props(parts ...[]byte) []byte {
	if !r.isV5() {
		return nil
	}
	body := slices.Concat(parts...)
	return append([]byte{byte(len(body))}, body...)
}
