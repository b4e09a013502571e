package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	maxAbsent = 4096    // topics that do not exist and that somebody waits for
	maxQueues = 1 << 14 // of one topic on one broker; further ones are not used
)

// Topic is one topic of RocketMQ: all queues that it ever had, and those that take messages. A topic that has had a
// queue is one object as long as the process lives.
type Topic struct {
	Name string
	all  atomic.Pointer[[]*Queue] // see Queues
	open atomic.Pointer[[]*Queue] // see Writable

	turn   chan struct{} // whoever fetches the route holds it (capacity 1); it guards ended, result and static
	begun  atomic.Int64  // fetches that have begun
	ended  int64         // number of the last fetch with an answer
	result error         // of that fetch: nil, remoting.ErrTopicNotExist, or why name servers did not answer
	static bool          // the log says that the topic is a static one
	asked  atomic.Int64  // when the last fetch began, Unix nanoseconds

	spread atomic.Bool // see Queue.HasOtherWriters

	Making chan struct{} // whoever prepares the topic for publishes holds it (capacity 1)

	mu      sync.Mutex
	hosts   []*host // sorted by broker name
	present bool    // the last fetch found it

	users  int  // guarded by Cluster.mu: those who hold it while it is in absent
	wanted bool // guarded by Cluster.mu: somebody waits for it to exist
}

// Queues returns all queues that the topic ever had, sorted by name. The slice is immutable.
func (t *Topic) Queues() []*Queue {
	if p := t.all.Load(); p != nil {
		return *p
	}
	return nil
}

// Writable returns the queues that take messages, sorted by name. The slice is immutable.
func (t *Topic) Writable() []*Queue {
	if p := t.open.Load(); p != nil {
		return *p
	}
	return nil
}

// IsPresent reports whether the topic existed when name servers last answered.
func (t *Topic) IsPresent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.present
}

// FetchTopic returns a topic, with a route that was fetched after the call began. The error is
// remoting.ErrTopicNotExist if there is none. From then on the cluster looks for the topic, until StopWaitingFor. The
// caller holds no lock, because Options.RouteChanged may be called meanwhile.
func (c *Cluster) FetchTopic(ctx context.Context, topic string) (*Topic, error) {
	t := c.HoldTopic(topic, true)
	defer func() {
		if c.ReleaseTopic(t) {
			c.stats.Forgotten.Add(1)
			c.Log.Warn("too many topics that do not exist are subscribed to: one is given up", "limit", maxAbsent,
				"hint", "it is looked for again when somebody subscribes to it, or publishes to it")
		}
	}()
	return t, c.UpdateTopic(ctx, t)
}

// StopWaitingFor says that nobody waits for a topic to exist any more.
func (c *Cluster) StopWaitingFor(topic string) { c.unwant(topic) }

// KnownTopic returns a topic that exists, or did once; nil: there was none yet. It asks nobody.
func (c *Cluster) KnownTopic(topic string) *Topic {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.existing[topic]
}

// FindQueue returns the queue with this key; nil: no route has named it yet.
func (c *Cluster) FindQueue(key store.Queue) *Queue {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.queues[key]
}

// UpdateTopic fetches the route of t. Callers that come while a fetch is under way share the next one.
func (c *Cluster) UpdateTopic(ctx context.Context, t *Topic) error {
	before := t.begun.Load()
	select {
	case t.turn <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("route of topic %q: %w", t.Name, ctx.Err())
	}
	if t.ended > before { // it began after this call
		defer func() { <-t.turn }()
		return t.result
	}
	changed, err := c.updateTopicLocked(ctx, t)
	<-t.turn
	if changed && !topic.Reserved(t.Name) {
		c.opts.RouteChanged(t.Name)
	}
	return err
}

// updateTopicLocked asks the name servers. It reports whether the topic has new queues, or exists again. The caller holds
// t.turn.
func (c *Cluster) updateTopicLocked(ctx context.Context, t *Topic) (changed bool, err error) {
	n := t.begun.Add(1)
	t.asked.Store(time.Now().UnixNano())
	r, err := c.askRouteLocked(ctx, t)
	switch {
	case err == nil:
		changed, err = c.applyRouteLocked(t, r)
	case errors.Is(err, remoting.ErrTopicNotExist):
		_, _ = c.applyRouteLocked(t, remoting.Route{}) // this adds nothing
	default:
		c.stats.RouteErrors.Add(1)
		if ctx.Err() != nil {
			return false, err // only this caller's time was over
		}
	}
	t.ended, t.result = n, err
	return changed, err
}

// HoldTopic finds or makes a topic, and keeps it until ReleaseTopic. If wanted, the cluster looks for the topic until
// it exists.
func (c *Cluster) HoldTopic(topic string, wanted bool) *Topic {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.existing[topic]
	if t == nil {
		t = c.absent[topic]
	}
	if t == nil {
		t = &Topic{Name: topic, turn: make(chan struct{}, 1), Making: make(chan struct{}, 1)}
		c.absent[topic] = t
	}
	t.users++
	t.wanted = t.wanted || wanted
	return t
}

// ReleaseTopic ends what HoldTopic began. If too many topics are waited for, it gives up one and returns true.
func (c *Cluster) ReleaseTopic(t *Topic) (forgotten bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.users--
	c.dropAbsentLocked(t)
	if len(c.absent) <= maxAbsent {
		return false
	}
	for _, old := range c.absent {
		if old.users == 0 {
			delete(c.absent, old.Name)
			return true
		}
	}
	return false // all others are held
}

func (c *Cluster) unwant(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.absent[topic]; t != nil {
		t.wanted = false
		c.dropAbsentLocked(t)
	}
}

// dropAbsentLocked forgets a topic without queues if nobody holds it or waits for it.
func (c *Cluster) dropAbsentLocked(t *Topic) {
	if c.absent[t.Name] == t && t.users == 0 && !t.wanted {
		delete(c.absent, t.Name)
	}
}

// addExisting notes that t has queues.
func (c *Cluster) addExisting(t *Topic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.absent, t.Name)
	c.existing[t.Name] = t
}

// NewQueue makes a queue. It is part of the cluster once registerQueue has added it.
func (c *Cluster) NewQueue(name QueueName, of *Broker, spread *atomic.Bool) *Queue {
	return &Queue{Name: name, Key: name.Key(), Number: int(c.made.Add(1)) - 1, Broker: of, Spread: spread}
}

// BrokerNamed finds or makes a broker.
func (c *Cluster) BrokerNamed(name string) *Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.brokers[name]
	if b == nil {
		b = &Broker{Name: name, Number: len(c.brokers), LogID: xxhash.Sum64String(name)}
		c.brokers[name] = b
	}
	return b
}

func (c *Cluster) allBrokers() []*Broker {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Values(c.brokers))
}

func (c *Cluster) allKnown() []*Topic {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Values(c.existing))
}

// dueTopics returns all topics that have queues, and at most so many of those that do not exist: the ones that were
// looked for longest ago.
func (c *Cluster) dueTopics(most int) []string {
	type waiting struct {
		topic string
		asked int64
	}
	c.mu.RLock()
	topics := slices.Collect(maps.Keys(c.existing))
	absent := make([]waiting, 0, len(c.absent))
	for topic, t := range c.absent {
		absent = append(absent, waiting{topic, t.asked.Load()})
	}
	c.mu.RUnlock()
	slices.SortFunc(absent, func(a, b waiting) int { return cmp.Compare(a.asked, b.asked) })
	for _, w := range absent[:min(len(absent), most)] {
		topics = append(topics, w.topic)
	}
	return topics
}

// IsReserved reports whether a broker or cluster has this name. RocketMQ then has a topic of this name for itself.
// known is false until the name servers have listed the brokers.
func (c *Cluster) IsReserved(name string) (reserved, known bool) {
	names := c.names.Load()
	if names == nil {
		return false, false
	}
	_, reserved = (*names)[name]
	return reserved, true
}

// KnowsBrokers reports whether the name servers have listed the brokers.
func (c *Cluster) KnowsBrokers() bool { return c.names.Load() != nil }
