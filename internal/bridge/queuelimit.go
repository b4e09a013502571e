package bridge

import (
	"fmt"
	"sync/atomic"
)

// queueLimit enforces Config.MaxQueued. It applies while the bridge is down, stalled or lagging, so
// a burst on a working link loses nothing. As for an offline client, the oldest messages stay. The
// embedded store deletes the others when it needs their space, and the session drops those that it
// still finds.
type queueLimit struct {
	limit   int
	applies atomic.Bool
	excess  atomic.Int64 // the messages that were dropped, and are not counted yet

	// The stored cursor can be several seconds old, so the store counts the messages that were
	// completed since then too. history has their number for each of the last ticks.
	recent  atomic.Int64
	current atomic.Int64
	history [8]int64
}

func (q *queueLimit) noteCompleted(n int64) {
	if q.limit > 0 {
		q.current.Add(n)
		q.recent.Add(n)
	}
}

func (q *queueLimit) tick() {
	q.recent.Add(-q.history[0])
	copy(q.history[:], q.history[1:])
	q.history[len(q.history)-1] = q.current.Swap(0)
}

// QueueLimit implements session.TrustedConn.
func (l *local) QueueLimit() (limit, keep int) {
	q := &l.queue
	if q.limit > 0 && q.applies.Load() {
		keep = q.limit + int(q.recent.Load())
	}
	return q.limit, keep
}

// ExceededQueueLimit implements session.TrustedConn.
func (l *local) ExceededQueueLimit(n int64, unread bool) {
	if !unread {
		l.queue.noteCompleted(n) // or the store would report them again
	}
	l.queue.excess.Add(n)
	l.signal()
}

// endOutage applies the limit to the messages that were queued while the bridge was down.
func (r *relay) endOutage() {
	if _, keep := r.local.QueueLimit(); keep > 0 {
		r.local.session.LimitQueue(true)
	}
	r.local.queue.applies.Store(false)
}

// limitQueue is called once per tick while the bridge is connected.
func (r *relay) limitQueue(behind bool) {
	if r.local.queue.applies.Store(behind); behind && r.config.MaxQueued > 0 {
		r.local.session.LimitQueue(false)
	}
}

func (r *relay) countExcess() {
	if r.local.queue.excess.Load() == 0 {
		return
	}
	r.counters.dropped[DropQueueLimit].Add(r.local.queue.excess.Swap(0))
	r.logDrop("out", "", fmt.Sprintf("the backlog exceeds maxQueuedMessages, which is %d", r.config.MaxQueued))
}
