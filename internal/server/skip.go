package server

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Skipper is implemented by a Client that may stay connected after a PUBLISH that is too large.
type Skipper interface {
	// Skip is called by the reader for a PUBLISH whose size exceeds limit, which is the smaller of
	// Client.MaxPacket and Options.MaxPacket. If it returns nil, the packet is rejected. Otherwise,
	// the server passes the body to consume as it arrives, with the rules of Client.Packet.
	Skip(h mqtt.Header, size, limit int) (consume func(piece []byte) bool)
}

var _ Skipper = (*session.Client)(nil)

// skippedPacket is a PUBLISH whose body passes through c.in without accumulating there. It
// therefore needs no reservation, however large it is.
type skippedPacket struct {
	consume func(piece []byte) bool
	left    int // bytes of the body that have not been consumed
}

// beginSkip reports whether the Client skips the oversized packet at the start of c.in.
func (c *conn) beginSkip(h mqtt.Header) bool {
	skipper, ok := c.client.(Skipper)
	if !ok || !c.connected || h.Type != mqtt.PUBLISH {
		return false
	}
	consume := skipper.Skip(h, c.packetSize, int(c.maxBuffered))
	if consume == nil {
		return false
	}
	c.skip = &skippedPacket{consume, h.Length}
	c.in.r += c.packetSize - h.Length
	c.packetSize = 0
	return true
}

// skipInput passes the part of the skipped packet that is in c.in to the Client. It returns false
// if the connection must be closed.
func (c *conn) skipInput() bool {
	c.setBatching(false)
	if c.full.Load() {
		c.awaitOutputRoom()
	}
	if c.stop.Load() {
		return false
	}

	in, s := c.in, c.skip
	piece := in.mem[in.r:min(in.r+s.left, in.w)]
	in.r += len(piece) // ReadAhead inspects the input after this piece.
	s.left -= len(piece)
	if s.left == 0 {
		c.skip = nil
		c.s.stats.packetsIn.Add(1)
	}
	return s.consume(piece)
}

// bytesToSkip returns how much of the unhandled input precedes the next packet.
func (c *conn) bytesToSkip() int {
	if c.skip == nil {
		return 0
	}
	return c.skip.left
}
