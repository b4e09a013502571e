package server

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// smallPacket is the size in bytes up to which a packet does not wait behind larger ones.
const smallPacket = 64 << 10

// The bounds of the size in bytes that separates medium packets from large ones. They apply with
// the least memory and with much of it.
const minLargePacket, maxLargePacket = 256 << 10, 1 << 20

// hugePacket is the size in bytes above which a packet does not delay the large ones.
const hugePacket = 4 << 20

// mayGrowInput reports whether c.in, which is full, may grow for the rest of its packet. If not,
// the connection has to wait or has been closed.
//
// Half of Options.MaxPartial goes to bytes as they arrive, so a client cannot occupy it by claiming
// a length. Beyond that, packets that all need more could block each other forever. A packet then
// reserves its whole length from the other half, which guarantees that it can finish.
func (c *conn) mayGrowInput() bool {
	switch o := &c.s.opts; {
	case c.reserved > 0 || c.s.inPool.held.Load()+int64(min(2*c.in.w, c.packetSize)) <= o.MaxPartial/2:
		return true
	case c.packetSize > smallPacket && int64(c.packetSize) > o.MaxPacket:
		e := noMemoryForPacket()
		e.Code = mqtt.PacketTooLarge // no retry would help, so the client must be told
		return c.rejectInput(e)
	}
	return c.enter(c.s.packetLane(int32(c.packetSize)), int32(c.packetSize))
}

// lendIdleMemory admits waiting packets beyond the shares of their lanes, as far as
// Options.MaxPartial has room. It leaves out short waits, which fast uploads cause, because more of
// those at a time would only make more garbage.
func (s *Server) lendIdleMemory(now uint32) {
	room := s.opts.MaxPartial - s.inPool.held.Load()
	fits := func(w waiter) bool {
		if since(now, w.since) < s.stalls.wait || int64(w.lacks) > room {
			return false
		}
		room -= int64(w.lacks)
		return true
	}
	for id := smallPackets; id <= hugePackets; id++ {
		s.lanes[id].admitBeyondLimit(fits)
	}
}

// packetLane returns the lane for a packet of the given size. An upload over a slow link keeps its
// reservation for minutes, so much smaller packets must not be in the same lane.
func (s *Server) packetLane(size int32) laneID {
	switch {
	case size <= smallPacket:
		return smallPackets
	case int64(size) <= min(max(s.opts.MaxPartial/16, minLargePacket), maxLargePacket):
		return mediumPackets
	case size <= hugePacket:
		return largePackets
	}
	return hugePackets
}

func noMemoryForPacket(fields ...any) *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.QuotaExceeded, Reason: "too much memory is in use for incomplete packets",
		LogFields: append([]any{"key", "memoryLimit"}, fields...),
	}
}

// releaseInput frees c.in and the memory that is reserved for it.
func (c *conn) releaseInput() {
	if c.in != nil {
		c.s.inPool.put(c.in)
		c.in = nil
	}
	if c.reserved > 0 { // the packet will never be handled
		c.s.lanes[c.s.packetLane(c.reserved)].reverse(c.s.now(), c.s.stalls.wait)
		c.releaseReserved()
	}
}

// noteUnreserved tells the scanner whether closing the connection would free much memory, although
// it has no reservation. It must be called after compactInput.
func (c *conn) noteUnreserved() {
	holds := noLane
	if c.in != nil && c.in.w >= largeRead {
		holds = unreserved
	}
	if c.reserved == 0 && laneID(c.holds.Load()) != holds {
		c.holds.Store(uint32(holds))
	}
}

func (c *conn) releaseReserved() {
	size := c.reserved
	c.reserved = 0
	c.s.lanes[c.s.packetLane(size)].leave(size)
}

// HasRoomFor reports whether the budget for output allows queuing a payload for one more client.
// Every connection accepts one message of any size, so without this check, clients that do not read
// could each keep a large payload in memory. A message that cannot wait in the log, or is small,
// may use three times Options.MaxQueued, so that such clients do not hold up the others.
func (s *Server) HasRoomFor(payload []byte, canWait bool) bool {
	limit := s.opts.MaxQueued
	if !canWait || len(payload) <= smallPacket {
		limit *= 3
	}
	held := s.outPool.heldByOrdinary()
	if len(payload) > ordinaryPayload {
		held = s.outPool.held.Load()
	}
	hasRoom := len(payload) <= CopiedPayload || held <= limit || s.outPool.refersTo(payload)
	if !hasRoom && !canWait {
		s.outputDeniedAt.Store(s.now())
	}
	return hasRoom
}

// pause returns how long a reader has to wait after it has read n bytes. While memory is short, all
// readers together take in at most Options.MaxQueued in a tenth of a second, which leaves the
// garbage collector time to keep up. TCP passes the delay on to the busiest publishers.
func (s *Server) pause(n int) time.Duration {
	const period, longest = 100 * time.Millisecond, 250 * time.Millisecond
	if n == 0 || s.opts.Memory.Level() < memory.Slow {
		return 0
	}
	cost := time.Duration(n) * period / time.Duration(s.opts.MaxQueued)
	s.pace.Lock()
	defer s.pace.Unlock()
	wait := min(max(time.Until(s.pace.until), 0)+cost, longest)
	s.pace.until = time.Now().Add(wait)
	if wait < time.Millisecond {
		return 0
	}
	return wait
}
