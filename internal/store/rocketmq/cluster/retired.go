package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A broker is retired once it is known to take no writes and to hold nothing that anyone needs
// (docs/design/retirement.md). Its absence is then neither an outage nor a loss.

var errRetired = fmt.Errorf("the broker was retired: %w", remoting.ErrNotSent)

// IsRetired reports whether the broker may be stopped, or has been.
func (b *Broker) IsRetired() bool { return b.retired.Load() }

// HasLeft reports whether the broker is retired and no longer registered.
func (b *Broker) HasLeft() bool { return b.IsRetired() && !b.Listed.Load() }

// SetRetired records what the registry says about a broker.
func (c *Cluster) SetRetired(name string, retired bool) {
	c.BrokerNamed(name).retired.Store(retired)
	c.gone.anyRetired.Store(true)
}

// RetiredBrokerOf returns the broker of a queue if it is retired, and otherwise nil. It sends no
// request, and also works for a queue that no route has listed since this process started.
func (c *Cluster) RetiredBrokerOf(key store.Queue) *Broker {
	if !c.gone.anyRetired.Load() {
		return nil
	}
	if b := c.brokerOf(key); b != nil && b.IsRetired() {
		return b
	}
	return nil
}

// guessedBroker is a cached result of findName, which is too slow to run for each session.
type guessedBroker struct {
	broker *Broker // nil if no name matched
	at     time.Time
}

func (c *Cluster) brokerOf(key store.Queue) *Broker {
	if q := c.FindQueue(key); q != nil {
		return q.Broker
	}

	g := &c.gone
	g.mu.Lock()
	guess := g.guesses[key]
	g.mu.Unlock()
	if guess.broker != nil || time.Since(guess.at) < goneTTL {
		return guess.broker
	}

	if name, found := c.findName(key); found {
		guess.broker = c.BrokerNamed(name.Broker)
	}
	guess.at = time.Now()

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.guesses == nil || len(g.guesses) >= maxGoneChecks {
		g.guesses = map[store.Queue]guessedBroker{}
	}
	g.guesses[key] = guess
	return guess.broker
}

// FindBroker returns the broker with the given name, or nil if this process has not heard of it.
func (c *Cluster) FindBroker(name string) *Broker {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.brokers[name]
}

// RouteTo returns the queues that the topic's last route listed on a broker, and whether it allowed
// writes to them. t may be nil.
func (t *Topic) RouteTo(b *Broker) (queues []*Queue, writable bool) {
	if t == nil {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hostOnLocked(b); h != nil && h.droppedAt.IsZero() {
		return slices.Clone(h.queues), h.writePerm
	}
	return nil, false
}

// isOnlyOnRetired reports whether the topic accepts no messages, and every master in its last route
// is retired.
func (t *Topic) isOnlyOnRetired() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	listed := slices.DeleteFunc(slices.Clone(t.hosts), func(h *host) bool { return !h.droppedAt.IsZero() })
	inService := slices.ContainsFunc(listed, func(h *host) bool { return !h.broker.IsRetired() })
	return len(listed) > 0 && !inService && len(t.Writable()) == 0
}

// RequireTopicOn makes sure that a broker has a topic. If the node may not create it, the error
// names the command that does. The topic gets the attributes that it has on source, which is nil
// for a system topic.
func (c *Cluster) RequireTopicOn(ctx context.Context, b *Broker, topic string, queues int32, source *Broker) error {
	isListed := func() bool {
		route, err := c.Client.Route(ctx, topic)
		return err == nil && slices.ContainsFunc(route.Queues, func(d remoting.QueueData) bool { return d.Broker == b.Name })
	}
	if isListed() {
		return nil
	}

	original, err := c.fetchOriginal(ctx, source, topic)
	if err == nil {
		err = c.createTopicLike(ctx, b, topic, queues, original)
	}
	if err == nil {
		return nil
	}

	addr := b.Addr()
	if c.Client.IsProxied() {
		// A proxy answers from its cache, and only then refreshes an old entry.
		syncutil.Sleep(ctx, RetryDelay)
		if isListed() {
			return nil
		}
		addr = "ADDRESS_OF_" + b.Name
		original.Attributes = cmp.Or(original.Attributes, "+message.type=NORMAL")
	}
	options := ""
	if original.Attributes != "" {
		options = " -a " + original.Attributes
	}
	if original.Ordered {
		options += " -o true"
	}
	return fmt.Errorf("failed to create a topic (%w); run: mqadmin updateTopic -n NAMESRV -b %s -t %s -r %d -w %[4]d%s",
		err, addr, c.Client.FullName(topic), queues, options)
}

// fetchOriginal returns the configuration of a topic on source, which may be nil. With an error, it
// returns a placeholder for the operator to fill in, because a guessed type would break producers.
func (c *Cluster) fetchOriginal(ctx context.Context, source *Broker, topic string) (remoting.TopicConfig, error) {
	if source == nil {
		return remoting.TopicConfig{}, nil
	}
	original, err := c.Client.TopicConfig(ctx, source.Addr(), topic)
	if err != nil {
		return remoting.TopicConfig{Attributes: "+message.type=TYPE_ON_" + source.Name}, fmt.Errorf("broker %s: %w", source.Name, err)
	}
	return original, nil
}
