package server

import (
	"runtime"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

const (
	smallRead = 2 << 10  // initial size of the read buffer in bytes
	largeRead = 32 << 10 // size of the read buffer for a busy connection
	// maxQuickAckRead is the size of the largest read that can trigger a quick TCP ACK.
	maxQuickAckRead = 512
)

// receive reads into c.in. On an attached connection, it returns errWouldBlock instead of blocking.
func (c *conn) receive() error {
	if c.wants != noLane { // the connection was parked, and c.in still holds the packet that waited
		c.wants = noLane
		return nil
	}
	if c.ahead != nil {
		return c.receiveAhead()
	}
	if !c.sock.isAttached() {
		c.shrink()
	}
	for {
		n, err := c.stream.Read(c.readSpace())
		if n > 0 {
			c.noteRead(n)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// prepareIdle is called when an attached connection has run out of input. It sends any pending TCP
// ACK and releases unused memory.
func (c *conn) prepareIdle() {
	if c.needsQuickAck && c.client.ExpectsMore() {
		c.sock.control(quickAckFD)
	}
	c.needsQuickAck = false
	c.shrink()
}

// readSpace returns the buffer to read into, which is never empty. If c.in is full, it holds the
// start of an incomplete packet, and readSpace enlarges it. The new size is at most twice the bytes
// received so far, regardless of the length that the packet claims, unless that length is reserved.
func (c *conn) readSpace() []byte {
	in, p := c.in, &c.s.inPool
	if c.reserved > 0 {
		if len(in.mem) < c.packetSize {
			c.resizeInput(c.packetSize)
		}
		return c.in.mem[c.in.w:c.packetSize] // the next packet needs its own reservation
	}
	c.hot = c.hot && p.held.Load() <= c.s.opts.MaxPartial
	switch {
	case in == nil && c.hot:
		c.in = p.get(largeRead)
	case in == nil:
		c.in = p.get(smallRead)
	case c.hot && len(in.mem) < largeRead:
		c.resizeInput(largeRead)
	case in.w == len(in.mem):
		c.resizeInput(min(2*in.w, c.packetSize))
	}
	return c.in.free()
}

// resizeInput moves the content of c.in to a new chunk of at least n bytes.
func (c *conn) resizeInput(n int) {
	to := c.s.inPool.get(n)
	to.w = copy(to.mem, c.in.mem[c.in.r:c.in.w])
	c.s.inPool.put(c.in)
	c.in = to
}

func (c *conn) noteRead(n int) {
	c.lastRead = int32(n)
	c.hot = c.hot || n == len(c.in.free())
	c.in.w += n
	c.countInput(n)
}

// shrink releases buffer memory that is not needed while waiting for more input.
func (c *conn) shrink() {
	c.hot = c.hot && c.lastRead >= smallRead
	switch {
	case c.in == nil || c.reserved > 0:
	case c.in.w == 0:
		c.releaseInput()
	case len(c.in.mem) > minChunk && len(c.in.mem) > 4*c.in.w:
		c.resizeInput(2 * c.in.w)
	}
}

// handleInput passes every complete packet in c.in to the Client [MQTT-6.0.0-2]. It returns false
// if the connection must be closed.
//
// Input that arrived while this process was paused is not handled until the node knows whether it
// still owns the session. The check comes after the read, because the process may also be paused
// during the read.
func (c *conn) handleInput() bool {
	before, began := c.lastPacketAt.Load(), c.s.now()
	c.lastPacketAt.set(c, 0)
	c.s.opts.Pulse.Wait()
	wasSkipping := c.skip != nil // a skipped packet holds no memory, so any progress is enough
	handled, ok := c.handlePackets()
	c.setBatching(false)
	c.s.stats.packetsIn.Add(uint64(handled))
	now := c.s.now()
	wasPaused := before == 0 || since(now, began) > 1
	if handled > 0 || wasSkipping || wasPaused {
		before = now
	}
	c.lastPacketAt.set(c, before)
	if handled > 0 && c.longestGap.Load() != 0 {
		c.longestGap.Store(0)
	}
	return ok
}

func (c *conn) handlePackets() (handled int, ok bool) {
	in := c.in
	c.packetSize, c.hasConnect = 0, !c.connected
	for in.r < in.w {
		if c.skip != nil {
			if !c.skipInput() {
				return handled, false
			}
			continue
		}
		b := in.mem[in.r:in.w]
		if !c.connected {
			if rejection := c.l.kind.wrongPort(detectProtocol(b)); rejection != nil && c.stream == &c.sock {
				return handled, c.rejectInput(rejection)
			}
		}
		h, n, err := mqtt.ParseHeader(b)
		if err != nil {
			return handled, c.rejectInput(err)
		}
		if n == 0 {
			break
		}
		// Another protocol is refused without waiting for the body that its bytes seem to announce.
		if !c.connected && h.Type != mqtt.CONNECT {
			if err := (mqtt.Header{Type: h.Type, Flags: h.Flags}).Check(mqtt.V5); err != nil {
				return handled, c.rejectInput(err)
			}
		}
		c.packetSize = n + h.Length
		if c.packetSize > int(c.maxBuffered) {
			if c.beginSkip(h) {
				continue
			}
			if c.packetSize > c.maxPacketSize() {
				return handled, c.rejectInput(c.tooLarge())
			}
		}
		if len(b) < c.packetSize {
			break
		}
		if !c.admitPacket(h.Type) {
			break
		}
		handled++ // a packet that ends the connection, such as DISCONNECT, counts too
		if !c.handlePacket(h, b[n:c.packetSize:c.packetSize]) {
			return handled, false
		}
		c.needsQuickAck = c.lastRead <= maxQuickAckRead && (h.Type == mqtt.PUBACK || h.Type == mqtt.PUBCOMP)
		c.packetSize = 0
	}
	c.setBatching(false)
	c.compactInput()
	if handled > 0 && c.reserved > 0 {
		c.releaseReserved()
		c.shrink()
	}
	c.noteUnreserved()
	if c.in != nil && c.in.w == len(c.in.mem) && c.wants == noLane && !c.mayGrowInput() {
		return handled, c.wants != noLane
	}
	return handled, true
}

// ArrivedWithConnect implements session.PipelinedConn.
func (c *conn) ArrivedWithConnect() bool { return c.hasConnect }

// admitPacket reports whether a packet of type t can be handled now, or has to wait in a lane. If
// too much output is queued for the client, it first waits for the queue to drain, because handling
// more packets would only queue more responses.
func (c *conn) admitPacket(t mqtt.Type) bool {
	c.setBatching(c.connected && isQuick(t))
	if c.full.Load() {
		c.awaitOutputRoom()
	}
	switch {
	case (c.connected && (isQuick(t) || t == mqtt.DISCONNECT)) || c.overLimit || c.working != noLane:
		return true
	case c.connected:
		return c.enter(requesting, 1)
	}
	return c.enter(connecting, 1)
}

// setBatching begins or ends the Client's batch. The batch refers to c.in, so it must end before
// the handled input is overwritten.
func (c *conn) setBatching(on bool) {
	switch {
	case on == c.batching:
	case on:
		c.client.BeginBatch()
	default:
		c.client.EndBatch()
	}
	c.batching = on
}

// handlePacket passes one packet to the Client.
func (c *conn) handlePacket(h mqtt.Header, body []byte) bool {
	if !c.connected {
		c.Waits()
		growStack()
	} else if !isQuick(h.Type) {
		c.Waits()
	}
	if c.stop.Load() {
		return false
	}
	c.in.r += c.packetSize // ReadAhead and Gone inspect the input after this packet.
	ok := c.client.Packet(h, body)
	c.leaveWork()
	if !ok {
		return false
	}
	if !c.connected && c.client.Connected() {
		c.connected, c.maxPacket = true, int32(c.client.MaxPacket())
		c.maxBuffered = int32(min(int64(c.maxPacket), max(c.s.opts.MaxPacket, smallPacket)))
		c.startKeepAlive()
	}
	return true
}

// isQuick reports whether the session either handles packets of type t without blocking, or calls
// Waits before it blocks.
func isQuick(t mqtt.Type) bool { return (t >= mqtt.PUBLISH && t <= mqtt.PUBCOMP) || t == mqtt.PINGREQ }

// growStack grows the goroutine's stack to the size that handling a CONNECT needs, while the call
// stack is still shallow. Letting it grow in several steps, with a copy each time, would account
// for an eighth of the cost of a CONNECT.
//
//go:noinline
func growStack() {
	var room [10 << 10]byte
	runtime.KeepAlive(&room)
}

func (c *conn) awaitOutputRoom() {
	hasRoom := func() bool { return c.overflow <= c.s.opts.HardCap/16 || c.dead || c.stop.Load() }
	c.mu.Lock()
	ok := hasRoom()
	c.mu.Unlock()
	if !ok {
		c.setBatching(false)
		c.Waits()
		c.await(hasRoom)
	}
}

// tooLarge returns the error for an oversized packet of c.packetSize bytes.
func (c *conn) tooLarge() *mqtt.Error {
	e := &mqtt.Error{
		Code: mqtt.PacketTooLarge, Reason: "packet is larger than the maximum packet size",
		LogFields: []any{"size", c.packetSize, "limit", c.maxPacketSize()},
	}
	if c.connected { // The limit before CONNECT is not configurable.
		e.LogFields = append(e.LogFields, "key", "maxPacketSizeInByte")
	}
	return e
}

// maxPacketSize returns the current maximum packet size in bytes.
func (c *conn) maxPacketSize() int {
	if c.connected {
		return int(c.maxPacket)
	}
	return c.client.MaxPacket()
}

// compactInput prepares c.in for the next read by moving the unhandled input to its start.
func (c *conn) compactInput() {
	in := c.in
	if in.r > 0 {
		in.r, in.w = 0, copy(in.mem, in.mem[in.r:in.w])
	}
	if in.w == 0 && c.skip == nil {
		c.partialAt.set(c, 0)
	} else {
		c.partialAt.set(c, c.s.now())
	}
}

// rejectInput lets the Client respond to invalid input, and closes the connection. It always
// returns false.
func (c *conn) rejectInput(err error) bool {
	c.setBatching(false)
	if !c.stop.Load() {
		c.client.InvalidPacket(err)
		c.closeAfterFlush(err.Error())
	}
	return false
}
