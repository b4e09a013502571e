package server

import "time"

// A full queue does not prove that the client is slow. One large message fills it, and so does a
// batch that arrives before the next write. QoS 1 and 2 messages then wait in the log, but QoS 0
// messages would be lost, so they get an allowance. It is renewed only when the queue has drained,
// which keeps a stream of them from starving the messages that wait.

// maxBurst is the allowance in bytes while the socket has accepted everything.
const maxBurst = 4 << 20

// burst tracks the allowance of a connection since its queue last drained.
type burst struct {
	used    int32 // bytes of messages that were added to the full queue
	largest int32 // size of the largest packet
	blocked bool  // the socket did not accept a whole write
}

// Congested implements session.Conn.
func (c *conn) Congested() bool {
	if !c.full.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	allowance := maxBurst
	switch o := &c.s.opts; {
	// bursts must not use the memory that the other clients need
	case c.writeFailed.Load() || c.s.outPool.heldByOrdinary() > o.MaxQueued/4:
		allowance = 0
	// A blocking write does not report a full socket, so the age of the output stands in for that.
	case c.burst.blocked || (!c.sock.isAttached() && c.s.now()-c.outputSince.Load() > c.s.ticks(time.Second)):
		// even a fast client needs time for a large message
		allowance = min(int(c.burst.largest), maxBurst)
	}
	return c.full.Load() && int(c.burst.used) >= allowance
}
