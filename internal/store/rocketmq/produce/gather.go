package produce

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/gather"
)

// beginGatheringLocked reports the round trip of b to the gather policy, before b is acknowledged.
func (o *Outbox) beginGatheringLocked(b *batch) {
	c := gather.Commit{Began: b.sentAt, Ended: time.Now(), Bytes: b.bytes, Released: b.awaited()}
	// The messages that have already arrived lose time in a wait, so they count against it.
	for _, next := range o.queue {
		c.Pending += next.awaited()
	}
	o.gather.Committed(c)
}

// awaited returns the number of items whose publishers wait for the result.
func (b *batch) awaited() (n int) {
	for i := range b.items {
		if !b.items[i].qos0 {
			n++
		}
	}
	return n
}

func (o *Outbox) noteArrivalLocked(e *Item) {
	if !e.qos0 && o.gather.InRound() {
		o.gather.Arrived(time.Now(), 1)
	}
}

// isGatheringLocked reports whether the filling batch waits for more messages, and if so sets a
// timer that sends it. A batch that has no room for another message like its last one does not
// wait.
func (o *Outbox) isGatheringLocked() bool {
	// A wait gains nothing if the batch is full, and would only delay a publisher that is blocked.
	mayGrow := len(o.queue) == 1 && o.waiters == 0
	if !mayGrow || !o.gather.InRound() {
		return false
	}

	// The batch is empty if its messages have moved or timed out.
	b := o.queue[0]
	if n := len(b.items); n == 0 || !b.hasRoomFor(b.items[n-1].Size, o.producer.opts.MaxBatchBytes, o.limit, false) {
		return false
	}

	wait := o.gather.Wait(time.Now())
	switch {
	case wait == 0:
	case o.gatherTimer != nil:
		o.gatherTimer.Reset(wait)
	default:
		o.gatherTimer = time.AfterFunc(wait, func() {
			o.mu.Lock()
			o.unlockAndSend()
		})
	}
	return wait > 0
}
