package server

import (
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const hintSlowClient = "the client application or its network cannot keep up with its subscriptions"

// The scanner checks every connection once per tick and enforces all timeouts, so connections need
// no timers. Time is measured by counting the ticks that actually ran. If the process or the
// machine is paused for an hour, no client is therefore disconnected for being silent.

// now returns the current tick. It is never 0, which timestamps use to mean "not set".
func (s *Server) now() uint32 { return max(s.clock.Load(), 1) }

// ticks converts d to ticks, rounding up. The result is at least 1.
func (s *Server) ticks(d time.Duration) uint32 {
	return uint32(min(max((d+s.opts.tick-1)/s.opts.tick, 1), math.MaxInt32))
}

// since returns now minus then, in ticks. The result is negative if the timestamp is slightly in
// the future.
func since(now, then uint32) int32 { return int32(now - then) }

// limits holds the timeouts of Options, converted to ticks.
type limits struct{ connect, packet, write, close, quiet, ping int32 }

// scanBatch is the number of connections that the scanner copies each time it takes the lock.
const scanBatch = 512

func (s *Server) scan() {
	defer close(s.scanDone)
	t := syncutil.NewTicker(s.opts.tick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-s.stopScan:
			return
		}
		s.tick()
	}
}

// tick advances the clock, and checks every lane and every connection.
func (s *Server) tick() {
	now := s.clock.Add(1)
	if ls := s.loops.Load(); ls != nil {
		ls.handOverStuck()
	}
	s.tickLanes(now)
	var batch [scanBatch]*conn
	for i := 0; ; i += scanBatch {
		n := s.batch(batch[:], i)
		for _, c := range batch[:n] {
			c.checkDeadlines(now)
		}
		if n < scanBatch {
			return
		}
	}
}

// batch copies connections into b, starting at index i. Removing a connection moves the last one
// into its slot, so the scanner may miss that connection until the next tick.
func (s *Server) batch(b []*conn, i int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return copy(b, s.conns[min(i, len(s.conns)):])
}

// checkDeadlines closes c if a timeout has expired.
func (c *conn) checkDeadlines(now uint32) {
	t := &c.s.limits
	if by := c.lingerBy.Load(); by != 0 {
		if since(now, by) > 0 {
			_ = c.sock.Close()
		}
		return
	}
	if issuer := c.connectBy.Load(); issuer != 0 && since(now, issuer) >= 0 {
		c.connectBy.Store(0)
		c.connectExpired()
	}
	if at := c.closeAt.Load(); at != 0 && since(now, at) > t.close {
		c.kill("closed before all output was written", true)
		return
	}
	blocked := int32(0)
	if p := c.outputSince.Load(); p != 0 {
		blocked = min(since(now, p), since(now, c.sock.wrote.Load()))
	}
	if blocked > t.write {
		c.s.stats.slow.Add(1)
		c.disconnect(&mqtt.Error{
			Reason: "the client is not reading", LogFields: []any{"waited", c.s.opts.WriteTimeout, "hint", hintSlowClient},
		}, true)
		return
	}
	if !c.opened.Load() {
		c.checkHandshake(now)
		return
	}
	if c.stop.Load() || c.checkUnreadOutput(now, blocked) {
		return
	}
	c.pingIfIdle(now)
	active := c.lastPacketAt.Load()
	if active == 0 {
		return
	}
	idle := since(now, active)
	if idle > t.close && c.writeFailed.Load() { // the read side has not reported the failure
		c.kill("write failed", true)
		return
	}

	silent := idle
	if p := c.partialAt.Load(); p != 0 {
		// A client cannot send PINGREQ in the middle of a packet, so its progress counts instead.
		silent = min(idle, since(now, c.progressAt.Load()))
		if min(since(now, p), silent) > t.packet {
			c.s.stats.timeouts.Add(1)
			c.disconnect(&mqtt.Error{
				Reason: "timed out waiting for the rest of a packet", LogFields: []any{"waited", c.s.opts.PacketTimeout},
			}, false)
			return
		}
		if c.checkUpload(now, silent) {
			return
		}
	}
	if k := c.keepAlive.Load(); k != 0 && silent > int32(k) {
		c.keepAliveExpired(active)
	} else if idle == t.quiet {
		c.callback(c.client.Quiet)
	}
}

// callback is like goCallback, for a function that does not block. It does not start a goroutine,
// because an entire fleet may go quiet or vanish in the same tick.
func (c *conn) callback(f func()) {
	c.mu.Lock()
	ended := c.ended
	if !ended {
		c.calls.Add(1)
	}
	c.mu.Unlock()
	if !ended {
		f()
		c.calls.Done()
	}
}

// ConnectTime implements session.TimedConn. It leaves out the current tick, which may be almost
// over, so that a wait for the whole time ends before connectExpired is called.
func (c *conn) ConnectTime() session.ConnectTime {
	ticksLeft := max(c.s.limits.connect-since(c.s.now(), c.acceptedAt)-1, 0)
	return session.ConnectTime{Total: c.s.opts.ConnectTimeout, Left: time.Duration(ticksLeft) * c.s.opts.tick}
}

// connectExpired handles the connect timeout. It closes the connection unless a CONNECT has been
// accepted in the meantime, which the reader may not have noticed yet.
func (c *conn) connectExpired() {
	if c.closeAt.Load() != 0 { // the client has been refused, and CloseTimeout applies
		return
	}
	if !c.opened.Load() {
		c.s.stats.timeouts.Add(1)
		c.disconnect(&mqtt.Error{
			Reason: "handshake timed out", LogFields: []any{"waited", c.s.opts.ConnectTimeout, "key", "connectTimeout"},
		}, false)
		return
	}
	c.goCallback(func() {
		if c.client.Connected() {
			c.startKeepAlive()
			return
		}
		if w, ok := c.client.(StoreWaiter); ok && w.ConnectExpired() {
			c.connectBy.Store(c.s.now() + c.s.ticks(time.Second))
			return
		}
		c.s.stats.timeouts.Add(1)
		c.disconnect(&mqtt.Error{
			Reason: "no CONNECT was accepted in time", LogFields: []any{"waited", c.s.opts.ConnectTimeout, "key", "connectTimeout"},
		}, false)
	})
}

func (c *conn) keepAliveExpired(lastPacketAt uint32) {
	c.callback(func() {
		if w, ok := c.client.(StoreWaiter); ok && w.AwaitsDisk() {
			c.lastPacketAt.CompareAndSwap(lastPacketAt, c.s.now())
			return
		}
		c.keepAlive.Store(0)
		c.s.stats.timeouts.Add(1)
		c.client.KeepAliveExpired()
		c.closeAfterFlush("keep-alive expired")
	})
}
