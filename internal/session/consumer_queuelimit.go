package session

import "sync/atomic"

// QueueLimit enforces ConsumerOptions.MaxQueued. It applies while the bridge is down, stalled or
// lagging, so a burst on a working link loses nothing. As for an offline client, the oldest
// messages stay. The embedded store deletes the others when it needs their space, and the session
// drops those that it still finds.
type QueueLimit struct {
	limit   int
	applies atomic.Bool
	excess  atomic.Int64 // the messages that were dropped, and are not counted yet

	// The stored cursor can be several seconds old, so the store counts the messages that were
	// completed since then too. history has their number for each of the last ticks.
	recent  atomic.Int64
	current atomic.Int64
	history [8]int64
}

// Apply turns the limit on or off.
func (q *QueueLimit) Apply(on bool) { q.applies.Store(on) }

// TakeExcess returns the number of messages that the limit has dropped since the last call.
func (q *QueueLimit) TakeExcess() int64 { return q.excess.Swap(0) }

// NoteCompleted must be called for the QoS 1 and 2 messages that have left the queue.
func (q *QueueLimit) NoteCompleted(n int64) {
	if q.limit > 0 {
		q.current.Add(n)
		q.recent.Add(n)
	}
}

func (q *QueueLimit) tick() {
	q.recent.Add(-q.history[0])
	copy(q.history[:], q.history[1:])
	q.history[len(q.history)-1] = q.current.Swap(0)
}

// countKept returns the number of messages after the stored cursor that the store has to keep now,
// or 0 for all. c may be nil.
func (c *Consumer) countKept() int {
	if c == nil || c.Queue.limit == 0 || !c.Queue.applies.Load() {
		return 0
	}
	return c.Queue.limit + int(c.Queue.recent.Load())
}

func (c *Consumer) noteExcess(n int64) {
	c.Queue.excess.Add(n)
	c.inbox.signal()
}

// LimitQueue applies the limit, if it is on, to the messages that are in the log now. Unless
// restart is set, it does nothing while the session is reading those of the previous call.
func (c *Consumer) LimitQueue(restart bool) {
	if c.countKept() == 0 {
		return
	}
	ends := c.findEnds()
	c.mu.Lock()
	defer c.mu.Unlock()
	if restart || !c.backlog.readsQueuedLocked() {
		c.backlog.limitQueueLocked(ends, c.out.window.Len())
	}
}
