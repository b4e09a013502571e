package server

import (
	"errors"
	"math"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

// While the session throttles a client, the reader goroutine is blocked in Client.Packet. If the
// socket were not read in the meantime, the client's PINGREQ would be stuck behind its messages
// until the client gave up on the connection. So a second goroutine reads ahead into a bounded
// buffer and answers PINGREQ. The reader then takes its input from that buffer until it is empty.

const (
	maxReadAhead = 1 << 20 // bytes per connection
	// bytes that a connection may buffer even if Options.MaxReadAhead is reached
	minReadAhead   = 16 << 10
	readAheadChunk = 4 << 10 // bytes per read
)

var pingresp = []byte{byte(mqtt.PINGRESP) << 4, 0}

// readAhead is the buffer between the read-ahead goroutine and the reader goroutine.
type readAhead struct {
	mu      sync.Mutex
	changed sync.Cond
	buf     []byte
	scanned int   // bytes of buf that have been searched for PINGREQ and are ready for the reader
	skip    int   // bytes of the last scanned packet that have not arrived yet
	running bool  // the read-ahead goroutine is running
	wanted  bool  // the goroutine should continue after its current read
	full    bool  // the goroutine is waiting for buffer space
	err     error // why reading ended
}

// ReadAhead implements session.Conn.
func (c *conn) ReadAhead() {
	c.Waits()
	a := c.ahead
	if a == nil {
		a = new(readAhead)
		a.changed.L = &a.mu
		c.ahead = a
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wanted = true
	if a.running || a.err != nil {
		return
	}
	// The search for PINGREQ has to know the packet boundaries, so move the unhandled input into
	// the buffer.
	rest := c.in.mem[c.in.r:c.in.w]
	c.in.w = c.in.r
	c.s.readAhead.Add(int64(len(rest)))
	a.buf, a.scanned, a.skip, a.running = append(append([]byte(nil), rest...), a.buf...), 0, c.bytesToSkip(), true
	c.answerPingsLocked(a)
	go c.runReadAhead(a)
}

func (c *conn) runReadAhead(a *readAhead) {
	chunk := make([]byte, readAheadChunk)
	for more := true; more; {
		n, err := c.stream.Read(chunk)
		c.countInput(n)
		c.s.readAhead.Add(int64(n))
		drained := errors.Is(err, errWouldBlock)
		if drained {
			err = nil
		}
		more = c.bufferReadAhead(a, chunk[:n], err)
		if more && drained {
			c.awaitInput()
		}
	}
}

// bufferReadAhead adds the result of a read to the buffer, and waits until there is space for more.
// It reports whether to read again.
func (c *conn) bufferReadAhead(a *readAhead, b []byte, err error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.buf = append(a.buf, b...)
	// If a.wanted is false, the reader is waiting for input, and must see the PINGREQ itself to
	// reset the keep-alive timeout.
	if a.wanted {
		c.answerPingsLocked(a)
	}
	a.changed.Broadcast()
	for err == nil && a.wanted && c.isReadAheadFull(len(a.buf)) {
		a.full = true
		a.changed.Wait()
	}
	a.err = err
	if err == nil && a.wanted && !c.stop.Load() {
		a.full = false
		return true
	}
	a.running, a.scanned = false, len(a.buf)
	a.changed.Broadcast()
	return false
}

func (c *conn) isReadAheadFull(n int) bool {
	return n >= maxReadAhead || (n >= minReadAhead && c.s.readAhead.Load() >= c.s.opts.MaxReadAhead)
}

// answerPingsLocked removes each PINGREQ from the unscanned part of the buffer, and answers it
// [MQTT-3.12.4-1]. It stops at a malformed header, which the reader reports when it gets there.
func (c *conn) answerPingsLocked(a *readAhead) {
	from := a.scanned
	for {
		n := copy(a.buf[a.scanned:], a.buf[from:][:min(a.skip, len(a.buf)-from)])
		a.scanned, from, a.skip = a.scanned+n, from+n, a.skip-n
		h, size, err := mqtt.ParseHeader(a.buf[from:])
		if err != nil {
			a.skip = math.MaxInt
			continue
		}
		if size == 0 {
			break
		}
		a.skip = size + h.Length
		if h.Type == mqtt.PINGREQ && h.Flags == 0 && h.Length == 0 {
			from, a.skip = from+size, 0
			c.s.readAhead.Add(int64(-size))
			c.s.stats.packetsIn.Add(1)
			c.Send(pingresp)
		}
	}
	a.buf = append(a.buf[:a.scanned], a.buf[from:]...)
}

// receiveAhead replaces receive for a connection that has read ahead. Once the buffer is empty, the
// connection resumes reading directly from its socket.
func (c *conn) receiveAhead() error {
	a := c.ahead
	a.mu.Lock()
	for a.scanned == 0 && a.running {
		c.stopReadAheadLocked(a)
		a.changed.Wait()
	}
	if a.scanned == 0 {
		a.mu.Unlock()
		c.ahead = nil
		if a.err != nil {
			return a.err
		}
		return c.receive()
	}
	defer a.mu.Unlock()
	n := copy(c.readSpace(), a.buf[:a.scanned])
	a.buf, a.scanned = a.buf[n:], a.scanned-n
	c.s.readAhead.Add(int64(-n))
	c.lastRead = int32(n)
	c.in.w += n
	a.changed.Broadcast()
	return nil
}

// stopReadAheadLocked makes the read-ahead goroutine exit after its current read. On an attached
// socket, that is immediate.
func (c *conn) stopReadAheadLocked(a *readAhead) {
	a.wanted = false
	a.changed.Broadcast()
	c.claim(readable)
}

// endReadAhead waits for the read-ahead goroutine to exit, and reports the messages that will not
// be handled. The socket must be closed, or its reads interrupted. unhandled is the input that
// remained in c.in.
func (c *conn) endReadAhead(unhandled []byte) {
	a := c.ahead
	if a == nil {
		return
	}
	a.mu.Lock()
	c.stopReadAheadLocked(a)
	for a.running {
		a.changed.Wait()
	}
	a.mu.Unlock()
	c.ahead = nil
	c.s.readAhead.Add(int64(-len(a.buf)))
	unhandled = append(unhandled, a.buf...)
	if n := countPublishes(unhandled[min(c.bytesToSkip(), len(unhandled)):]); n > 0 {
		c.client.Discarded(n, a.full)
	}
}

// countPublishes counts the PUBLISH packets that start in b.
func countPublishes(b []byte) (n int) {
	for {
		h, size, err := mqtt.ParseHeader(b)
		if err != nil || size == 0 {
			return n
		}
		if h.Type == mqtt.PUBLISH {
			n++
		}
		b = b[min(size+h.Length, len(b)):]
	}
}

// Gone implements session.Conn.
func (c *conn) Gone() bool {
	if c.stop.Load() {
		return true
	}
	in := c.in
	if c.ahead != nil || in.r < in.w {
		return false
	}
	if !c.sock.isAttached() { // a read would block
		q, ok := c.sock.unattached().(*quic.Conn)
		return ok && q.HasEnded()
	}
	if len(in.free()) == 0 {
		return false
	}
	n, err := c.stream.Read(in.free())
	in.w += n // These bytes are handled after the current packet.
	c.countInput(n)
	return n == 0 && err != nil && !errors.Is(err, errWouldBlock)
}
