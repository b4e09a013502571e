package server

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const hintSlowClient = "the client application or its network cannot keep up with its subscriptions"

// The scanner enforces all timeouts, so connections need no timers. Time is measured by counting
// the ticks that actually ran. If the process or the machine is paused for an hour, no client is
// therefore disconnected for being silent.
//
// A connection is visited in the tick after any activity, and then not until its earliest timeout.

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

// tick advances the clock, and checks every lane and the connections that are due.
func (s *Server) tick() {
	now := s.clock.Add(1)
	if ls := s.loops.Load(); ls != nil {
		ls.handOverStuck()
	}
	s.tickLanes(now)

	s.wheel.advance()
	for c := s.wheel.pop(); c != nil; c = s.wheel.pop() {
		v := visit{now: now, next: wheelSlots}
		c.checkDeadlines(&v)
		s.wheel.visitWithin(c, v.next)
	}
}

// watched is a timestamp or a timeout of a connection, in ticks, on which the time of its next
// visit depends. It cannot be changed without scheduling a visit.
type watched struct{ ticks atomic.Uint32 }

func (w *watched) Load() uint32 { return w.ticks.Load() }

// set changes w, which must be a field of c.
func (w *watched) set(c *conn, ticks uint32) {
	w.ticks.Store(ticks)
	c.s.wheel.visitWithin(c, 1)
}

// replace is like set, but does nothing unless the value is old.
func (w *watched) replace(c *conn, old, ticks uint32) {
	if w.ticks.CompareAndSwap(old, ticks) {
		c.s.wheel.visitWithin(c, 1)
	}
}

// visit is one check of a connection. It derives the time of the next one from the comparisons that
// the check makes.
type visit struct {
	now  uint32
	next int32 // ticks until the next visit
}

// exceeds reports whether elapsed, which grows by one per tick, is greater than limit. It schedules
// a visit for the next tick in which that is true.
func (v *visit) exceeds(elapsed, limit int32) bool {
	v.next = int32(min(int64(v.next), max(int64(limit)-int64(elapsed), 0)+1))
	return elapsed > limit
}

// reaches is like exceeds, but is true only in the tick in which elapsed equals limit.
func (v *visit) reaches(elapsed, limit int32) bool {
	return elapsed == limit || (elapsed < limit && v.exceeds(elapsed, limit-1))
}

// repeat schedules a visit for the next tick.
func (v *visit) repeat() { v.next = 1 }

// checkDeadlines closes c if a timeout has expired.
//
// A timeout must start with a change to a watched field, and be compared through v. If it depends
// on anything else, it needs v.repeat for as long as it may apply. That is the case during a
// handshake, an incomplete packet and pending output, whose timeouts depend on other clients.
func (c *conn) checkDeadlines(v *visit) {
	t, now := &c.s.limits, v.now
	if by := c.lingerBy.Load(); by != 0 {
		if v.exceeds(since(now, by), 0) {
			_ = c.sock.Close()
		}
		return
	}
	if by := c.connectBy.Load(); by != 0 && v.exceeds(since(now, by), -1) {
		c.connectBy.set(c, 0)
		c.connectExpired()
	}
	if at := c.closeAt.Load(); at != 0 && v.exceeds(since(now, at), t.close) {
		c.kill("closed before all output was written", true)
		return
	}
	blocked := int32(0)
	if p := c.outputSince.Load(); p != 0 {
		v.repeat()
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
		v.repeat()
		c.checkHandshake(now)
		return
	}
	if c.stop.Load() || c.checkUnreadOutput(now, blocked) {
		return
	}
	c.pingIfIdle(v)
	active := c.lastPacketAt.Load()
	if active == 0 {
		return
	}
	idle := since(now, active)
	// The read side has not reported the failure. writeFailed is set only while output is pending.
	if c.writeFailed.Load() && v.exceeds(idle, t.close) {
		c.kill("write failed", true)
		return
	}

	silent := idle
	if p := c.partialAt.Load(); p != 0 {
		v.repeat()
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
	if k := c.keepAlive.Load(); k != 0 && v.exceeds(silent, int32(k)) {
		c.keepAliveExpired(active)
	} else if v.reaches(idle, t.quiet) {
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
			c.connectBy.set(c, c.s.now()+c.s.ticks(time.Second))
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
			c.lastPacketAt.replace(c, lastPacketAt, c.s.now())
			return
		}
		c.keepAlive.set(c, 0)
		c.s.stats.timeouts.Add(1)
		c.client.KeepAliveExpired()
		c.closeAfterFlush("keep-alive expired")
	})
}
