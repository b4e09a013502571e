package server

import "github.com/rocketmqtt/rocketmqtt/internal/session"

var _ session.CountingConn = (*conn)(nil)

// countInput must follow every read from c.stream. It needs no lock, because the reader and the
// read-ahead goroutine take turns, and the latter has exited before Client.Closed is called.
func (c *conn) countInput(n int) {
	c.bytesIn += int64(n)
	c.s.stats.bytesIn.Add(uint64(n))
}

// Bytes implements session.CountingConn.
func (c *conn) Bytes() (received, sent int64, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sent = c.bytesOut
	if !c.dead { // a dead connection keeps its queue until its writer has returned
		sent += int64(c.out.size)
	}
	return c.bytesIn, sent, c.acceptsOutputLocked()
}
