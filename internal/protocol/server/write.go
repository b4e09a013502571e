package server

import (
	"errors"
	"net"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"

	"github.com/gobwas/ws"
)

// writerState says who writes what is queued.
type writerState uint8

const (
	writerIdle    writerState = iota // nobody; nothing is queued
	writerBusy                       // it is in the outputList or being written, or a goroutine is in writeAll
	writerBlocked                    // an attached socket is full, and its loop waits for room
)

const (
	pieces     = 32        // most pieces in one write
	turnBytes  = 256 << 10 // about what one connection may write before another has its turn
	maxEncoded = 64 << 10  // the same for TLS and WebSocket, whose output may have to be copied
	pressed    = 4 << 10   // what a connection may queue when all together are above Options.MaxQueued
)

// Send implements session.Conn.
func (c *conn) Send(b []byte) { c.send(b, nil) }

// SendPublish implements session.Conn.
func (c *conn) SendPublish(header, payload []byte) { c.send(header, payload) }

func (c *conn) send(b, payload []byte) {
	pool := &c.s.outPool
	c.mu.Lock()
	if c.closing || c.dead || c.muted {
		c.mu.Unlock()
		c.s.stats.dropped.Add(1)
		return
	}
	c.uncounted++
	c.out.copyIn(pool, b)
	if len(payload) <= CopiedPayload {
		c.out.copyIn(pool, payload)
	} else {
		c.out.reference(pool, payload)
	}
	start := c.wantWriterLocked()
	if !c.noteQueuedLocked(len(b) + len(payload)) {
		c.s.stats.slow.Add(1)
		e := &mqtt.Error{Reason: "too much was queued that the client did not read", Facts: []any{"limit", c.s.opts.HighWater + c.s.opts.HardCap, "hint", tooSlow}}
		c.dieLocked(e.Reason)
		c.callLocked(func() { c.sock.abort(); c.client.CutOff(e) }) // closing a socket may wait; a sender must not
	}
	c.mu.Unlock()
	if start {
		c.startWriter()
	}
}

// noteQueuedLocked notes that n bytes were queued; false: more than may ever be.
func (c *conn) noteQueuedLocked(n int) bool {
	o := &c.s.opts
	if c.full.Load() {
		c.over += n
		return c.over <= o.HardCap
	}
	if waits := c.out.size - c.writing; waits > pressed && (waits > o.HighWater || c.s.outPool.held.Load() > o.MaxQueued) {
		c.full.Store(true)
	}
	return true
}

// Full implements session.Conn.
func (c *conn) Full() bool {
	if !c.full.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.full.Load() {
		c.asked = true
		return true
	}
	return false
}

// StopReading implements session.Conn.
func (c *conn) StopReading() {
	c.mu.Lock()
	if c.reason == "" {
		c.reason = closedBySession
	}
	c.closeNext.Store(true)
	c.stop.Store(true)
	c.wakeWaitersLocked()
	c.mu.Unlock()
	c.poke()
}

const closedBySession = "closed by the session"

// Close implements session.Conn.
func (c *conn) Close() { c.shut(closedBySession) }

// wantWriterLocked reports that startWriter is to be called once mu is released.
func (c *conn) wantWriterLocked() bool {
	if c.writer != writerIdle {
		return false
	}
	c.writer = writerBusy
	c.pending.Store(c.s.now())
	return true
}

func (c *conn) wantWriter() {
	c.mu.Lock()
	start := !c.dead && !c.flushed && c.wantWriterLocked()
	c.mu.Unlock()
	if start {
		c.startWriter()
	}
}

func (c *conn) startWriter() {
	if l := c.sock.loop.Load(); l != nil {
		l.loops.output.push(c)
	} else {
		go c.writeAll()
	}
}

// writeAll is the writer of a connection that is not attached. The scanner bounds how long it blocks.
func (c *conn) writeAll() {
	op := newWriteOp()
	for c.gatherOutput(&op) {
		if !c.settle(c.writeStream(op.bufs, turnBytes)) {
			return
		}
	}
}

// flush writes once to an attached connection. It does not block.
func (c *conn) flush(op *writeOp) {
	if !c.gatherOutput(op) {
		return
	}
	n, socketFull, err := c.writeAttached(op)
	clear(op.bufs)
	if !c.settle(n, err) {
		return
	}
	c.mu.Lock()
	blocked := (socketFull || !c.sock.backlog.isEmpty()) && !c.writable && !c.dead
	if blocked {
		c.writer = writerBlocked
	}
	c.mu.Unlock()
	if !blocked {
		c.startWriter()
	}
}

// noteWritable is called by the loop when the socket has room.
func (c *conn) noteWritable() {
	c.mu.Lock()
	resume := c.writer == writerBlocked
	if c.writable = true; resume {
		c.writer = writerBusy
	}
	c.mu.Unlock()
	if resume {
		c.startWriter()
	}
}

// gatherOutput collects the packets for the next write. If the connection is dead, it ends the writer
// and returns false.
func (c *conn) gatherOutput(op *writeOp) bool {
	c.s.opts.Pulse.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead {
		c.endWriterLocked()
		return false
	}
	op.bufs = c.out.gather(op.bufs[:0], turnBytes)
	if c.sock.isAttached() { // a blocking write may never end
		c.writing, c.writable = op.size(), false
	}
	return true
}

func (c *conn) writeAttached(op *writeOp) (n int, socketFull bool, err error) {
	switch {
	case c.sock.backlog != nil:
		if err = c.sock.writeBacklog(); err == nil && c.sock.backlog.isEmpty() {
			n, err = c.writeStream(op.bufs, maxEncoded)
		}
	case len(op.bufs) > 0:
		n, err = c.sock.writeAttached(op.bufs)
		socketFull = n < op.size()
	}
	return n, socketFull, err
}

// writeStream writes up to limit bytes of bufs.
func (c *conn) writeStream(bufs [][]byte, limit int) (written int, err error) {
	for _, b := range bufs {
		n, err := c.stream.Write(b[:min(len(b), limit-written)])
		if written += n; err != nil || written == limit {
			return written, err
		}
	}
	return written, nil
}

// settle notes that n bytes were written; false: the writer has ended.
func (c *conn) settle(n int, err error) bool {
	c.s.stats.bytesOut.Add(uint64(n))
	c.mu.Lock()
	c.s.stats.packetsOut.Add(c.uncounted)
	c.uncounted = 0
	c.writing = 0
	c.out.advance(&c.s.outPool, n)
	if err != nil && c.throttled.Load() && !c.stop.Load() {
		// The client has closed its socket. Its last packets, DISCONNECT among them, are still to
		// be handled, and the reader ends the connection after them.
		c.muted, c.over = true, 0
		c.full.Store(true)
		c.out.drop(&c.s.outPool)
		c.endWriterLocked()
		c.wakeWaitersLocked()
		c.mu.Unlock()
		return false
	}
	if err != nil || c.dead {
		c.endWriterLocked()
		c.mu.Unlock()
		if err != nil {
			c.kill(writeReason(err), false)
		}
		return false
	}
	c.noteRoomLocked()
	more := c.out.size > 0 || !c.sock.backlog.isEmpty()
	finish := !more && c.closing
	if !more && !finish {
		c.endWriterLocked()
	}
	c.mu.Unlock()
	return more || finish && !c.finish()
}

// noteRoomLocked lets the session and the reader go on when there is room again.
func (c *conn) noteRoomLocked() {
	if !c.full.Load() || c.muted || c.out.size > c.s.opts.LowWater {
		return
	}
	c.full.Store(false)
	c.over = 0
	if c.asked {
		c.asked = false
		c.callLocked(c.client.Drained)
	}
	c.wakeWaitersLocked()
}

// endWriterLocked ends the writer.
func (c *conn) endWriterLocked() {
	c.writer = writerIdle
	c.pending.Store(0)
	if c.dead {
		c.out.drop(&c.s.outPool)
	}
	if c.stop.Load() {
		c.wakeWaitersLocked()
	}
}

// finish ends the output after everything was written, and has the reader end the connection. It
// returns false if it has to be called again, because the socket did not take the last frames.
func (c *conn) finish() bool {
	if w, ok := c.stream.(*wsStream); ok {
		w.sendClose(ws.StatusNormalClosure)
	}
	if t := c.tls(); t != nil {
		_ = t.CloseWrite()
	}
	if !c.sock.backlog.isEmpty() {
		return false
	}
	c.sock.closeWrite()
	c.poke() // before flushed is set, or it would interrupt linger
	c.mu.Lock()
	c.flushed = true
	c.endWriterLocked()
	c.mu.Unlock()
	return true
}

func writeReason(err error) string {
	if errors.Is(err, net.ErrClosed) {
		return "closed while writing"
	}
	return "write failed: " + err.Error()
}

// writeOp is the reusable memory of a write.
type writeOp struct{ bufs [][]byte }

func newWriteOp() writeOp { return writeOp{make([][]byte, 0, pieces)} }

// size is how many bytes are to be written.
func (op *writeOp) size() (n int) {
	for _, b := range op.bufs {
		n += len(b)
	}
	return n
}
