package produce

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A message can wait in an outbox for many seconds. It becomes stale, and is refused instead of
// sent, if storing it would break the order of its publisher's messages. That happens in two cases:
//
//   - An earlier message to the same topic has timed out. The publisher will resend that message,
//     which would then be stored second. The same applies to any failure in a Sequence.
//   - Another node has accepted the publisher's next connection, or is publishing its will. An old
//     "online" would then follow the will, and replace it as the retained message.
//
// No stale message has been acknowledged.

var errStale = fmt.Errorf("%w: an earlier message to this topic failed, or the publisher has moved to another node", store.ErrUnavailable)

// errMoved is not reported as a fault, because a client may move while RocketMQ is healthy.
var errMoved = fmt.Errorf("%w: %w", errStale, store.ErrTakenOver)

const (
	// A QoS 0 message is never resent, so it becomes stale only if it was delayed for this long.
	qos0Grace = time.Second
	// maxCutoffs limits each of the two generations of cutoffs. Beyond it, the oldest cutoffs are
	// forgotten early, and their messages are sent.
	maxCutoffs = 1 << 16
)

// stream identifies the messages whose order is guaranteed. An empty topic stands for all topics.
type stream struct {
	origin uint64 // store.Message.Origin
	topic  string
}

func (e *Item) stream() stream { return stream{e.Origin, e.Topic} }

// willBeResent reports whether a client sends the message again if it gets no acknowledgment.
func (e *Item) willBeResent() bool { return e.Origin != 0 && !e.qos0 }

// cutoffs holds, for some streams, the time before which their pending messages are stale. Its lock
// is a leaf. The zero value is ready to use.
type cutoffs struct {
	used    atomic.Bool // lets outboxes skip the lock
	mu      sync.RWMutex
	before  [2]map[stream]time.Time // the second map is the older generation
	all     time.Time               // applies to every stream
	rotated time.Duration           // when the newer generation began; see Producer.Elapsed
}

// maxPendingTime is how long a message can stay in outboxes, including one move.
func (p *Producer) maxPendingTime() time.Duration {
	return 2 * (p.opts.QueueFailover + cluster.MaxWriteTimeout)
}

func (p *Producer) setCutoff(s stream, before time.Time) {
	c, now := &p.cutoffs, p.Elapsed()
	c.mu.Lock()
	defer c.mu.Unlock()

	isFull, isOld := len(c.before[0]) >= maxCutoffs, now-c.rotated > p.maxPendingTime()
	if c.before[0] == nil || isFull || isOld {
		c.before[0], c.before[1], c.rotated = map[stream]time.Time{}, c.before[0], now
	}

	// The previous cutoff may be in the future, and would then refuse the publisher's resends.
	c.before[0][s] = before
	delete(c.before[1], s)
	c.used.Store(true)
}

func (c *cutoffs) covers(s stream, accepted time.Time) bool {
	if !c.used.Load() || s.origin == 0 {
		return false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return accepted.Before(c.all) || accepted.Before(c.before[0][s]) || accepted.Before(c.before[1][s])
}

// Supersede makes the pending messages of a publisher stale, because another node now acts for it.
func (p *Producer) Supersede(origin uint64) {
	if p.PendingBytes() > 0 {
		p.setCutoff(stream{origin: origin}, time.Now())
	}
}

// SupersedeAll is like Supersede, for every publisher.
func (p *Producer) SupersedeAll() {
	c := &p.cutoffs
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = time.Now()
	c.used.Store(true)
}

// cutAfter makes the messages stale that follow the given ones and are accepted before a time.
func (p *Producer) cutAfter(failed []Item, before time.Time) {
	for i := range failed {
		if e := &failed[i]; e.willBeResent() {
			p.setCutoff(e.stream(), before)
		}
	}
}

func (p *Producer) isSuperseded(e *Item) bool {
	return p.cutoffs.covers(stream{origin: e.Origin}, e.Accepted) && (!e.qos0 || time.Since(e.Accepted) > qos0Grace)
}

func (p *Producer) isStale(e *Item) bool {
	return e.Sequence.HasFailed() || p.isSuperseded(e) || (e.willBeResent() && p.cutoffs.covers(e.stream(), e.Accepted))
}

// refuseStale fails the stale messages of b, which must be the in-flight batch. It reports whether
// any messages are left. If not, it has continued with the next batch.
func (o *Outbox) refuseStale(b *batch) (left bool) {
	if !b.contains(o.producer.isStale) {
		return true
	}

	var stale []Item
	o.mu.Lock()
	b.remove(o.producer.isStale, func(e *Item, _ []byte) { stale = append(stale, *e) })

	// The messages share one error. errMoved must hide neither a message that is lost, because
	// nobody resends it, nor a failure of RocketMQ.
	err := errMoved
	for i := range stale {
		e := &stale[i]
		isResentElsewhere := e.willBeResent() && o.producer.isSuperseded(e)
		if !isResentElsewhere {
			err = errStale
		}
	}
	o.addOutcomeLocked(outcome{items: stale, err: err})
	o.mu.Unlock()

	if len(b.items) == 0 {
		o.refuse(b, errStale)
		return false
	}
	o.notify(false)
	return true
}
