package server

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

// conn is one client connection. It implements session.Conn.
//
// It has one reader at a time, which is either an event loop or a dedicated goroutine. While it
// has output, it also has one writer at a time. All times are measured in scanner ticks (see
// scan.go).
type conn struct {
	sock   sock
	l      *listener
	s      *Server
	stream io.ReadWriter // the MQTT byte stream: &sock, a *tls.Conn or a *wsStream
	client Client        // set before opened becomes true
	index  int           // position in Server.conns; guarded by Server.mu

	// Only the reader uses these fields.
	in          *chunk         // unhandled input; nil while idle
	ahead       *readAhead     // input that follows c.in; nil unless the client is throttled
	skip        *skippedPacket // the packet that the start of c.in belongs to, if it is skipped
	step        uint64         // the loop step that the reader is executing, or 0
	bytesIn     int64          // see countInput
	packetSize  int            // size of the packet at the start of c.in; 0 if unknown
	lastRead    int32          // size of the last read in bytes
	maxPacket   int32          // 0 until connected
	maxBuffered int32          // like maxPacket, but also limited by memory; see mayGrowInput
	reserved    int32          // bytes of a lane that the packet at the start of c.in has reserved
	working     laneID         // the lane that has admitted the connection's current work
	wants       laneID         // the lane that the packet at the start of c.in has to wait for
	connected   bool
	hasConnect  bool // the input that is being handled began with the CONNECT
	batching    bool // Client.BeginBatch has been called, but EndBatch has not
	hot         bool // a read has filled its buffer, so larger buffers are used
	// The last read was small and ended with a packet that gets no response. See quickAckFD.
	needsQuickAck bool
	// The connection exceeds Options.MaxConn, and is only kept open to refuse its CONNECT.
	overLimit bool

	smallRecords bool // see maxSmallWrite; constant after the TLS handshake

	acceptedAt uint32 // constant
	scheduled  wheelEntry

	readiness atomic.Uint32
	parked    atomic.Uint32 // a laneID; a goroutine that resets it becomes the reader
	opening   atomic.Bool   // the connection counts against listener.opening
	opened    atomic.Bool
	stop      atomic.Bool // no more packets will be handled
	closeNext atomic.Bool // StopReading was called
	// A write has failed, but the remaining input is still being handled.
	writeFailed atomic.Bool
	// The queue has exceeded its high-water mark, and has not yet fallen to the low-water mark.
	full         atomic.Bool
	connectBy    watched       // deadline for accepting a CONNECT; 0 once it is accepted
	keepAlive    watched       // ticks allowed without a packet; 0 for no limit
	lastPacketAt watched       // when the last packet arrived; 0 while packets are being handled
	partialAt    watched       // when the last byte of an incomplete packet arrived, or 0
	progressAt   atomic.Uint32 // when the socket's input last reached a multiple of progressBytes
	longestGap   atomic.Int32  // most ticks between two such times in the current packet
	holds        atomic.Uint32 // the laneID of the memory for the current packet, or unreserved
	outputSince  watched       // when output became pending, or 0 if there is none
	closeAt      watched       // when Close was called
	lingerBy     watched       // when linger gives up; 0 until it begins

	// mu guards the following fields. It is acquired after the session's lock, and is never held
	// during I/O or a callback.
	mu           sync.Mutex
	out          queue
	bytesOut     int64  // MQTT bytes that have been written
	writing      int    // bytes of out that a loop is currently writing
	overflow     int    // bytes queued since the queue became full
	uncounted    uint32 // packets queued since the last write
	burst        burst
	writer       writerState
	writable     bool // the socket has become writable since the last write began
	wantsDrained bool // Full has returned true, so Drained must be called
	// No new output is accepted, and the connection ends when the queue is empty.
	closing   bool
	flushed   bool           // closing is set and the queue has been written
	dead      bool           // the socket is closed or broken
	ended     bool           // Closed has been called, so no other callbacks may follow
	lingering bool           // writing has finished, and conn.end will close the socket
	wake      chan struct{}  // closed when any of these fields changes; see await
	reason    string         // why the connection ended
	calls     sync.WaitGroup // running callbacks, such as Drained and KeepAliveExpired

	next *conn // link in the outputList
}

// open completes the handshakes, creates the Client and starts reading. It runs on a goroutine of
// its own.
func (c *conn) open() {
	state, err := c.l.handshake(c)
	if err == nil {
		if err := c.sock.attach(c.s.loops.Load()); err != nil {
			c.kill(readReason(err), false)
		}
	}
	if err != nil {
		// a port probe is not a refusal
		if errors.Is(err, errNoHeader) || c.sock.handshake.bytes > 0 {
			c.s.stats.handshakes.Add(1)
		}
		// Log nothing here. A missing PROXY header has already been logged, and a peer that closes
		// without sending anything is only probing the port.
		if errors.Is(err, errNoHeader) || c.sock.handshake.bytes == 0 {
			c.kill("handshake failed", false)
		} else {
			c.disconnect(c.l.explainTLSError(err, &c.sock.handshake), false)
		}
		c.end()
		return
	}
	if c.overLimit {
		c.client = &busyClient{conn: c}
	} else {
		c.client = c.s.opts.Handler.Accept(c, c.describePeer(state))
	}
	c.lastPacketAt.set(c, c.s.now())
	c.opened.Store(true)
	c.endOpening()
	c.serveOffLoop()
}

// tls returns the TLS layer of the connection, or nil.
func (c *conn) tls() *tls.Conn {
	stream := c.stream
	if w, ok := stream.(*wsStream); ok {
		stream = w.inner
	}
	t, _ := stream.(*tls.Conn)
	return t
}

// serveOffLoop calls serve from a goroutine that is not running an event loop.
func (c *conn) serveOffLoop() { c.serve(0, math.MaxInt) }

// serve reads and handles packets until the connection ends or, for an attached connection, until
// no more input is available. It also returns when it has parked the connection. Once it has read
// limit bytes, it returns early with more == true, and the caller remains the connection's reader.
func (c *conn) serve(step uint64, limit int) (n int, more bool) {
	if c.lingerBy.Load() != 0 {
		c.linger()
		return 0, false
	}
	c.step = step
	for !c.stop.Load() {
		if n >= limit {
			return n, true
		}
		switch err := c.receive(); {
		case err == nil:
			c.sock.handshake.hello = nil
			n += int(c.lastRead)
			if !c.handleInput() {
				c.stop.Store(true)
			}
			if c.wants != noLane && c.park() {
				return n, false
			}
			if c.step == 0 && c.lastRead >= smallRead { // a loop pauses after its turn instead
				time.Sleep(c.s.pause(int(c.lastRead)))
			}
		case errors.Is(err, errWouldBlock):
			c.prepareIdle()
			if !c.stop.Load() && c.unclaim() {
				return n, false
			}
		case errors.Is(err, io.EOF):
			c.reportEarlyClose()
			c.endInput()
		case errors.Is(err, quic.ErrExtraStream):
			c.rejectInput(extraStream())
			c.stop.Store(true)
		// A deadline error only means that wakeReader was called.
		case !errors.Is(err, os.ErrDeadlineExceeded):
			if !c.stop.Load() {
				c.reportEarlyClose()
			}
			c.kill(readReason(err), false)
		}
	}
	if c.working != ending {
		c.leaveWork()
		if !c.enter(ending, 1) {
			c.step = 0
			c.s.lanes[ending].add(c, 1)
			return n, false
		}
	}
	c.Waits()
	c.end()
	return n, false
}

// endInput handles the end of the client's stream. The client may have shut down only its sending
// side, as nc -N does, so it still gets the responses to its packets.
func (c *conn) endInput() {
	reason := readReason(io.EOF)
	// This is also how a proxy ends an idle WebSocket, so the client must not get the blame.
	if _, ok := c.stream.(*wsStream); ok {
		reason = noCloseFrame
	}
	c.mu.Lock()
	c.reason = cmp.Or(c.reason, reason)
	c.mu.Unlock()
	if c.client.InputEnded() {
		return
	}
	c.mu.Lock()
	idle := c.writer == writerIdle
	c.mu.Unlock()
	if idle {
		c.kill(reason, false)
		return
	}
	c.StopReading() // the session ends now, because the client may never read
	c.Close()
}

// Waits implements session.Conn. It hands the event loop over to another goroutine.
func (c *conn) Waits() {
	if c.step != 0 {
		c.s.loops.Load().loopOf(c.step).handOver(c.step)
		c.step = 0
	}
}

// wakeReader interrupts the reader's wait for input, or starts a reader if there is none.
func (c *conn) wakeReader() {
	_ = c.sock.SetReadDeadline(time.Unix(1, 0))
	switch {
	case !c.claim(readable):
	case c.stop.Load() && c.lingerBy.Load() == 0:
		c.s.lanes[ending].add(c, 1)
	default:
		go c.serveOffLoop()
	}
}

// closeAfterFlush ends the connection once the queued output has been written. Only the first
// reason is recorded.
func (c *conn) closeAfterFlush(reason string) {
	c.mu.Lock()
	if c.closing || c.dead {
		c.mu.Unlock()
		return
	}
	c.closing = true
	if c.reason == "" {
		c.reason = reason
	}
	c.closeAt.set(c, c.s.now())
	c.stop.Store(true)
	start := c.wantWriterLocked()
	c.wakeWaitersLocked()
	c.mu.Unlock()
	if start {
		c.startWriter()
	}
}

// kill ends the connection immediately and drops the queued output. If abort is set, the kernel
// also discards its unsent data.
func (c *conn) kill(reason string, abort bool) {
	c.mu.Lock()
	if c.dead || c.lingering {
		c.mu.Unlock()
		return
	}
	c.markDeadLocked(reason)
	c.mu.Unlock()
	if abort {
		c.sock.abort()
	} else {
		_ = c.sock.Close()
	}
}

// markDeadLocked marks the connection as dead and wakes all waiters.
func (c *conn) markDeadLocked(reason string) {
	c.dead = true
	if c.reason == "" {
		c.reason = reason
	}
	c.stop.Store(true)
	if c.writer != writerBusy {
		c.endWriterLocked()
	}
	c.wakeWaitersLocked()
}

// await blocks until ok returns true. ok is called with c.mu held.
func (c *conn) await(ok func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !ok() {
		if c.wake == nil {
			c.wake = make(chan struct{})
		}
		wake := c.wake
		c.mu.Unlock()
		<-wake
		c.mu.Lock()
	}
}

// wakeWaitersLocked wakes the goroutines that are blocked in await, and a parked connection
// that has stopped.
func (c *conn) wakeWaitersLocked() {
	c.unparkLocked()
	if c.wake != nil {
		close(c.wake)
		c.wake = nil
	}
}

// goCallback runs the Client callback f on a new goroutine. Client.Closed is not called until f has
// returned. If the connection has already ended, f is not run.
func (c *conn) goCallback(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.goCallbackLocked(f)
}

// goCallbackLocked is like goCallback, but requires c.mu to be held.
func (c *conn) goCallbackLocked(f func()) {
	if !c.ended {
		c.calls.Go(f)
	}
}

// startKeepAlive replaces the connect timeout with the keep-alive timeout that was negotiated in
// CONNECT.
func (c *conn) startKeepAlive() {
	ticks := uint32(0)
	if d := c.client.KeepAlive(); d > 0 {
		ticks = c.s.ticks(d + d/2) // [MQTT-3.1.2-22]
		// With a shorter timeout, the connection is never idle for long enough to be probed.
		if d+d/2 >= keepAlive.Idle {
			c.sock.stopProbes()
		}
	}
	c.keepAlive.set(c, ticks)
	c.connectBy.set(c, 0)
}

// readReason describes a read error for the log.
func readReason(err error) string {
	_, closeFrame := errors.AsType[closeFrameError](err)
	switch {
	case errors.Is(err, io.EOF):
		return "closed by the client"
	case closeFrame, errors.Is(err, errTextFrame):
		return err.Error()
	}
	return "read failed: " + err.Error()
}
