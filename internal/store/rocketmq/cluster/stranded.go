package cluster

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A promoted slave may have the messages of a topic that it has not learned of yet (missing.go), or
// of queues that were added just before. Routes then omit those queues, exactly as they do after an
// operator has deleted the topic. But a deletion also removes the messages, so the offsets tell the
// two apart. A node asks for them itself, because it may have started after the promotion, in which
// case no reader knows that the queues exist.

const (
	// strandedInterval is the time between rounds of checks. Stranded messages wait for the next
	// round, and a round without a suspect topic sends no request.
	strandedInterval = time.Second
	// maxStrandedChecks limits the topics that are checked per broker and round. A check takes a
	// request per queue, and a new master is already busy.
	maxStrandedChecks = 32
	// strandedRetry is the delay after a broker has refused, which only an operator can change.
	strandedRetry = 10 * time.Second
	// strandedTTL is how long a check stays valid on the same connection. A proxy can change to a
	// new master without any sign.
	strandedTTL = 10 * time.Minute
)

// placement is what a check for stranded messages was based on. A change calls for a new check.
type placement struct {
	listed, known int32  // the number of read queues in the route, and the most that it ever had
	generation    uint64 // of the connection to the broker
}

type strandedCheck struct {
	placement
	expires time.Time
}

// WatchStranded makes stranded messages readable, until the store closes. It sends no request while
// every broker serves every topic.
func (c *Cluster) WatchStranded() {
	checks := map[missingTopic]*strandedCheck{}
	for syncutil.Sleep(c.Context, strandedInterval) {
		maps.DeleteFunc(checks, func(_ missingTopic, k *strandedCheck) bool { return time.Now().After(k.expires) })
		topics := c.opts.RegisteredTopics()
		for _, b := range c.Masters() {
			c.checkStranded(b, topics, checks)
		}
	}
}

func (c *Cluster) checkStranded(b *Broker, topics []string, checks map[missingTopic]*strandedCheck) {
	var due []missingTopic
	for _, topic := range topics {
		m := missingTopic{topic, b}
		p, suspect := c.placementOf(m)
		last := checks[m]
		needsCheck := last == nil || last.placement != p
		switch {
		case !suspect:
			delete(checks, m)
			c.opts.Problems.Clear(health.RocketMQMessagesStranded, topic+" "+b.Name)
		case needsCheck && len(due) < maxStrandedChecks:
			due = append(due, m)
			checks[m] = &strandedCheck{placement: p}
		}
	}

	// After any other error, the check has no expiry time, so the next round repeats it.
	ForEachParallel(due, func(m missingTopic) {
		switch err := c.restoreStranded(m); {
		case err == nil:
			checks[m].expires = time.Now().Add(strandedTTL)
		case IsDenied(err):
			checks[m].expires = time.Now().Add(strandedRetry)
		}
	})
}

// placementOf reports whether a broker may have queues of a topic that the route omits. Without a
// new master, a smaller number of queues is the operator's decision.
func (c *Cluster) placementOf(m missingTopic) (p placement, suspect bool) {
	p.generation = c.Client.Generation(m.broker.Addr(), remoting.LinkSend)
	t := c.KnownTopic(m.topic)
	if t == nil {
		return p, true
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hostOnLocked(m.broker)
	if h == nil {
		return p, true
	}

	p.known = int32(len(h.queues))
	if !h.droppedAt.IsZero() {
		return p, true
	}

	p.listed = h.readable
	return p, p.listed < p.known && time.Since(m.broker.snapshot().movedAt) < strandedTTL
}

// restoreStranded makes a broker serve all queues of a topic in which it has messages.
func (c *Cluster) restoreStranded(m missingTopic) error {
	if _, err := m.broker.LiveAddr(); err != nil {
		return err
	}
	if err := c.refreshTopic(c.Context, m.topic); err != nil {
		return err
	}
	p, suspect := c.placementOf(m)
	if !suspect {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.Context, QueryTimeout)
	defer cancel()
	queues, err := c.countStranded(ctx, m, p)
	if err != nil || queues == 0 {
		return err
	}

	conf, err := c.Client.TopicConfig(ctx, m.broker.Addr(), m.topic)
	// An existing topic is extended only if the route lists it and it has any permissions.
	servesTooFew := err == nil && p.listed > 0 && conf.ReadQueues < queues && conf.Perm != 0
	switch {
	case errors.Is(err, remoting.ErrNotFound):
		err = c.recreateTopicOn(ctx, m.broker, m.topic, queues)
	case servesTooFew:
		conf.Topic = m.topic // without the namespace
		conf.Attributes = "" // A broker refuses an update that repeats an immutable attribute.
		conf.ReadQueues = queues
		err = c.Client.CreateTopic(ctx, m.broker.Addr(), conf)
	}

	if IsDenied(err) {
		raise(c.opts.Problems, health.RocketMQMessagesStranded, m.topic+" "+m.broker.Name, "",
			"topic", m.topic, "broker", m.broker.Name, "queues", queues)
	} else if err == nil {
		c.refreshSoon()
	}
	return err
}

// countStranded returns how many queues the topic needs on the broker, or 0 if none of the queues
// that the route omits has a message.
func (c *Cluster) countStranded(ctx context.Context, m missingTopic, p placement) (queues int32, err error) {
	usual, searched := p.known, p.known
	if p.known == 0 { // The other brokers are the best guess.
		usual = c.opts.QueuesOf(m.topic)
		if t := c.KnownTopic(m.topic); t != nil {
			for _, q := range t.Queues() {
				usual = max(usual, q.Name.ID+1)
			}
		}
		searched = usual
	}

	for id := p.listed; id < searched; id++ {
		has, err := c.hasMessages(ctx, m.broker.Addr(), m.topic, id)
		if err != nil {
			return 0, err
		}
		if has {
			queues = max(usual, id+1)
			searched = max(searched, id+1+usual) // there may be more
		}
	}
	return queues, nil
}

// hasMessages reports whether a broker has messages in a queue, which it need not be serving.
func (c *Cluster) hasMessages(ctx context.Context, addr, topic string, id int32) (bool, error) {
	end, err := c.Client.MaxOffset(ctx, addr, topic, id)
	if err != nil || end <= 0 {
		return false, err
	}
	first, err := c.Client.MinOffset(ctx, addr, topic, id)
	return first < end, err
}
