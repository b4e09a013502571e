package server

import (
	"bytes"
	"errors"
	"time"
)

// end finishes the connection. It lets the queued output be written, notifies the session, and then
// gives the client time to read the output. Notifying the session before that wait ensures that a
// vanished client does not delay a new connection that takes over the session. After StopReading,
// the session is notified even before the output is written, because it still has something to
// send.
//
// Neither wait needs a goroutine. If there is output left, end returns and is called again later.
func (c *conn) end() {
	if c.closeNext.Load() {
		c.discardInput()
		c.notifySession()
	} else {
		c.closeAfterFlush("closed by the server")
	}
	if c.parkUntilFlushed() {
		return
	}
	c.await(func() bool { return c.writer == writerIdle })
	c.discardInput()
	c.mu.Lock()
	c.lingering = true
	dead := c.dead
	c.mu.Unlock()
	c.notifySession()
	c.leaveWork()
	// An in-process pipe is unbuffered, so its peer has already read everything.
	if _, isPipe := c.sock.unattached().(pipe); dead || isPipe || !c.s.mayLinger(c) {
		c.release()
		return
	}
	_ = c.sock.SetReadDeadline(time.Time{})
	c.lastRead = 0
	c.lingerBy.set(c, c.s.now()+c.s.ticks(c.s.opts.Linger))
	c.linger()
}

// discardInput discards the input that will not be handled. It is idempotent.
func (c *conn) discardInput() {
	var unhandled []byte
	if c.in != nil && c.ahead != nil {
		unhandled = bytes.Clone(c.in.mem[c.in.r:c.in.w])
	}
	c.releaseInput()
	c.endReadAhead(unhandled)
}

// parkUntilFlushed reports whether the connection has to wait for its output. If so, the caller is
// no longer its reader.
func (c *conn) parkUntilFlushed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flushed || c.dead {
		return false
	}
	c.leaveWork()
	c.parked.Store(uint32(flushing))
	return true
}

// maxLinger is the maximum number of bytes that linger discards.
const maxLinger = 4 << 20

// maxLingerRounds limits how long a peer can prolong linger, as a multiple of Options.Linger.
const maxLingerRounds = 30

// linger discards input until the peer closes the connection, or the scanner does. Closing a socket
// with unread input resets the connection, and the peer might then miss the last packets, which
// explain why it was disconnected. When an attached socket has no input, linger returns it to its
// loop.
func (c *conn) linger() {
	b := c.s.inPool.get(smallRead)
	for c.lastRead < maxLinger {
		n, err := c.sock.Read(b.mem)
		c.lastRead += int32(n)
		if n > 0 {
			c.prolongLinger()
		}
		if errors.Is(err, errWouldBlock) {
			c.s.inPool.put(b)
			if c.unclaim() {
				return
			}
			b = c.s.inPool.get(smallRead)
		} else if err != nil {
			break
		}
	}
	c.s.inPool.put(b)
	c.release()
}

// prolongLinger is called when the peer has sent more. A client that is still answering thousands
// of earlier packets has not reached the last ones yet.
func (c *conn) prolongLinger() {
	now, round := c.s.now(), c.s.ticks(c.s.opts.Linger)
	if c.connected && since(now, c.closeAt.Load())/maxLingerRounds < int32(round) && c.s.mayLinger(c) {
		c.lingerBy.set(c, now+round)
	}
}

// release frees the socket of a connection that has ended.
func (c *conn) release() {
	_ = c.sock.Close()
	c.sock.dropBacklog()
	c.s.goroutines.Done()
}

// notifySession calls Client.Closed, unless it has already been called.
func (c *conn) notifySession() {
	c.mu.Lock()
	notified, reason := c.ended, c.reason
	c.ended = true
	c.mu.Unlock()
	if notified {
		return
	}
	c.calls.Wait()
	if c.client != nil {
		c.client.Closed(reason)
	}
}
