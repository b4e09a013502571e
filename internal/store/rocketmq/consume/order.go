package consume

import (
	"context"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Nodes write all messages of an MQTT topic to one queue. RocketMQ's producers, and Java proxies with them, spread
// messages over all queues of a topic. A broker has one log for all queues, and each message has its physical offset in
// that log. So once a topic has messages of others, its followers hand messages over in the order of the log.
//
// Before a follower hands over a message, it makes sure that no other queue of the topic on that broker has older ones
// left. Either that queue's follower holds a newer message, or the broker has told the queue's end since the message
// was read. Followers of different brokers do not wait for each other.

// Messages wait for older ones in steps. Steps are counted, not the time, so that a process that stood still does not give up at once.
const (
	orderStep  = 100 * time.Millisecond // after a step, a queue whose message has not come is pulled again
	orderSteps = 30                     // after so many, nobody waits for that queue
)

// ordering keeps the order of one topic on one broker.
type ordering struct {
	c      *Consumer
	spread *atomic.Bool // of the topic; see cluster.Queue.HasOtherWriters

	mu      sync.Mutex
	lanes   []*lane
	top     int64         // the highest physical offset of a message that was read
	asking  bool          // a goroutine asks where queues end
	changed chan struct{} // closed when a lane has changed, or the question was answered
}

// lane is one queue of an ordering, whose mu guards it.
type lane struct {
	q      *cluster.Queue
	held   int64 // physical offset of the first message that was read and not handed over; -1: none
	next   int64 // RocketMQ's offset behind the last message read; -1: not begun
	clear  int64 // messages that were not read when this was set have higher physical offsets
	coming bool  // the queue has a message that was not read
	silent bool  // that message did not come in time: nobody waits for this queue until it has an answer

	overdue chan struct{} // see queuelog.Puller.Overdue
}

func newOrdering(c *Consumer, spread *atomic.Bool) *ordering {
	return &ordering{c: c, spread: spread, changed: make(chan struct{})}
}

// Spread lists the queues of a topic that others write to; see store.Store.
func (c *Consumer) Spread(key store.Queue) []store.Queue {
	q := c.cluster.FindQueue(key)
	if q == nil || !q.HasOtherWriters() {
		return nil
	}
	t := c.cluster.KnownTopic(q.Name.Topic)
	if t == nil {
		return nil
	}
	all := make([]store.Queue, 0, len(t.Queues()))
	for _, q := range t.Queues() {
		all = append(all, q.Key)
	}
	return all
}

// orderOf returns the place of message m of q among the messages of all queues.
func orderOf(q *cluster.Queue, m *message.Message) store.Order {
	return store.Order{Log: q.Broker.LogID, Place: m.PhysicalOffset, Time: m.StoreTimestamp}
}

// join adds a queue.
func (o *ordering) join(q *cluster.Queue) *lane {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := &lane{q: q, held: -1, next: -1, overdue: make(chan struct{})}
	o.lanes = append(o.lanes, l)
	return l
}

// notifyLocked wakes those who wait.
func (o *ordering) notifyLocked() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// read notes that all messages below next were read from l. held are the physical offsets of those that were not handed
// over.
func (o *ordering) read(l *lane, next int64, held []int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l.next, l.held, l.coming, l.silent = next, -1, false, false
	if n := len(held); n > 0 {
		l.held = held[0]
		o.top = max(o.top, held[n-1])
	}
	if o.spread.Load() { // else nobody waits
		o.notifyLocked()
	}
}

// await waits until l may hand over some of its messages, and returns how many; all of them if ctx ends. places are
// their physical offsets.
func (o *ordering) await(ctx context.Context, l *lane, places []int64) int {
	step, steps := time.NewTicker(orderStep), 0
	defer step.Stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for {
		below, ask := o.findBoundLocked(l, places[0])
		if below > places[0] {
			return sort.Search(len(places), func(i int) bool { return places[i] >= below })
		}
		if len(ask) > 0 && !o.asking {
			o.askForEndsLocked(ctx, ask)
			continue
		}
		changed := o.changed
		o.mu.Unlock()
		select {
		case <-changed:
			o.mu.Lock()
		case <-step.C:
			o.mu.Lock()
			o.urgeLanesLocked()
			if steps++; steps%orderSteps == 0 {
				o.giveUpLocked(l, places[0])
			}
		case <-ctx.Done():
			o.mu.Lock()
			return len(places)
		}
	}
}

// findBoundLocked returns the physical offset below which l may hand over messages. If that is not above place, ask has the
// queues whose ends must be known first.
func (o *ordering) findBoundLocked(l *lane, place int64) (below int64, ask []*lane) {
	below = math.MaxInt64
	for _, other := range o.lanes {
		switch {
		case other == l || other.next < 0 || other.silent:
		case other.held >= 0:
			below = min(below, other.held)
		case other.clear >= place:
			below = min(below, other.clear+1)
		case other.coming:
			below = 0
		default:
			ask = append(ask, other)
		}
	}
	if len(ask) > 0 {
		below = 0
	}
	return below, ask
}

// askForEndsLocked asks where queues end. It releases mu meanwhile.
func (o *ordering) askForEndsLocked(ctx context.Context, lanes []*lane) {
	o.asking = true
	top := o.top
	o.mu.Unlock()
	ends := make([]int64, len(lanes))
	var asked sync.WaitGroup
	for i, l := range lanes {
		asked.Go(func() {
			end, err := o.c.cluster.Client.MaxOffset(ctx, l.q.Broker.Addr(), l.q.Name.Topic, l.q.Name.ID)
			if err != nil {
				end = 0 // messages of a queue that does not answer do not come either
			}
			ends[i] = end
		})
	}
	asked.Wait()
	o.mu.Lock()
	for i, l := range lanes {
		if ends[i] <= l.next {
			l.clear = max(l.clear, top)
		} else if l.held < 0 && l.clear < top {
			l.coming = true
		}
	}
	o.asking = false
	o.notifyLocked()
}

// urgeLanesLocked ends the long polls of queues that have a message.
func (o *ordering) urgeLanesLocked() {
	for _, l := range o.lanes {
		if !l.coming {
			continue
		}
		select {
		case l.overdue <- struct{}{}:
		default: // its follower is not in a long poll
		}
	}
}

// giveUpLocked ends the waiting for queues whose messages do not come.
func (o *ordering) giveUpLocked(l *lane, place int64) {
	for _, other := range o.lanes {
		if other != l && other.next >= 0 && other.held < 0 && other.clear < place {
			other.silent = true
		}
	}
	o.notifyLocked()
}
