package server

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Some work blocks its goroutine: a CONNECT or a SUBSCRIBE waits for the store, and so may the end
// of a connection. When a whole fleet arrives or leaves at once, a goroutine for each device would
// take more memory than the devices themselves. Each kind of work therefore has a lane, which
// admits a limited number of connections. The others are parked: they wait in the lane's list, and
// have no reader until it is their turn. The same mechanism shares the memory for large packets.

// laneID names a lane, or another reason for which a connection is parked.
type laneID uint8

const (
	noLane laneID = iota
	// A CONNECT may wait for the end of the client's previous connection, so the two must not
	// share a lane. Connected clients have their own lane, so that they do not wait for a storm.
	connecting
	requesting // SUBSCRIBE, UNSUBSCRIBE and AUTH
	ending
	smallPackets // memory for incomplete packets; see packetLane
	mediumPackets
	largePackets
	hugePackets
	flushing // not a lane: the connection waits for its last output to be written
	// not a lane: the connection has received much of a packet without a reservation
	unreserved
)

// admissionLane is a semaphore whose waiters have no goroutines. Its unit is a connection or a
// byte.
type admissionLane struct {
	id          laneID
	least, most int64 // the range of limit

	mu          sync.Mutex // acquired after conn.mu
	limit, used int64
	// While connections are waiting: since which tick the units in finished have been returned.
	watched  uint32
	finished int64
	waiting  []waiter

	reversedAt uint32 // see reverse
}

// waiter is an entry in a lane's list. It is stale if the connection has stopped in the meantime.
type waiter struct {
	c     *conn
	since uint32
	units int32
	lacks int32 // bytes by which the buffer of a waiting packet has to grow
}

func (s *Server) initLanes() {
	o := &s.opts
	for id := connecting; id < flushing; id++ {
		l := &s.lanes[id]
		l.id = id
		switch id {
		case smallPackets, mediumPackets, hugePackets:
			l.least, l.most = o.MaxPartial/8, o.MaxPartial/8
		case largePackets:
			l.least, l.most = o.MaxPartial/4, o.MaxPartial/4
		default:
			l.least, l.most = int64(min(o.Workers, o.MaxWorkers)), int64(o.MaxWorkers)
		}
		l.limit = l.least
	}
}

// fitsLocked lets a request that exceeds the whole limit proceed when it is the only one.
func (l *admissionLane) fitsLocked(units int32) bool {
	return l.used == 0 || l.used+int64(units) <= l.limit
}

// tryEnter takes units if that needs no waiting.
func (l *admissionLane) tryEnter(units int32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ok := len(l.waiting) == 0 && l.fitsLocked(units)
	if ok {
		l.used += int64(units)
	}
	return ok
}

func (l *admissionLane) leave(units int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used -= int64(units)
	l.finished += int64(units)
	l.admitLocked()
}

// reverse turns the list around, because a connection has ended without using its turn. Whether a
// parked connection has stalled too shows only when it gets the turn, and clients tend to stall
// together. Serving both ends lets a newcomer pass them all, and does not starve the oldest.
// Connections that end within interval ticks count as one, or their reversals would cancel out.
func (l *admissionLane) reverse(now uint32, interval int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since(now, l.reversedAt) > interval {
		l.reversedAt = now
		slices.Reverse(l.waiting)
	}
}

// longestWait returns for how many ticks the oldest entry has been waiting, or 0.
func (l *admissionLane) longestWait(now uint32) (ticks int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.waiting {
		ticks = max(ticks, since(now, w.since))
	}
	return ticks
}

// add parks c. The caller must be the connection's reader, and no longer is afterward.
func (l *admissionLane) add(c *conn, units int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := waiter{c: c, since: c.s.now(), units: units}
	if l.id >= smallPackets {
		w.lacks = units - int32(len(c.in.mem))
	}
	c.parked.Store(uint32(l.id))
	l.waiting = append(l.waiting, w)
	l.admitLocked()
}

// admitLocked starts a reader for each waiting connection that fits, in the order of the list.
func (l *admissionLane) admitLocked() {
	for len(l.waiting) > 0 && l.fitsLocked(l.waiting[0].units) {
		w := l.waiting[0]
		l.waiting[0] = waiter{}
		l.waiting = l.waiting[1:]
		if len(l.waiting) == 0 {
			l.waiting = nil
		}
		l.startLocked(w)
	}
}

// admitBeyondLimit starts a reader for each waiting connection that matches.
func (l *admissionLane) admitBeyondLimit(match func(waiter) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(w waiter) bool {
		admitted := match(w)
		if admitted {
			l.startLocked(w)
		}
		return admitted
	})
}

func (l *admissionLane) startLocked(w waiter) {
	if w.c.parked.CompareAndSwap(uint32(l.id), 0) {
		l.used += int64(w.units)
		w.c.noteEntered(l.id, w.units)
		go w.c.serveOffLoop()
	}
}

// tick adjusts the limit, and returns the connections whose time is up. The caller becomes
// their reader. second is the number of ticks in a second.
func (l *admissionLane) tick(now uint32, second int32, timeIsUp func(waiter) bool) (expired []*conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(w waiter) bool {
		if timeIsUp(w) && w.c.parked.CompareAndSwap(uint32(l.id), 0) {
			expired = append(expired, w.c)
		}
		return w.c.parked.Load() != uint32(l.id)
	})
	l.adjustLocked(now, second)
	l.admitLocked()
	return expired
}

// adjustLocked admits more workers if hardly any has finished for a second. They are then waiting
// for something like an unavailable store, which the parked connections may not need. Workers that
// are merely slow get no help, because more of them would only compete for the same CPUs.
func (l *admissionLane) adjustLocked(now uint32, second int32) {
	switch {
	case len(l.waiting) == 0:
		l.limit = min(l.limit, l.used+l.least)
	case since(now, l.watched) < second:
		return
	case 2*l.finished < l.least:
		l.limit = min(4*l.limit, l.most)
	}
	l.watched, l.finished = now, 0
}

// tickLanes is called by the scanner.
func (s *Server) tickLanes(now uint32) {
	never := func(waiter) bool { return false }
	connectIsLate := func(w waiter) bool { return w.c.ConnectTime().ForQueues() <= 0 }
	packetIsLate := func(w waiter) bool { return since(now, w.since) > s.limits.packet }
	second := int32(s.ticks(time.Second))
	for _, c := range s.lanes[connecting].tick(now, second, connectIsLate) {
		c.closeWaitingConnect()
		s.lanes[ending].add(c, 1)
	}
	s.lanes[requesting].tick(now, second, never)
	s.lanes[ending].tick(now, second, never)
	s.lendIdleMemory(now)
	for id := smallPackets; id <= hugePackets; id++ {
		for _, c := range s.lanes[id].tick(now, second, packetIsLate) {
			c.rejectInput(noMemoryForPacket("hint", "raise memoryLimit; rocketmqtt status shows what is holding the memory"))
			s.lanes[ending].add(c, 1)
		}
	}
	s.noteWaits(now)
}

// closeWaitingConnect ends a connection whose CONNECT has waited too long in its lane.
func (c *conn) closeWaitingConnect() {
	e := &mqtt.Error{Reason: "too many clients are connecting at once", LogFields: []any{"key", "connectTimeout"}}
	if explain := c.s.opts.ExplainWait; explain != nil {
		e = explain(e)
	}
	c.s.stats.refused.Add(1)
	c.l.logRefusal(c.sock.peer(), e)
	c.closeAfterFlush(e.Reason)
}

// enter takes units of a lane. If the connection has to wait, it returns false, and serve parks the
// connection.
func (c *conn) enter(id laneID, units int32) bool {
	if !c.s.lanes[id].tryEnter(units) {
		c.wants = id
		return false
	}
	c.noteEntered(id, units)
	return true
}

func (c *conn) noteEntered(id laneID, units int32) {
	if id < smallPackets {
		c.working = id
	} else {
		c.reserved = units
		c.holds.Store(uint32(id))
	}
}

// leaveWork leaves the lane in which the connection is working, if any.
func (c *conn) leaveWork() {
	if id := c.working; id != noLane {
		c.working = noLane
		c.s.lanes[id].leave(1)
	}
}

// park makes the connection wait for the lane that it could not enter. It returns false if the
// connection has stopped, in which case the caller is still the reader.
func (c *conn) park() bool {
	id, units := c.wants, int32(1)
	if id >= smallPackets {
		units = int32(c.packetSize)
	}
	c.shrink()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop.Load() {
		return false
	}
	c.lastPacketAt.set(c, 0) // the client is not to blame for the pause
	c.step = 0
	c.s.lanes[id].add(c, units)
	return true
}

// unparkLocked moves a parked connection that has stopped to the lane in which it ends.
func (c *conn) unparkLocked() {
	if id := c.parked.Load(); id != 0 && id != uint32(ending) && c.stop.Load() && c.parked.CompareAndSwap(id, 0) {
		c.s.lanes[ending].add(c, 1)
	}
}
