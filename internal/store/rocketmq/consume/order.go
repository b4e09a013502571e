package consume

import (
	"context"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Nodes write all messages of an MQTT topic to one queue, but other RocketMQ producers, including
// Java proxies, spread messages over all queues of a topic. A broker has a single commit log for
// all queues, and each message has a physical offset in it. Once a topic contains messages from
// such other writers, its tailers therefore deliver messages in commit log order.
//
// Before a tailer delivers a message, it makes sure that no other queue of the topic on the same
// broker has an older undelivered message. A queue is known to have none if its tailer is waiting
// to deliver a newer message. It is also known to have none if, after the message was pulled, the
// broker reported an end offset that the queue's tailer has already reached. failover.go orders the
// messages of different brokers.

// A tailer waits for older messages in steps of fixed length. The limit is a number of steps rather
// than a deadline, so that a process that was paused does not give up immediately.
const (
	// After each step, any queue whose expected message has not arrived is pulled again.
	orderStep = 100 * time.Millisecond
	// After this many steps, the other tailers stop waiting for that queue.
	orderSteps = 30
)

// ordering merges the queues of one topic on one broker in commit log order.
type ordering struct {
	source       *Source
	otherWriters *atomic.Bool // shared by the topic; see cluster.Queue.HasOtherWriters

	mu           sync.Mutex
	inputs       []*mergeInput
	top          int64         // highest physical offset of any message read so far
	fetchingEnds bool          // whether a goroutine is fetching the end offsets of the queues
	changed      chan struct{} // closed when an input changes or the end offsets arrive
}

// mergeInput is the state of one queue in an ordering. It is guarded by ordering.mu.
type mergeInput struct {
	q *cluster.Queue
	// Physical offset of the first message that was read but not delivered; -1 if none.
	held        int64
	next        int64 // broker offset just after the last message read; -1 before the tailer starts
	readThrough int64 // all unread messages of the queue have a physical offset above this
	hasUnread   bool  // whether the queue is known to have an unread message
	// Whether the unread message failed to arrive in time. If so, the other tailers ignore the
	// queue until its next pull response.
	stalled bool

	overdue chan struct{} // see logical.Puller.Overdue
}

func newOrdering(source *Source, otherWriters *atomic.Bool) *ordering {
	return &ordering{source: source, otherWriters: otherWriters, changed: make(chan struct{})}
}

// Spread returns the queues that have to be read together with the given one; see store.Store.
// RocketMQ applications and Java proxies spread messages over all queues of a topic. Nodes do so
// only in a failover, which leaves no trace, so the queues of several brokers are always merged. A
// broker that is down stands alone, so that no other broker's queue waits for it.
func (s *Source) Spread(key store.Queue) []store.Queue {
	switch q := s.cluster.FindQueue(key); {
	case q == nil || (!q.HasOtherWriters() && (len(q.SiblingsByBroker()) < 2 || !q.Broker.MayRead())):
	case q.Broker.MayRead():
		return q.SiblingKeys()
	default:
		for _, qs := range q.SiblingsByBroker() {
			if qs[0].Broker == q.Broker {
				return cluster.Keys(qs)
			}
		}
	}
	return nil
}

// orderOf returns the sort key that orders message m of q among the messages of all queues.
func orderOf(q *cluster.Queue, m *message.Message) store.Order {
	return store.Order{Log: q.Broker.LogID, LogOffset: m.PhysicalOffset, Time: m.StoreTimestamp}
}

// join adds an input for a queue.
func (o *ordering) join(q *cluster.Queue) *mergeInput {
	o.mu.Lock()
	defer o.mu.Unlock()
	in := &mergeInput{q: q, held: -1, next: -1, overdue: make(chan struct{})}
	o.inputs = append(o.inputs, in)
	return in
}

// notifyLocked wakes all waiting tailers.
func (o *ordering) notifyLocked() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// read records that the input's queue has been read up to the given broker offset. held contains
// the physical offsets of the messages that have been read but not delivered yet.
func (o *ordering) read(in *mergeInput, next int64, held []int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	in.next, in.held, in.hasUnread, in.stalled = next, -1, false, false
	if n := len(held); n > 0 {
		in.held = held[0]
		o.top = max(o.top, held[n-1])
	}
	if o.otherWriters.Load() { // Tailers wait for each other only if the topic has other writers.
		o.notifyLocked()
	}
}

// forgetPhysicalOffsets must be called when the broker may have lost the end of its commit log. New
// messages then reuse physical offsets that the idle queues seem to have been read through, and
// would not wait for those queues.
func (o *ordering) forgetPhysicalOffsets() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.top = 0
	for _, in := range o.inputs {
		in.readThrough = 0
	}
}

// await blocks until the input may deliver at least one of the messages with the given physical
// offsets, and returns the number that it may deliver. If ctx is done, it allows all of them.
func (o *ordering) await(ctx context.Context, in *mergeInput, physical []int64) int {
	step, steps := time.NewTicker(orderStep), 0
	defer step.Stop()
	o.mu.Lock()
	defer o.mu.Unlock()

	for {
		below, unknown := o.findBoundLocked(in, physical[0])
		if below > physical[0] {
			return sort.Search(len(physical), func(i int) bool { return physical[i] >= below })
		}

		if len(unknown) > 0 && !o.fetchingEnds {
			// The result has to cover these messages, even after forgetPhysicalOffsets.
			o.top = max(o.top, physical[len(physical)-1])
			o.fetchEndsLocked(ctx, unknown)
			continue
		}

		changed := o.changed
		o.mu.Unlock()
		select {
		case <-changed:
			o.mu.Lock()
		case <-step.C:
			o.mu.Lock()
			o.urgeInputsLocked()
			steps++
			if steps%orderSteps == 0 {
				o.giveUpLocked(in, physical[0])
			}
		case <-ctx.Done():
			o.mu.Lock()
			return len(physical)
		}
	}
}

// findBoundLocked returns the physical offset below which input in may deliver messages. The
// argument first is the physical offset of the input's next message. If the bound depends on queues
// whose end offsets must be fetched, it returns 0 and the inputs of those queues.
func (o *ordering) findBoundLocked(in *mergeInput, first int64) (below int64, unknown []*mergeInput) {
	below = math.MaxInt64
	for _, other := range o.inputs {
		switch {
		case other == in || other.stalled:
		case other.next < 0: // The tailers of a new topic start in the past, one by one.
			below = 0
		case other.held >= 0:
			below = min(below, other.held)
		case other.readThrough >= first:
			below = min(below, other.readThrough+1)
		case other.hasUnread:
			below = 0
		default:
			unknown = append(unknown, other)
		}
	}
	if len(unknown) > 0 {
		below = 0
	}
	return below, unknown
}

// fetchEndsLocked fetches the end offsets of the inputs' queues. It releases o.mu while it waits.
func (o *ordering) fetchEndsLocked(ctx context.Context, inputs []*mergeInput) {
	o.fetchingEnds = true
	top := o.top
	o.mu.Unlock()
	ends := make([]int64, len(inputs))
	var wg sync.WaitGroup
	for i, in := range inputs {
		wg.Go(func() { ends[i] = o.source.cluster.EndOrZero(ctx, in.q) })
	}
	wg.Wait()
	o.mu.Lock()
	for i, in := range inputs {
		if ends[i] <= in.next {
			in.readThrough = max(in.readThrough, top)
		} else if in.held < 0 && in.readThrough < top {
			in.hasUnread = true
		}
	}
	o.fetchingEnds = false
	o.notifyLocked()
}

// urgeInputsLocked interrupts the long polls of queues that are known to have an unread message.
func (o *ordering) urgeInputsLocked() {
	for _, in := range o.inputs {
		if in.hasUnread {
			syncutil.Wake(in.overdue)
		}
	}
}

// giveUpLocked stops waiting for the queues whose messages have not arrived.
func (o *ordering) giveUpLocked(in *mergeInput, first int64) {
	for _, other := range o.inputs {
		if other != in && other.held < 0 && other.readThrough < first {
			other.stalled = true
		}
	}
	o.notifyLocked()
}
