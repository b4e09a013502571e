package consume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// tail follows the topics that somebody watches. Each queue has one long poll, however many sessions wait for its
// messages.
type tail struct {
	sink   atomic.Pointer[func([]store.Record)]
	recent atomic.Int64                // bytes in all rings
	next   cluster.Table[atomic.Int64] // by queue; see nextOf
	outage sync.Map                    // names of brokers that did not answer a pull

	mu     sync.Mutex
	closed bool
	first  map[string]int        // watched filters by first level
	all    int                   // watched filters whose first level is a wildcard
	since  int64                 // since when there are such filters, Unix milliseconds
	topics map[string]*following // by RocketMQ topic
	left   map[string]*following // by topic: the last following that has ended
}

// following is one topic of RocketMQ that is followed.
type following struct {
	topic string
	since int64         // when it began, Unix milliseconds
	ready chan struct{} // closed when followers of all queues that answer have begun, or err is set
	err   error         // why it could not begin

	idle time.Time // since when nobody watches the topic; guarded by tail.mu

	before  *following // the former following of the topic, which ends first; nil: none
	running sync.WaitGroup

	mu        sync.Mutex
	followers map[store.Queue]*follower     // guarded by mu; once there, they stay until stop
	orders    map[*cluster.Broker]*ordering // guarded by mu
	ctx       context.Context
	stop      context.CancelFunc
}

func (t *tail) init() {
	t.first = map[string]int{}
	t.topics = map[string]*following{}
	t.left = map[string]*following{}
}

// Follow sets the sink; see store.Store.
func (c *Consumer) Follow(sink func(batch []store.Record)) { c.tail.sink.Store(&sink) }

// Next is the end of what was handed to the sink; see store.Store.
func (c *Consumer) Next(q store.Queue) int64 {
	if qu := c.cluster.FindQueue(q); qu != nil {
		return c.tail.nextOf(qu).Load()
	}
	return 0
}

// nextOf returns the logical offset behind the last message of a queue that the sink got.
func (t *tail) nextOf(q *cluster.Queue) *atomic.Int64 {
	if next := t.next.Find(q.Number); next != nil {
		return next
	}
	return t.next.Add(q.Number, func() *atomic.Int64 { return new(atomic.Int64) })
}

// Queues lists the queues of the topics that filter may be in; see store.Store.
func (c *Consumer) Queues(filter string) []store.Queue {
	var all []store.Queue
	for _, topic := range c.registry.TopicsOf(filter) {
		if r := c.cluster.KnownTopic(topic); r != nil {
			for _, q := range r.Queues() {
				all = append(all, q.Key)
			}
		}
	}
	return all
}

// At is the logical offset of a time; see store.Store.
func (c *Consumer) At(key store.Queue, ms int64) (int64, error) {
	q, err := c.logs.FindLog(key)
	if err != nil {
		return 0, err
	}
	ctx, cancel := c.cluster.AskContext()
	defer cancel()
	if err := c.logs.EnsureCurrent(ctx, q); err != nil {
		return 0, err
	}
	at, err := c.logs.FindByTime(ctx, q, ms)
	return q.Offsets.Logical(at), err
}

// noteAway logs that q's broker does not answer pulls, once for each outage.
func (t *tail) noteAway(c *Consumer, q *cluster.Queue, err error) {
	if _, known := t.outage.LoadOrStore(q.Name.Broker, struct{}{}); !known {
		c.cluster.Log.Warn("a broker does not answer: what is there waits until it is back", "broker", q.Name.Broker, "topic", q.Name.Topic, "err", err)
	}
}

// noteBack logs that q's broker answers again.
func (t *tail) noteBack(c *Consumer, q *cluster.Queue) {
	if _, was := t.outage.LoadAndDelete(q.Name.Broker); was {
		c.cluster.Log.Info("the broker answers again", "broker", q.Name.Broker)
	}
}

// Tidy saves how far was read, drops old records, and stops following topics that nobody watches. It is called once a
// second.
func (c *Consumer) Tidy() {
	now := time.Now()
	for _, fo := range c.tail.followers() {
		fo.saveCheckpoint()
		fo.recent.tidy(now)
	}
	c.logs.Tidy(now)
	c.LeaveIdle(now)
}

func (t *tail) followers() []*follower {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []*follower
	for _, f := range t.topics {
		f.mu.Lock()
		all = slices.AppendSeq(all, maps.Values(f.followers))
		f.mu.Unlock()
	}
	return all
}

// subscribed lists the first levels that clients subscribe to by name.
func (t *tail) subscribed() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.first))
}
