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
	// maxAbsent limits the nonexistent topics that subscribers are waiting for. Clients choose
	// these names, and each one takes memory and delays the lookups of the others.
	maxAbsent = 4096
	// maxQueues limits the queues per topic and broker, and further queues are ignored. Queues are
	// never removed, so a route with an absurd count would otherwise exhaust the memory.
	maxQueues = 1 << 14
)

// Topic is a RocketMQ topic. It tracks every queue that the topic has ever had, and the subset that
// is writable. Once a topic has had a queue, the same Topic represents it for the life of the
// process.
type Topic struct {
	Name     string
	all      atomic.Pointer[[]*Queue]      // see Queues
	byBroker atomic.Pointer[[][]*Queue]    // see Queue.SiblingsByBroker
	keys     atomic.Pointer[[]store.Queue] // see Queue.SiblingKeys
	writable atomic.Pointer[[]*Queue]      // see Writable
	switched atomic.Pointer[time.Time]     // see Queue.LastSwitch

	// A semaphore that is held while fetching the route. It guards lastFetch, lastErr, warnedStatic
	// and isOrdinary.
	fetchLock      chan struct{}
	fetchesStarted atomic.Int64 // number of route fetches started
	lastFetch      int64        // sequence number of the last completed fetch
	// Result of the last fetch: nil, remoting.ErrTopicNotExist or a name server error.
	lastErr      error
	warnedStatic bool         // whether the warning about a static topic has been logged
	isOrdinary   bool         // whether a probe has shown that the topic is not static
	lastFetchAt  atomic.Int64 // start time of the last fetch, in Unix nanoseconds

	otherWriters atomic.Bool // see Queue.HasOtherWriters
	marked       atomic.Bool // see IsMarked
	routed       atomic.Bool // see IsRouted

	// A semaphore that is held while the topic is created and prepared for publishing.
	CreateLock chan struct{}

	mu      sync.Mutex
	hosts   []*host   // sorted by broker name
	present bool      // whether the last fetch found the topic
	foundAt time.Time // when a route first listed it

	users  int  // number of HoldTopic references; guarded by Cluster.mu
	wanted bool // whether a caller is waiting for the topic to exist; guarded by Cluster.mu
}

// Queues returns every queue that the topic has ever had, sorted by name. The caller must not
// modify the slice.
func (t *Topic) Queues() []*Queue {
	if p := t.all.Load(); p != nil {
		return *p
	}
	return nil
}

// Writable returns the queues that accept messages, sorted by name. The caller must not modify the
// slice.
func (t *Topic) Writable() []*Queue {
	if p := t.writable.Load(); p != nil {
		return *p
	}
	return nil
}

// IsPresent reports whether the topic exists, according to the last response from the name servers.
func (t *Topic) IsPresent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.present
}

// FetchTopic returns a topic with a route that was fetched after the call began. If the topic does
// not exist, it returns remoting.ErrTopicNotExist, and the cluster keeps polling for the topic
// until StopWaitingFor is called. The caller must not hold a lock, because FetchTopic may call
// Options.RouteChanged.
func (c *Cluster) FetchTopic(ctx context.Context, topic string) (*Topic, error) {
	return c.fetchTopic(ctx, topic, true)
}

// FetchTopicOnce is like FetchTopic, but does not start polling. It is for a name that a client has
// chosen, if the caller will not call StopWaitingFor.
func (c *Cluster) FetchTopicOnce(ctx context.Context, topic string) (*Topic, error) {
	return c.fetchTopic(ctx, topic, false)
}

func (c *Cluster) fetchTopic(ctx context.Context, topic string, wanted bool) (*Topic, error) {
	t := c.HoldTopic(topic, wanted)
	defer func() {
		if c.ReleaseTopic(t) {
			c.stats.Forgotten.Add(1)
			c.Log.Warn("too many subscribed topics do not exist; no longer polling for one of them", "limit", maxAbsent,
				"hint", "polling resumes when a client subscribes or publishes to it")
		}
	}()
	return t, c.UpdateTopic(ctx, t)
}

// StopWaitingFor stops polling for a topic that does not exist.
func (c *Cluster) StopWaitingFor(topic string) { c.unwant(topic) }

// KnownTopic returns a topic that exists or once existed, or nil if no such topic is known. It
// sends no request.
func (c *Cluster) KnownTopic(topic string) *Topic {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.existing[topic]
}

// FindQueue returns the queue with the given key, or nil if no route has listed it yet.
func (c *Cluster) FindQueue(key store.Queue) *Queue {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.queues[key]
}

// UpdateTopic fetches the route of t. Callers that arrive while a fetch is in progress share the
// next fetch.
func (c *Cluster) UpdateTopic(ctx context.Context, t *Topic) error {
	before := t.fetchesStarted.Load()
	select {
	case t.fetchLock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("route of topic %q: %w", t.Name, ctx.Err())
	}
	if t.lastFetch > before { // A fetch that started after this call has completed.
		defer func() { <-t.fetchLock }()
		return t.lastErr
	}

	changed, err := c.updateTopicLocked(ctx, t)
	<-t.fetchLock
	if changed && !topic.Reserved(t.Name) {
		c.opts.RouteChanged(t.Name)
	}
	return err
}

// updateTopicLocked fetches the route from the name servers and applies it. It reports whether the
// topic has gained queues or exists again. The caller must hold t.fetchLock.
func (c *Cluster) updateTopicLocked(ctx context.Context, t *Topic) (changed bool, err error) {
	n := t.fetchesStarted.Add(1)
	t.lastFetchAt.Store(time.Now().UnixNano())

	r, err := c.fetchRouteLocked(ctx, t)
	switch {
	case err == nil:
		changed, err = c.applyRouteLocked(t, r)
	case errors.Is(err, remoting.ErrTopicNotExist):
		// An empty route adds no queues, so it cannot fail.
		_, _ = c.applyRouteLocked(t, remoting.Route{})
	default:
		if !c.isOptional(t.Name) {
			c.stats.RouteErrors.Add(1)
		}
		if ctx.Err() != nil {
			// Only this caller's context expired, so the error must not be shared with other
			// callers.
			return false, err
		}
	}

	t.lastFetch, t.lastErr = n, err
	return changed, err
}

// HoldTopic returns the Topic for a name, creating it if necessary, and keeps it alive until
// ReleaseTopic. If wanted is true, the cluster polls for the topic until it exists.
func (c *Cluster) HoldTopic(topic string, wanted bool) *Topic {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.existing[topic]
	if t == nil {
		t = c.absent[topic]
	}
	if t == nil {
		t = &Topic{Name: topic, fetchLock: make(chan struct{}, 1), CreateLock: make(chan struct{}, 1)}
		c.absent[topic] = t
	}

	t.users++
	t.wanted = t.wanted || wanted
	return t
}

// ReleaseTopic releases a reference taken by HoldTopic. If too many nonexistent topics are being
// tracked, it evicts one and returns true.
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
	return false // Every tracked topic is in use.
}

func (c *Cluster) unwant(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.absent[topic]; t != nil {
		t.wanted = false
		c.dropAbsentLocked(t)
	}
}

// dropAbsentLocked forgets a topic that has no queues, unless a caller holds it or is waiting for
// it to exist.
func (c *Cluster) dropAbsentLocked(t *Topic) {
	if c.absent[t.Name] == t && t.users == 0 && !t.wanted {
		delete(c.absent, t.Name)
	}
}

// addExisting records that t has queues.
func (c *Cluster) addExisting(t *Topic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.absent, t.Name)
	c.existing[t.Name] = t
}

// NewQueue creates a Queue. It becomes part of the cluster only when registerQueue adds it.
func (c *Cluster) NewQueue(name QueueName, of *Broker, spread *atomic.Bool) *Queue {
	return &Queue{Name: name, Key: name.Key(), Number: int(c.queueCount.Add(1)) - 1, Broker: of, Spread: spread}
}

// BrokerNamed returns the Broker with the given name, creating it if necessary.
func (c *Cluster) BrokerNamed(name string) *Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.brokers[name]
	if b == nil {
		b = &Broker{
			Name: name, Number: len(c.brokers), LogID: xxhash.Sum64String(name),
			judge: judge{failover: c.opts.QueueFailover}, rescheduled: make(chan struct{}, 1),
		}
		c.brokers[name] = b
		c.Tasks.Go(func() { c.runProbes(b) })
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

// topicsToRefresh returns all topics that have queues, plus up to limit nonexistent topics, least
// recently fetched first.
func (c *Cluster) topicsToRefresh(limit int) []string {
	type waiting struct {
		topic string
		asked int64
	}

	c.mu.RLock()
	topics := slices.Collect(maps.Keys(c.existing))
	absent := make([]waiting, 0, len(c.absent))
	for topic, t := range c.absent {
		absent = append(absent, waiting{topic, t.lastFetchAt.Load()})
	}
	c.mu.RUnlock()

	slices.SortFunc(absent, func(a, b waiting) int { return cmp.Compare(a.asked, b.asked) })
	for _, w := range absent[:min(len(absent), limit)] {
		topics = append(topics, w.topic)
	}
	return topics
}

// IsReserved reports whether a broker or cluster has the given name, in which case RocketMQ uses
// the topic of that name internally. known is false until the broker list has been fetched.
func (c *Cluster) IsReserved(name string) (reserved, known bool) {
	names := c.reservedNames.Load()
	if names == nil {
		return false, false
	}
	_, reserved = (*names)[name]
	return reserved, true
}

// KnowsBrokers reports whether the broker list has been fetched.
func (c *Cluster) KnowsBrokers() bool { return c.reservedNames.Load() != nil }
