package queuelog

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Offsets translates between RocketMQ's offsets of a queue and logical ones, of which positions are made. Positions
// must never go back, but a queue can. Brokers show messages before they are flushed, and after a crash they give the
// same offsets to other messages: the queue was truncated. Logical offsets are RocketMQ's own until then. From there
// on, the bits above epochShift have the number of truncations. So the logical offsets of new messages are above all
// that any node has ever used.
//
// Example: a queue is truncated at offset 100 for the first time. The next message has the logical offset 1<<44 + 100.
// A session that had read up to 120 goes on with this message.
type Offsets struct {
	bends atomic.Pointer[[]truncation] // nil: the queue was never truncated. Replaced as a whole

	last atomic.Pointer[Checkpoint] // the highest place up to which this node has read, or where it began. Only the queue's follower raises it
	conn atomic.Uint64              // generation of the connection over which last was compared; 0: it never was

	sends atomic.Uint64 // generation of the connection for sends at that time; 0: there was none

	mu     sync.Mutex
	opened int64 // the logical offset of the queue's end when last was first compared
}

// epochShift leaves room for 17 million million offsets.
const epochShift = 44

// epochOf returns how often a queue was truncated that has these truncations.
func epochOf(bends []truncation) int64 {
	if len(bends) == 0 {
		return 0
	}
	return bends[len(bends)-1].Logical >> epochShift
}

// Epoch returns how often the queue was truncated.
func (o *Offsets) Epoch() int64 {
	if bends := o.bends.Load(); bends != nil {
		return epochOf(*bends)
	}
	return 0
}

// truncation says that messages from the logical offset Logical on have RocketMQ's offsets from Broker on, up to the
// next truncation. Both numbers grow within a list.
type truncation struct {
	Logical, Broker int64
}

// Logical returns the logical offset of the message that is at RocketMQ's offset broker now.
func (o *Offsets) Logical(broker int64) int64 {
	bends := o.bends.Load()
	if bends == nil {
		return broker
	}
	for _, b := range slices.Backward(*bends) {
		if broker >= b.Broker {
			return b.Logical + broker - b.Broker
		}
	}
	return broker
}

// Broker returns RocketMQ's offset of the message at a logical one. If that message is gone, it returns the offset of
// the next one.
func (o *Offsets) Broker(logical int64) int64 {
	bends := o.bends.Load()
	if bends == nil {
		return logical
	}
	at, end := logical, int64(-1)
	for _, b := range slices.Backward(*bends) {
		if logical >= b.Logical {
			at = b.Broker + logical - b.Logical
			break
		}
		end = b.Broker
	}
	if end >= 0 && at > end {
		return end
	}
	return at
}

// withTruncation returns the truncations if the messages from RocketMQ's offset back on are new ones.
func (o *Offsets) withTruncation(back int64) []truncation {
	var bends []truncation
	if old := o.bends.Load(); old != nil {
		for _, b := range *old {
			if b.Broker < back {
				bends = append(bends, b)
			}
		}
	}
	return append(bends, truncation{Logical: (o.Epoch()+1)<<epochShift + back, Broker: back})
}

// LogicalBefore returns the logical offset behind the last message below RocketMQ's offset broker.
func (o *Offsets) LogicalBefore(broker int64) int64 {
	if broker == 0 {
		return 0
	}
	return o.Logical(broker-1) + 1
}

// forgetLocked drops truncations below RocketMQ's offset min, where all messages have expired.
func (o *Offsets) forgetLocked(min int64) {
	old := o.bends.Load()
	if old == nil {
		return
	}
	keep := slices.Clone(*old)
	for len(keep) > 1 && keep[1].Broker <= min {
		keep = keep[1:]
	}
	o.bends.Store(&keep)
}

// Truncate notes that the messages from RocketMQ's offset back on are new ones.
func (o *Offsets) Truncate(back int64) {
	list := o.withTruncation(back)
	o.bends.Store(&list)
}

// LastRead returns the highest place up to which this node has read, or where it began; nil: there is none.
func (o *Offsets) LastRead() *Checkpoint { return o.last.Load() }

// Raise notes that this node has read up to at. It returns false if the queue was truncated after this epoch. Only the
// queue's follower calls it.
func (o *Offsets) Raise(at *Checkpoint, number int64) bool {
	last := o.last.Load()
	if number != o.Epoch() {
		return false
	}
	return at.Offset < last.Offset || at.Offset == last.Offset && at.Time == 0 || o.last.CompareAndSwap(last, at)
}

// OpenedAt returns the logical offset of the queue's end when this process first used the queue. Logs.EnsureCurrent
// sets it.
func (o *Offsets) OpenedAt() int64 { return o.opened }
