package sessionlog

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Every heartbeat shows two clocks: its store time comes from the broker, and its born time from
// the node that wrote it, whatever that node's version. They are not part of the state.

// maxRoundTrip is the longest round trip of a heartbeat at which a queue's clocks count as current.
// In a queue that is written or read late, all other clocks seem to be behind.
const maxRoundTrip = 10 * time.Second

// Clocks holds what the other clocks of the cluster show at one moment.
type Clocks struct {
	Brokers []time.Time          // one for each queue that has a recent heartbeat
	Nodes   map[uint64]time.Time // the other live nodes, by process ID
	// Current means that this node's own heartbeats have shown that the readings are not delayed.
	Current bool
}

// noteClocksLocked records the clocks in a node's heartbeat. readMu must be held.
func (qu *queue) noteClocksLocked(node uint64, en *Entry, now time.Time) {
	qu.brokerClock = store.ClockReading{Time: time.UnixMilli(en.Time), At: now}
	if p := qu.peers[node]; p != nil && en.Born != 0 {
		p.clock = store.ClockReading{Time: time.UnixMilli(en.Born), At: now}
	}
}

// Clocks returns the clocks in the queues whose readings are current, or else those in all queues.
// Only a heartbeat that this node has appended after the given time makes a queue current.
func (c *Core) Clocks(after time.Time) (all Clocks) {
	var newest time.Time
	for q := range c.queues {
		one, readAt := c.queues[q].readClocks(after)
		switch {
		case one.Current && !all.Current:
			all, newest = one, readAt
		case one.Current == all.Current:
			all.Brokers = append(all.Brokers, one.Brokers...)
			if readAt.After(newest) { // only one queue counts, because IDs differ between them
				all.Nodes, newest = one.Nodes, readAt
			}
		}
	}
	return all
}

func (qu *queue) readClocks(after time.Time) (c Clocks, readAt time.Time) {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	now := qu.opts.Now()
	isRecent := func(t time.Time) bool { return now.Sub(t) < qu.opts.FenceAfter }
	if !isRecent(qu.brokerClock.At) {
		return Clocks{}, time.Time{}
	}

	own := &qu.heartbeats
	c.Current = isRecent(own.lastReadAt) && own.lastAccepted.After(after) && own.lastReadAt.Sub(own.lastAccepted) < maxRoundTrip
	c.Brokers, c.Nodes = []time.Time{qu.brokerClock.Extrapolate(now)}, map[uint64]time.Time{}

	self := store.RunOf(qu.writer.nodeID(qu.number))
	for id, p := range qu.peers {
		if !p.fenced && store.RunOf(id) != self && isRecent(p.clock.At) {
			c.Nodes[p.process] = p.clock.Extrapolate(now)
		}
	}
	return c, qu.brokerClock.At
}

// brokerTimeLocked converts a time of this node for a comparison with a time that counts from a
// fence, and thus comes from the queue's broker. If that broker's clock is behind, a dead node's
// sessions would otherwise expire early. The result is in Unix milliseconds. readMu must be held.
func (qu *queue) brokerTimeLocked(t time.Time) int64 {
	switch {
	case qu.opts.Clock == nil:
		return t.UnixMilli()
	case qu.brokerClock.At.IsZero():
		return min(t.UnixMilli(), qu.clock)
	}
	return t.Add(-max(qu.brokerBehindLocked(), 0)).UnixMilli()
}

// nodeTimeLocked converts the store time of one of the queue's records to this node's clock. Both
// are in Unix milliseconds. readMu must be held.
func (qu *queue) nodeTimeLocked(stored int64) int64 {
	if qu.opts.Clock == nil || qu.brokerClock.At.IsZero() {
		return stored
	}
	return stored + qu.brokerBehindLocked().Milliseconds()
}

// brokerBehindLocked returns how far the clock of the queue's broker is behind this node's clock,
// or a negative duration if it is ahead. Both clocks must be known, and readMu must be held.
func (qu *queue) brokerBehindLocked() time.Duration {
	behind := qu.opts.Clock().Sub(qu.brokerClock.Extrapolate(qu.opts.Now()))
	if behind > 0 {
		return behind.Truncate(time.Second) // the fraction may be latency
	}
	return behind
}
