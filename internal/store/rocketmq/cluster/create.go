package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Timing of topic creation.
const (
	// createTimeout is the timeout for creating a topic on one broker, and for the name servers to
	// list it. A publish waits for both, so a broker that takes longer is left to repairTopics.
	createTimeout = 3 * time.Second
	// attributesTimeout limits the lookup of a lost topic on other brokers, so that most of
	// createTimeout remains.
	attributesTimeout = time.Second
	// MinBackoff is the first delay between retries, and doubles after each attempt. It is short,
	// because a new route usually appears within moments.
	MinBackoff = 20 * time.Millisecond
	// MaxBackoff is the longest delay between retries, which bounds how late the end of an outage
	// is noticed.
	MaxBackoff = time.Second
)

// ErrRefused means that a topic does not exist and that every broker refuses to create it.
var ErrRefused = errors.New("refused by RocketMQ")

// EnsureTopicLocked waits until t is writable, creating the topic if it does not exist. It returns
// ErrRefused if creation is not allowed. Any other error explains why the topic was not writable
// when ctx ended. The caller must hold t.CreateLock.
func (c *Cluster) EnsureTopicLocked(ctx context.Context, t *Topic) error {
	wait := MinBackoff
	// Brokers that have the topic after its creation. The name servers learn of them one by one.
	var created []string
	var routeDeadline time.Time

	for {
		err := c.UpdateTopic(ctx, t)
		if err == nil && !topic.Reserved(t.Name) && t.isOnlyOnRetired() {
			// The result must not depend on whether the operator has stopped those brokers yet.
			err = fmt.Errorf("only retired brokers have topic %q: %w", t.Name, remoting.ErrTopicNotExist)
		}

		// A denied route request wraps both errors. After a successful creation, the topic seems
		// to be missing only because the name servers are late.
		isMissing := errors.Is(err, remoting.ErrTopicNotExist) && !errors.Is(err, ErrRefused)
		var waitEnd time.Time
		switch {
		case err == nil:
			waitEnd, err = c.checkRoute(t, created, routeDeadline)
		case isMissing && created == nil:
			var createErr error
			created, createErr = c.createTopic(ctx, t.Name, c.opts.QueuesOf(t.Name))
			err = cmp.Or(createErr, err)
			routeDeadline = time.Now().Add(createTimeout)
		}
		if err == nil || errors.Is(err, ErrRefused) {
			return err
		}

		// When the time is up, a route with only some of the brokers is better than none.
		syncutil.SleepWithin(ctx, wait, waitEnd)
		if ctx.Err() != nil {
			if len(t.Writable()) > 0 {
				return nil
			}
			return err
		}
		wait = min(2*wait, MaxBackoff)
	}
}

// checkRoute returns nil if messages may be sent on the current route of t, and otherwise the
// reason to wait, with the time at which that reason expires, if it does. A route that is still
// growing would move MQTT topics to other queues, and break the order of their messages. If the
// caller has just created t, created lists the brokers that have it, and the route has to include
// them until the deadline.
func (c *Cluster) checkRoute(t *Topic, created []string, deadline time.Time) (waitEnd time.Time, err error) {
	switch end, isInCreation := c.mayBeInCreation(t); {
	case created == nil && isInCreation:
		return end, fmt.Errorf("topic %q is not on all brokers yet", t.Name)
	case len(t.Writable()) == 0:
		return time.Time{}, fmt.Errorf(
			"no broker accepts messages for topic %q: its queues are read-only or their masters are unavailable", t.Name)
	case time.Until(deadline) <= 0 || t.isOnAll(created):
		return time.Time{}, nil
	}
	return deadline, fmt.Errorf("the name servers do not yet list all of the brokers %v for topic %q", created, t.Name)
}

// EnsureTopic is like EnsureTopicLocked, but acquires t.CreateLock itself.
func (c *Cluster) EnsureTopic(ctx context.Context, t *Topic) error {
	select {
	case t.CreateLock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("waiting for the creation of topic %s: %w", t.Name, ctx.Err())
	}
	defer func() { <-t.CreateLock }()
	if len(t.Writable()) > 0 {
		return nil
	}
	return c.EnsureTopicLocked(ctx, t)
}

// isOnAll reports whether t is writable on all of the given brokers. Until it is, the set of
// writable queues is still growing, so the queue chosen for an MQTT topic could change.
func (t *Topic) isOnAll(brokers []string) bool {
	for _, name := range brokers {
		if !slices.ContainsFunc(t.Writable(), func(q *Queue) bool { return q.Name.Broker == name }) {
			return false
		}
	}
	return true
}

// mayBeInCreation reports whether another node or mqadmin may still be creating t on the remaining
// brokers, and until when this node assumes so. With the partial route, this node would choose
// other queues than the other nodes until its next refresh, and a publisher that moves between them
// would lose its order.
func (c *Cluster) mayBeInCreation(t *Topic) (until time.Time, ok bool) {
	masters := c.Masters()
	t.mu.Lock()
	defer t.mu.Unlock()

	until = t.foundAt.Add(c.maxCreationWait())
	if topic.Reserved(t.Name) || time.Until(until) <= 0 {
		return until, false
	}
	// Nobody can create the topic on a broker that is down, and nobody should on a retired one.
	return until, slices.ContainsFunc(masters, func(b *Broker) bool {
		return b.MayRead() && !b.IsRetired() && t.hostOnLocked(b) == nil
	})
}

// maxCreationWait returns how long a publish waits for a topic to appear on the remaining brokers.
// It may never appear there, so most of QueueFailover has to remain for the send.
func (c *Cluster) maxCreationWait() time.Duration { return min(createTimeout, c.opts.QueueFailover/4) }

// createTopic creates a topic on every broker that has a master and lacks the topic. It never
// modifies an existing topic, because reducing the number of queues would make messages unreadable.
//
// It succeeds if at least one broker has the topic, and returns the brokers that have it. On
// brokers that did not respond, repairTopics creates the topic later. It is safe for two nodes to
// create the same topic concurrently, because both send the same settings.
func (c *Cluster) createTopic(ctx context.Context, topic string, queues int32) (have []string, err error) {
	if err := c.FetchBrokers(ctx); err != nil {
		return nil, err
	}
	masters := slices.DeleteFunc(c.Masters(), (*Broker).IsRetired)
	if c.listDenied.Load() {
		return nil, fmt.Errorf("%w: cannot create topic %q: the broker list is not accessible", ErrRefused, topic)
	}
	if len(masters) == 0 {
		return nil, fmt.Errorf("cannot create topic %q: no master is registered with the name servers; check that the brokers are running",
			topic)
	}

	var (
		mu      sync.Mutex
		errs    []error
		refused int
		lacking []*Broker
	)
	ForEachParallel(masters, func(b *Broker) {
		// A retired broker may have the original.
		original := c.findOriginal(ctx, b, topic, remoting.TopicConfig{SysFlag: c.markFor(topic)})
		err := c.createTopicLike(ctx, b, topic, queues, original)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			have = append(have, b.Name)
			return
		case IsDenied(err):
			refused++
		default:
			lacking = append(lacking, b)
		}
		errs = append(errs, err)
	})

	switch {
	case len(have) > 0:
		c.noteLacking(topic, lacking)
		if len(errs) > 0 {
			c.Log.Warn("failed to create topic on some brokers; retrying when they respond", "topic", topic,
				"brokers", len(have), "err", errors.Join(errs...))
		}
		return have, nil
	case refused == len(masters):
		return nil, fmt.Errorf("%w: %w", ErrRefused, errors.Join(errs...))
	}
	return nil, errors.Join(errs...)
}

// CreateTopicOn creates a topic on one broker unless it already exists there.
func (c *Cluster) CreateTopicOn(ctx context.Context, b *Broker, topic string, queues int32) error {
	return c.createTopicLike(ctx, b, topic, queues, remoting.TopicConfig{})
}

// recreateTopicOn is CreateTopicOn for a broker that has lost a topic. An application may depend on
// the topic's attributes, so they are copied from another broker. If none reports them, the topic
// is created without, because its messages would otherwise stay unreadable.
func (c *Cluster) recreateTopicOn(ctx context.Context, b *Broker, name string, queues int32) error {
	return c.createTopicLike(ctx, b, name, queues, c.findOriginal(ctx, b, name, remoting.TopicConfig{}))
}

// findOriginal returns the settings that a topic has on a broker other than b, or else fallback.
func (c *Cluster) findOriginal(ctx context.Context, b *Broker, name string, fallback remoting.TopicConfig) remoting.TopicConfig {
	lookup, cancel := context.WithTimeout(ctx, attributesTimeout)
	defer cancel()
	for _, other := range c.Masters() {
		listed, _ := c.KnownTopic(name).RouteTo(other)
		if len(listed) == 0 || other == b || !other.MayRead() || topic.Reserved(name) {
			continue
		}
		if original, err := c.Client.TopicConfig(lookup, other.Addr(), name); err == nil {
			return original
		}
	}
	return fallback
}

// createTopicLike is CreateTopicOn with the attributes and flags of original.
func (c *Cluster) createTopicLike(ctx context.Context, b *Broker, topic string, queues int32, original remoting.TopicConfig) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()

	addr := b.Addr()
	_, err := c.Client.TopicConfig(ctx, addr, topic)
	if err == nil {
		return nil // The topic exists, and its settings are left as they are.
	}
	if !errors.Is(err, remoting.ErrNotFound) {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}

	err = c.Client.CreateTopic(ctx, addr, remoting.TopicConfig{
		Topic: topic, ReadQueues: queues, WriteQueues: queues, Perm: remoting.PermRead | remoting.PermWrite,
		Attributes: original.Attributes, Ordered: original.Ordered, SysFlag: original.SysFlag,
	})
	if err != nil {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}

	c.stats.TopicsCreated.Add(1)
	c.Log.Info("topic created", "topic", topic, "broker", b.Name, "queues", queues)
	return nil
}

// noteLacking records the brokers on which a new topic must be created later: those that did not
// respond, and those that used to be registered but currently are not.
func (c *Cluster) noteLacking(topic string, brokers []*Broker) {
	for _, b := range c.allBrokers() {
		if !b.Listed.Load() && !b.IsRetired() {
			brokers = append(brokers, b)
		}
	}
	if len(brokers) == 0 {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	names := map[string]bool{}
	for _, b := range brokers {
		names[b.Name] = true
	}
	c.lacking[topic] = names
}

// repairTopics creates the topics recorded by noteLacking on brokers that have come back. It
// ignores all other topics, because an operator may have placed them on a subset of the brokers on
// purpose.
func (c *Cluster) repairTopics() {
	c.mu.RLock()
	topics := slices.Collect(maps.Keys(c.lacking))
	c.mu.RUnlock()

	for _, topic := range topics {
		for _, b := range c.Masters() {
			if c.Context.Err() != nil {
				return
			}
			if !c.isLacking(topic, b.Name) {
				continue
			}
			if err := c.recreateTopicOn(c.Context, b, topic, c.opts.QueuesOf(topic)); err == nil || IsDenied(err) {
				c.noteRepaired(topic, b.Name)
			}
		}
	}
}

func (c *Cluster) isLacking(topic, broker string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.lacking[topic][broker]
}

func (c *Cluster) noteRepaired(topic, broker string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.lacking[topic], broker)
	if len(c.lacking[topic]) == 0 {
		delete(c.lacking, topic)
	}
}

// UnavailableError returns the error for a publish whose RocketMQ topic could not be resolved in
// time.
func UnavailableError(topic string, err error) error {
	return fmt.Errorf("%w: RocketMQ topic %q: %w; check that the name servers and brokers are running and reachable",
		store.ErrUnavailable, topic, err)
}
