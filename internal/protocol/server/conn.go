package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// conn is one connection. The session sees it as session.Conn.
//
// It has one reader at a time: its event loop, or a goroutine of its own. It also has one writer at a
// time, while there is output. Times are ticks of the scanner.
type conn struct {
	sock   sock
	l      *listener
	s      *Server
	stream io.ReadWriter // the MQTT bytes: &sock, a *tls.Conn or a *wsStream
	client Client        // set before opened
	index  int           // in Server.conns; Server.mu guards it

	// Only the reader uses these.
	in         *chunk     // input that was not handled yet; nil while idle
	ahead      *readAhead // input that follows in; nil unless the client is throttled
	step       uint64     // of the loop that the reader may hold, or 0
	last       int        // bytes of the last read
	need       int        // size of the packet that begins in in; 0 if unknown
	maxPacket  int        // 0 until connected
	connected  bool
	hot        bool // a read has filled its buffer, so larger ones are used
	unanswered bool // the last packet of a small read gets no response; see quickAckFD
	courtesy   bool // the connection exceeds Options.MaxConn, and is only told so

	readiness atomic.Uint32
	opened    atomic.Bool
	stop      atomic.Bool   // no more packets are handled
	closeNext atomic.Bool   // StopReading was called
	throttled atomic.Bool   // ReadAhead has been called
	full      atomic.Bool   // the queue exceeded its high-water mark, and has not fallen to the low one
	connectBy atomic.Uint32 // when CONNECT must have been accepted; 0 once it was
	keepAlive atomic.Uint32 // ticks allowed without a packet; 0 for no limit
	active    atomic.Uint32 // when the last packet arrived; 0 while packets are handled
	partial   atomic.Uint32 // when the last byte of an incomplete packet arrived, or 0
	pending   atomic.Uint32 // since when there is output, or 0
	closeAt   atomic.Uint32 // when Close was called

	mu        sync.Mutex // guards the rest; comes after the session's lock, and is never held during I/O or a callback
	out       queue
	uncounted uint64 // packets queued since the last write
	writing   int    // bytes of out that a loop is writing
	over      int    // bytes queued since full
	writer    writerState
	writable  bool           // the socket has reported room since the last write began
	asked     bool           // Full has returned true, so Drained is due
	closing   bool           // nothing more is queued; the connection ends when the queue is empty
	flushed   bool           // closing, and the queue was written
	muted     bool           // a write failed, but the input of a throttled client is still being handled
	dead      bool           // the socket is closed or broken
	ended     bool           // Closed is being called or was, so no other calls follow
	lingers   bool           // nothing is left to write, and end closes the socket
	wake      chan struct{}  // closed when any of these changes; see await
	reason    string         // why the connection ended
	calls     sync.WaitGroup // running calls of Drained and KeepAliveExpired

	next *conn // in the outputList
}

// open does what is to be done before packets can be read, and then reads; on a goroutine of its own.
func (c *conn) open() {
	state, err := c.l.handshake(c)
	if err == nil {
		if err := c.sock.attach(c.s.loops.Load()); err != nil {
			c.kill(readReason(err), false)
		}
	}
	if err != nil {
		c.s.stats.handshakes.Add(1)
		if errors.Is(err, errNoHeader) || c.sock.early.bytes == 0 { // the log has it; and who closes at once looks whether the port is open
			c.kill("handshake failed", false)
		} else {
			c.cutOff(c.l.tlsFault(err.Error(), &c.sock.early), false)
		}
		c.end()
		return
	}
	if c.courtesy {
		c.client = &busyClient{conn: c}
	} else {
		c.client = c.s.opts.Handler.Accept(c, c.describePeer(state))
	}
	c.active.Store(c.s.now())
	c.opened.Store(true)
	c.serveAlone()
}

// tls returns the TLS layer of the connection, or nil.
func (c *conn) tls() *tls.Conn {
	stream := c.stream
	if w, ok := stream.(*wsStream); ok {
		stream = w.under
	}
	t, _ := stream.(*tls.Conn)
	return t
}

// serveAlone is serve on a goroutine that holds no loop.
func (c *conn) serveAlone() { c.serve(0, math.MaxInt) }

// serve reads and handles packets until the connection ends, or an attached one has no more input. It
// stops early after limit bytes, and the caller then remains the reader.
func (c *conn) serve(step uint64, limit int) (n int, more bool) {
	c.step = step
	for !c.stop.Load() {
		if n >= limit {
			return n, true
		}
		switch err := c.receive(); {
		case err == nil:
			if n += c.last; !c.packets() {
				c.stop.Store(true)
			}
		case errors.Is(err, errWouldBlock):
			if c.rest(); !c.stop.Load() && c.unclaim() {
				return n, false
			}
		case !errors.Is(err, os.ErrDeadlineExceeded): // else it was poked
			c.kill(readReason(err), false)
		}
	}
	c.Waits()
	c.end()
	return n, false
}

// Waits implements session.Conn: the loop goes on without this goroutine.
func (c *conn) Waits() {
	if c.step != 0 {
		c.sock.loop.Load().handOver(c.step)
		c.step = 0
	}
}

// poke interrupts the reader's wait for input, or starts a reader if there is none.
func (c *conn) poke() {
	_ = c.sock.SetReadDeadline(time.Unix(1, 0))
	if c.claim(readable) {
		go c.serveAlone()
	}
}

// end finishes the connection: what is queued is written, the session is told, the client is given time to read it. In this order:
// who takes over the session does not wait for a client that is gone. After StopReading the session is told first, and has something left to say.
func (c *conn) end() {
	var unhandled []byte
	if c.in != nil {
		if c.ahead != nil {
			unhandled = bytes.Clone(c.in.mem[c.in.r:c.in.w])
		}
		c.s.inPool.put(c.in)
		c.in = nil
	}
	if c.closeNext.Load() {
		c.endReadAhead(unhandled)
		c.notifySession()
		c.await(func() bool { return c.closing || c.dead })
	}
	c.shut("closed by the server")
	c.await(func() bool { return c.writer == writerIdle && (c.flushed || c.dead) })
	c.endReadAhead(unhandled)
	c.mu.Lock()
	c.lingers = true
	dead := c.dead
	c.mu.Unlock()
	c.notifySession()
	if !dead {
		b := c.s.inPool.get(minChunk)
		c.sock.linger(c.s.opts.Linger, b.mem)
		c.s.inPool.put(b)
	}
	_ = c.sock.Close()
	c.sock.dropBacklog()
	c.s.goroutines.Done()
}

// notifySession calls Closed, once.
func (c *conn) notifySession() {
	c.mu.Lock()
	told, reason := c.ended, c.reason
	c.ended = true
	c.mu.Unlock()
	if told {
		return
	}
	c.calls.Wait()
	if c.client != nil {
		c.client.Closed(reason)
	}
}

// shut lets the queue be written and then ends the connection; reason is kept when it is the first.
func (c *conn) shut(reason string) {
	c.mu.Lock()
	if c.closing || c.dead {
		c.mu.Unlock()
		return
	}
	c.closing = true
	if c.reason == "" {
		c.reason = reason
	}
	c.closeAt.Store(c.s.now())
	c.stop.Store(true)
	start := c.wantWriterLocked()
	c.wakeWaitersLocked()
	c.mu.Unlock()
	if start {
		c.startWriter()
	}
}

// kill ends the connection at once; what is queued is dropped. abort: the kernel too shall forget what it has.
func (c *conn) kill(reason string, abort bool) {
	c.mu.Lock()
	if c.dead || c.lingers {
		c.mu.Unlock()
		return
	}
	c.dieLocked(reason)
	c.mu.Unlock()
	if abort {
		c.sock.abort()
	} else {
		_ = c.sock.Close()
	}
}

// dieLocked marks c dead.
func (c *conn) dieLocked(reason string) {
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

// await waits until ok, which is called with mu held, says yes.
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

// wakeWaitersLocked wakes who waits in await.
func (c *conn) wakeWaitersLocked() {
	if c.wake != nil {
		close(c.wake)
		c.wake = nil
	}
}

// call runs f, which calls the client, on a goroutine that end waits for.
func (c *conn) call(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callLocked(f)
}

// callLocked is call with mu held.
func (c *conn) callLocked(f func()) {
	if !c.ended {
		c.calls.Go(f)
	}
}

// adopt takes over what was agreed on in CONNECT.
func (c *conn) adopt() {
	ticks := uint32(0)
	if d := c.client.KeepAlive(); d > 0 {
		ticks = c.s.ticks(d + d/2) // [MQTT-3.1.2-22]
	}
	c.keepAlive.Store(ticks)
	c.connectBy.Store(0)
}

// readReason says why reading ended, for the log.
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
