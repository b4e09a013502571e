package server

import (
	"cmp"
	"errors"
	"net"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// writerState describes whether the queued output of a connection is being written.
type writerState uint8

const (
	writerIdle writerState = iota // nothing is queued, so there is no writer
	// The connection is in the outputList, or is being written to by flush or writeAll.
	writerBusy
	// the attached socket is full, and its loop is waiting for it to drain
	writerBlocked
)

const (
	maxWriteBufs = 32 // maximum number of buffers in one write
	// approximate bytes written to one connection before moving to the next
	turnBytes = 256 << 10
	// replaces turnBytes for TLS and WebSocket, whose output may have to be copied
	maxEncoded = 64 << 10
	// lowMemoryHighWater replaces Options.HighWater while the output queued for all clients exceeds
	// Options.MaxQueued.
	lowMemoryHighWater = 4 << 10
)

// A device with a small buffer asks for small TLS records with max_fragment_length (RFC 6066), and
// disconnects if a record does not fit. crypto/tls neither honors that extension nor reveals its
// value, but it never joins two writes into one record.
//
// The presence of record_size_limit (RFC 8449) means nothing, because browsers send it too.
const (
	extensionMaxFragmentLength = 1
	// maxSmallWrite is the least that a client can ask for, minus a WebSocket frame header.
	maxSmallWrite = 512 - 4
)

// Send implements session.Conn.
func (c *conn) Send(b []byte) { c.send(b, nil, 1, false) }

// SendBatch implements session.BatchConn.
func (c *conn) SendBatch(b []byte, n int, publish bool) { c.send(b, nil, uint32(n), publish) }

// SendPublish implements session.Conn.
func (c *conn) SendPublish(header, payload []byte) { c.send(header, payload, 1, true) }

func (c *conn) send(b, payload []byte, packets uint32, publish bool) {
	pool := &c.s.outPool
	c.mu.Lock()
	if !c.acceptsOutputLocked() {
		c.mu.Unlock()
		c.s.stats.dropped.Add(uint64(packets))
		return
	}
	c.uncounted += packets
	c.out.copyIn(pool, b)
	if len(payload) <= CopiedPayload {
		c.out.copyIn(pool, payload)
	} else {
		c.out.reference(pool, payload)
	}
	start := c.wantWriterLocked()
	if !c.noteQueuedLocked(len(b)+len(payload), publish) {
		c.s.stats.slow.Add(1)
		e := &mqtt.Error{
			Reason:    "the client's output queue overflowed",
			LogFields: []any{"limit", c.s.opts.HighWater + c.s.opts.HardCap, "hint", hintSlowClient},
		}
		c.markDeadLocked(e.Reason)
		// Closing a socket may block, so do it on another goroutine. Send must never block.
		c.goCallbackLocked(func() { c.sock.abort(); c.client.Disconnecting(e) })
	}
	c.mu.Unlock()
	if start {
		c.startWriter()
	}
}

func (c *conn) acceptsOutputLocked() bool { return !c.closing && !c.dead && !c.writeFailed.Load() }

// noteQueuedLocked accounts for a new packet of n bytes. It returns false if the
// queue has exceeded its hard cap.
func (c *conn) noteQueuedLocked(n int, publish bool) bool {
	o := &c.s.opts
	c.burst.largest = max(c.burst.largest, int32(n))
	if c.full.Load() {
		if publish { // the session limits these
			c.burst.used = min(c.burst.used+int32(n), maxBurst)
			return true
		}
		c.overflow += n
		return c.overflow <= o.HardCap
	}
	if waits := c.out.size - c.writing; waits > lowMemoryHighWater && (waits > o.HighWater || c.s.outPool.heldByOrdinary() > o.MaxQueued) {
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
		c.wantsDrained = true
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
	c.wakeReader()
}

const closedBySession = "closed by the session"

// Close implements session.Conn.
func (c *conn) Close() { c.closeAfterFlush(closedBySession) }

// wantWriterLocked marks the writer as busy if it is idle. It reports whether the caller must call
// startWriter after releasing c.mu.
func (c *conn) wantWriterLocked() bool {
	if c.writer != writerIdle {
		return false
	}
	c.writer = writerBusy
	c.outputSince.set(c, c.s.now())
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
	if c.sock.isAttached() {
		c.s.loops.Load().output.push(c)
	} else {
		go c.writeAll()
	}
}

// writeAll is the writer goroutine of a connection that is not attached. The scanner limits how
// long it can block.
func (c *conn) writeAll() {
	op := newWriteOp()
	for c.gatherOutput(&op) {
		if !c.completeWrite(c.writeStream(op.bufs, turnBytes)) {
			return
		}
	}
}

// flush performs one write to an attached connection. It does not block.
func (c *conn) flush(op *writeOp) {
	if !c.gatherOutput(op) {
		return
	}
	n, socketFull, err := c.writeAttached(op)
	clear(op.bufs)
	if !c.completeWrite(n, err) {
		return
	}
	c.mu.Lock()
	blocked := (socketFull || !c.sock.backlog.isEmpty()) && !c.writable && !c.dead
	if blocked {
		c.writer, c.burst.blocked = writerBlocked, true
	}
	c.mu.Unlock()
	if !blocked {
		c.startWriter()
	}
}

// noteWritable is called by the loop when the socket becomes writable.
func (c *conn) noteWritable() {
	c.mu.Lock()
	resume := c.writer == writerBlocked
	c.writable = true
	if resume {
		c.writer = writerBusy
	}
	c.mu.Unlock()
	if resume {
		c.startWriter()
	}
}

// gatherOutput collects the buffers for the next write. If the connection is dead, it ends the
// writer and returns false.
func (c *conn) gatherOutput(op *writeOp) bool {
	c.s.opts.Pulse.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead {
		c.endWriterLocked()
		return false
	}
	op.bufs = c.out.gather(op.bufs[:0], turnBytes)
	// A blocking write may never finish, so its bytes still count as queued.
	if c.sock.isAttached() {
		c.writing, c.writable = op.size(), false
	}
	return true
}

func (c *conn) writeAttached(op *writeOp) (n int, socketFull bool, err error) {
	switch {
	case c.sock.backlog != nil:
		err = c.sock.writeBacklog()
		if err == nil && c.sock.backlog.isEmpty() {
			n, err = c.writeEncoded(op.bufs)
		}
	case len(op.bufs) > 0:
		n, err = c.sock.writeAttached(op.bufs)
		socketFull = n < op.size()
	}
	return n, socketFull, err
}

// writeEncoded writes to an attached socket that carries TLS or WebSocket.
func (c *conn) writeEncoded(bufs [][]byte) (int, error) {
	if !c.smallRecords {
		return c.writeStream(bufs, maxEncoded)
	}

	// The records are collected, because each would otherwise cost a system call and a TCP segment.
	c.sock.backlog.corked.Store(true)
	n, err := c.writeStream(bufs, maxEncoded)
	c.sock.backlog.corked.Store(false)
	return n, cmp.Or(err, c.sock.writeBacklog())
}

// writeStream writes up to limit bytes of bufs.
func (c *conn) writeStream(bufs [][]byte, limit int) (written int, err error) {
	if err := c.writeDuePing(); err != nil {
		return 0, err
	}

	maxWrite := limit
	if c.smallRecords {
		maxWrite = maxSmallWrite
	}
	for _, b := range bufs {
		for len(b) > 0 {
			n, err := c.stream.Write(b[:min(len(b), maxWrite, limit-written)])
			written += n
			if err != nil || written == limit {
				return written, err
			}
			b = b[n:]
		}
	}
	return written, nil
}

// completeWrite updates the connection after a write that returned n and err. It returns false if
// the writer has ended.
func (c *conn) completeWrite(n int, err error) bool {
	c.s.stats.bytesOut.Add(uint64(n))
	c.mu.Lock()
	c.bytesOut += int64(n)
	c.s.stats.packetsOut.Add(uint64(c.uncounted))
	c.uncounted = 0
	c.writing = 0
	c.out.advance(&c.s.outPool, n)
	if err != nil && !c.stop.Load() && !errors.Is(err, errBacklog) {
		// The client has closed its socket. Its last packets, which may include DISCONNECT, must
		// still be handled. The reader ends the connection after that.
		c.reason, c.overflow = cmp.Or(c.reason, writeReason(err)), 0
		c.writeFailed.Store(true)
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
	return more || (finish && !c.closeOutput())
}

// noteRoomLocked resumes the session and the reader once the queue has drained to its low-water
// mark.
func (c *conn) noteRoomLocked() {
	if c.writeFailed.Load() || c.out.size > c.s.opts.LowWater {
		return
	}
	c.burst = (burst{})
	if !c.full.Load() {
		return
	}
	c.full.Store(false)
	c.overflow = 0
	if c.wantsDrained {
		c.wantsDrained = false
		c.goCallbackLocked(c.client.Drained)
	}
	c.wakeWaitersLocked()
}

// endWriterLocked marks the writer as idle, and drops the queued output if the connection is dead.
func (c *conn) endWriterLocked() {
	c.writer = writerIdle
	c.outputSince.set(c, 0)
	if c.dead {
		c.out.drop(&c.s.outPool)
	}
	if c.stop.Load() {
		c.wakeWaitersLocked()
	}
}

// closeOutput shuts down the write side after all output has been written, and makes the reader end
// the connection. It returns false if it must be called again, because the final frames did not fit
// into the socket buffer.
func (c *conn) closeOutput() bool {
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
	c.wakeReader() // This must happen before flushed is set, or it would interrupt linger.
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

// writeOp holds the list of buffers for a write, so that it can be reused.
type writeOp struct{ bufs [][]byte }

func newWriteOp() writeOp { return writeOp{make([][]byte, 0, maxWriteBufs)} }

// size returns the number of bytes to write.
func (op *writeOp) size() (n int) {
	for _, b := range op.bufs {
		n += len(b)
	}
	return n
}
