package consume

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Around a failover, the messages of one MQTT topic are in queues on different brokers. The
// rendezvous hash selects the same queue of a broker regardless of which other brokers are
// writable, so a message has exactly one alternative queue on each other broker. Before a tailer
// delivers the message, it makes sure that no alternative queue has an older undelivered message of
// that MQTT topic. It does not wait for a broker that is down.
//
// This can cost one request per message, so tailers do it only while a failover is recent, or while
// they are so far behind that they may have missed one. Another node can fail over on its own, such
// as one that starts while a restarted name server lists only some of the brokers. A tailer notices
// that when it reads a message that this node would have sent to a different broker.

// failoverOrder orders the messages of each MQTT topic across the brokers of one RocketMQ topic, by
// their store times. The zero value is ready to use.
type failoverOrder struct {
	// When a tailer last noticed another node's failover, in Unix milliseconds.
	misplacedAt atomic.Int64

	mu      sync.Mutex
	queues  map[*cluster.Queue]*progress
	changed chan struct{} // closed when a tailer advances; nil if no tailer is waiting
}

// progress is how far one tailer has come. failoverOrder.mu guards it.
type progress struct {
	q       *cluster.Queue
	next    int64          // broker offset just after the last message read
	time    int64          // store time of that message, or 0
	pending []store.Record // read, but not delivered yet
	waited  int            // steps for which a tailer has waited since this one last advanced
	overdue chan<- struct{}
}

func (o *failoverOrder) join(in *mergeInput) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queues == nil {
		o.queues = map[*cluster.Queue]*progress{}
	}
	o.queues[in.q] = &progress{q: in.q, overdue: in.overdue}
}

// advance records a tailer's checkpoint, and the records below it that it has yet to deliver.
func (o *failoverOrder) advance(f *tailer, pending []store.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.queues[f.q.Queue]
	if p.next == f.checkpoint.Offset && len(p.pending) == len(pending) {
		return
	}
	p.next, p.time, p.pending, p.waited = f.checkpoint.Offset, f.checkpoint.Time, pending, 0
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
}

// mayHaveFailedOver reports whether rec's MQTT topic may have recent messages on another broker.
func (f *tailer) mayHaveFailedOver(rec *store.Record) bool {
	brokers := f.q.SiblingsByBroker()
	if len(brokers) < 2 {
		return false
	}
	now, recent := f.source.now(), 3*f.source.opts.QueueFailover
	return time.Since(f.q.LastSwitch()) < recent || now-f.across.misplacedAt.Load() < recent.Milliseconds() ||
		now-rec.Order.Time > f.source.opts.QueueFailover.Milliseconds()/2 ||
		slices.ContainsFunc(brokers, func(qs []*cluster.Queue) bool { return qs[0].Broker.ReturnedWithin(recent) })
}

// await blocks until f may deliver at least the first of recs, and returns how many it may deliver.
// If ctx is done, it allows all of them. Like ordering.await, it waits for at most orderSteps for a
// tailer that does not advance.
func (o *failoverOrder) await(ctx context.Context, f *tailer, recs []store.Record) int {
	step := time.NewTicker(orderStep)
	defer step.Stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for n := 0; n < len(recs) && ctx.Err() == nil; {
		p, needsEnd := o.findOlderLocked(f, &recs[n])
		switch {
		case p == nil:
			n++
		case needsEnd:
			o.mu.Unlock()
			f.ends[p.q] = f.source.cluster.EndOrZero(ctx, p.q)
			o.mu.Lock()
		case n > 0:
			return n
		default:
			o.waitLocked(ctx, p, step.C)
		}
	}
	return len(recs)
}

// findOlderLocked returns an alternative queue that may have an older message of rec's MQTT topic,
// or nil. needsEnd is true if the end offset of that queue would settle the question.
func (o *failoverOrder) findOlderLocked(f *tailer, rec *store.Record) (p *progress, needsEnd bool) {
	for _, qs := range f.q.SiblingsByBroker() {
		// A failover never moves a topic within one broker, so checking it would only cost time.
		if b := qs[0].Broker; b == f.q.Broker || !b.MayRead() {
			continue
		}
		p = o.queues[cluster.ChooseQueue(rec.Topic, qs)]
		// A tailer that has stopped advancing must not hold up the other queues forever.
		if p == nil || p.waited >= orderSteps {
			continue
		}
		if p.hasPendingBefore(rec) {
			return p, false
		}

		// The messages that the other tailer has not read yet can be older only until it has
		// reached the time of rec, or an end offset that was fetched after rec was read. The end
		// is not enough, because the other tailer may be waiting for rec before it reads on.
		end, isEndKnown := f.ends[p.q]
		reachedTime := p.time >= rec.Order.Time
		reachedEnd := isEndKnown && p.next >= end
		if !reachedTime && !reachedEnd {
			return p, !isEndKnown
		}
	}
	return nil, false
}

// hasPendingBefore reports whether the tailer has read an older message of rec's MQTT topic, and
// has yet to deliver it.
func (p *progress) hasPendingBefore(rec *store.Record) bool {
	for i := range p.pending {
		if other := &p.pending[i]; other.Order.Time < rec.Order.Time && other.Topic == rec.Topic {
			return true
		}
	}
	return false
}

// waitLocked releases o.mu until a tailer advances or a step has passed.
func (o *failoverOrder) waitLocked(ctx context.Context, p *progress, step <-chan time.Time) {
	if o.changed == nil {
		o.changed = make(chan struct{})
	}
	changed, waited := o.changed, p.waited

	o.mu.Unlock()
	timedOut := false
	select {
	case <-changed:
	case <-ctx.Done():
	case <-step:
		timedOut = true
		syncutil.Wake(p.overdue)
	}
	o.mu.Lock()

	if timedOut && p.waited == waited { // concurrent waiters count a step only once
		p.waited++
	}
}
