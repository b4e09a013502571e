package systemlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// Each message of a system log answers the long poll of every node, so RocketMQ's work would grow
// with nodes times messages. A Reader therefore limits the rate of the pulls that nothing on its
// node waits for, and gets more messages with each.

const (
	// pullInterval is the time between such pulls under load, and thus the longest pause.
	pullInterval = 20 * time.Millisecond
	// pullBurst is the number of such pulls that need no pause. It covers the records of a takeover
	// with a will, together with the heartbeats that happen to arrive at the same time.
	pullBurst = 16
)

// pullLimit is a token bucket for the pulls of a Reader.
type pullLimit struct {
	waiters atomic.Int64  // see Reader.Hurry
	resume  chan struct{} // signaled after a wait has begun

	// The remaining fields are used only by the Reader's goroutine.
	fullAt     time.Time // when the bucket will be full again
	isBehind   bool      // whether the last response left messages in the queue
	wasAwaited bool      // whether the node has waited for the last pull
}

// Hurry keeps the Reader from pausing until done is called, and ends a pause that has begun. Code
// that waits for the records of other nodes must call it, unless it uses Queue.AwaitView. This
// node's own records are always read back without a pause.
func (r *Reader) Hurry() (done func()) {
	r.limit.waiters.Add(1)
	r.endPause()
	return func() { r.limit.waiters.Add(-1) }
}

// endPause must be called after isAwaited has become true.
func (r *Reader) endPause() { syncutil.Wake(r.limit.resume) }

// isAwaited reports whether this node is waiting for a record at or after the given offset.
func (r *Reader) isAwaited(offset int64) bool {
	return r.limit.waiters.Load() > 0 || r.q.Writer.hasRecordsFrom(offset)
}

// pause returns when the next pull may be sent.
func (r *Reader) pause(ctx context.Context) {
	l := &r.limit
	select {
	case <-l.resume:
		l.wasAwaited = true
	default:
	}

	// The pull after a wait is free too, because it replaces the long poll that the wait used up.
	// Otherwise this node's own requests would count as load.
	followsWait := l.wasAwaited
	l.wasAwaited = r.isAwaited(r.checkpoint.Offset)
	if followsWait || l.wasAwaited || l.isBehind || !r.caughtUp {
		return
	}

	refill := max(time.Until(l.fullAt), 0) + pullInterval
	fullAt := time.Now().Add(refill)
	if delay := refill - pullBurst*pullInterval; delay > 0 {
		timer := time.NewTimer(delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		case <-l.resume:
			l.wasAwaited = true
			return
		}
	}
	l.fullAt = fullAt
}
