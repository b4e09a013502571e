package logical

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// Offsets translates between a queue's broker offsets and the logical offsets that are used in
// positions.
//
// A position must never be reused, but a broker offset can be. Brokers serve messages before
// flushing them, so a crash can truncate a queue, after which the same offsets are assigned to
// different messages. Until the first truncation, logical offsets equal broker offsets. After that,
// the bits above epochShift hold the number of truncations, called the epoch, so the logical
// offsets of new messages are higher than any that a node has ever used.
//
// For example, if a queue is truncated for the first time at offset 100, the next message has the
// logical offset 1<<44 + 100. A session that had read up to offset 120 continues with that message.
type Offsets struct {
	truncations atomic.Pointer[[]truncation] // nil if the queue was never truncated; copy-on-write

	// The furthest checkpoint that this node has read to, or the one at which it started. Only the
	// queue's tailer advances it.
	last atomic.Pointer[Checkpoint]
	// Generation of the pull connection on which the last checkpoint was verified; 0 if it was
	// never verified.
	conn atomic.Uint64

	sends atomic.Uint64 // generation of the send connection at that time; 0 if there was none

	mu syncutil.SlowMutex
	// The highest unknown epoch that a position has referred to, and since when; guarded by mu.
	awaited      int64
	awaitedSince time.Time
}

// epochShift leaves room for about 17 trillion offsets per queue.
const epochShift = 44

// epochOf returns the truncation epoch of a queue with the given truncations.
func epochOf(history []truncation) int64 {
	if len(history) == 0 {
		return 0
	}
	return history[len(history)-1].Logical >> epochShift
}

// EpochAt returns the truncation epoch of a logical offset.
func EpochAt(logical int64) int64 { return logical >> epochShift }

// Epoch returns the number of times that the queue has been truncated.
func (o *Offsets) Epoch() int64 {
	if history := o.truncations.Load(); history != nil {
		return epochOf(*history)
	}
	return 0
}

// truncation maps a range of logical offsets to broker offsets. The range begins at the logical
// offset Logical, which corresponds to the broker offset Broker, and extends to the next
// truncation. Both fields increase within a list of truncations.
type truncation struct {
	Logical, Broker int64
}

// Logical returns the logical offset of the message that currently has the given broker offset.
func (o *Offsets) Logical(broker int64) int64 {
	history := o.truncations.Load()
	if history == nil {
		return broker
	}
	for _, b := range slices.Backward(*history) {
		if broker >= b.Broker {
			return b.Logical + broker - b.Broker
		}
	}
	return broker
}

// Broker returns the broker offset of the message with the given logical offset. If that message
// was lost in a truncation, it returns the offset of the next message.
func (o *Offsets) Broker(logical int64) int64 {
	history := o.truncations.Load()
	if history == nil {
		return logical
	}
	at, end := logical, int64(-1)
	for _, b := range slices.Backward(*history) {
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

// withTruncation returns the list of truncations that results from a new truncation at the broker
// offset truncatedAt.
func (o *Offsets) withTruncation(truncatedAt int64) []truncation {
	var history []truncation
	if old := o.truncations.Load(); old != nil {
		for _, b := range *old {
			if b.Broker < truncatedAt {
				history = append(history, b)
			}
		}
	}
	return append(history, truncation{Logical: (o.Epoch()+1)<<epochShift + truncatedAt, Broker: truncatedAt})
}

// LogicalBefore returns the logical offset just after the message that precedes the given broker
// offset. It differs from Logical only at a truncation point.
func (o *Offsets) LogicalBefore(broker int64) int64 {
	if broker == 0 {
		return 0
	}
	return o.Logical(broker-1) + 1
}

// forgetLocked drops the truncations that affect only expired messages. The argument is the lowest
// broker offset that has not expired.
func (o *Offsets) forgetLocked(min int64) {
	old := o.truncations.Load()
	if old == nil {
		return
	}
	keep := slices.Clone(*old)
	for len(keep) > 1 && keep[1].Broker <= min {
		keep = keep[1:]
	}
	o.truncations.Store(&keep)
}

// Truncate records a truncation at the broker offset truncatedAt.
func (o *Offsets) Truncate(truncatedAt int64) {
	list := o.withTruncation(truncatedAt)
	o.truncations.Store(&list)
}

// LastRead returns the furthest checkpoint that this node has read to, or the one at which it
// started. It returns nil if there is none.
func (o *Offsets) LastRead() *Checkpoint { return o.last.Load() }

// Raise records that this node has read up to the given checkpoint. It returns false if the given
// epoch is out of date because the queue has been truncated. Only the queue's tailer calls it.
func (o *Offsets) Raise(at *Checkpoint, epoch int64) bool {
	last := o.last.Load()
	if epoch != o.Epoch() {
		return false
	}
	return at.Offset < last.Offset || (at.Offset == last.Offset && at.Time == 0) || o.last.CompareAndSwap(last, at)
}
