package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Times of creating a topic.
const (
	createPatient = 3 * time.Second       // for one broker
	FirstPause    = 20 * time.Millisecond // between looks for a new route; doubled each time
	LongestPause  = time.Second           // the longest of such pauses
)

// ErrRefused says that a topic does not exist, and no broker creates it.
var ErrRefused = errors.New("refused by RocketMQ")

// EnsureTopicLocked returns when t takes messages. It creates the topic if there is none. The error is ErrRefused if
// that is not allowed; any other error says why the time was not enough. The caller holds t.Making.
func (c *Cluster) EnsureTopicLocked(ctx context.Context, t *Topic) error {
	wait := FirstPause
	var made []string // brokers that have the topic since it was created; name servers learn of them one by one
	var patient time.Time
	for {
		err := c.UpdateTopic(ctx, t)
		switch {
		case err == nil && len(t.Writable()) > 0 && (time.Now().After(patient) || t.isOnAll(made)):
			return nil
		case err == nil && len(t.Writable()) > 0:
			err = fmt.Errorf("the name servers do not know yet that all of %v have topic %q", made, t.Name)
		case err == nil:
			err = fmt.Errorf("no broker takes messages of topic %q: all of its queues are without the right to write, or their masters are away", t.Name)
		case errors.Is(err, errStaticTopic):
		case errors.Is(err, remoting.ErrTopicNotExist) && made == nil:
			var e error
			if made, e = c.createTopic(ctx, t.Name, c.opts.QueuesOf(t.Name)); e != nil {
				err = e
			}
			patient = time.Now().Add(createPatient)
		}
		if errors.Is(err, ErrRefused) {
			return err
		}
		if Pause(ctx, wait); ctx.Err() != nil {
			if len(t.Writable()) > 0 {
				return nil
			}
			return err
		}
		wait = min(2*wait, LongestPause)
	}
}

// EnsureTopic is EnsureTopicLocked for callers that do not hold t.Making.
func (c *Cluster) EnsureTopic(ctx context.Context, t *Topic) error {
	select {
	case t.Making <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("topic %s is being made: %w", t.Name, ctx.Err())
	}
	defer func() { <-t.Making }()
	if len(t.Writable()) > 0 {
		return nil
	}
	return c.EnsureTopicLocked(ctx, t)
}

// isOnAll reports whether t takes messages on each of these brokers. Before that, the choice of a queue would change
// again.
func (t *Topic) isOnAll(brokers []string) bool {
	for _, name := range brokers {
		if !slices.ContainsFunc(t.Writable(), func(q *Queue) bool { return q.Name.Broker == name }) {
			return false
		}
	}
	return true
}

// createTopic creates a topic on every broker that has a master and no such topic. It never changes a broker's topic:
// with fewer queues, messages would become unreadable. It succeeds if one broker has the topic, and returns all that
// have it. Brokers that did not answer get it later (repairTopics). Two nodes that create one topic at once do the
// same, so nothing is lost.
func (c *Cluster) createTopic(ctx context.Context, topic string, queues int32) (have []string, err error) {
	if err := c.FetchBrokers(ctx); err != nil {
		return nil, err
	}
	masters := c.Masters()
	if c.blind.Load() {
		return nil, fmt.Errorf("%w: topic %q cannot be created: the brokers are not known", ErrRefused, topic)
	}
	if len(masters) == 0 {
		return nil, fmt.Errorf("topic %q cannot be created: the name servers know no broker with a master; check that the brokers run", topic)
	}
	var (
		mu      sync.Mutex
		errs    []error
		refused int
		lacking []*Broker
	)
	SideBySide(masters, func(b *Broker) {
		err := c.CreateTopicOn(ctx, b, topic, queues)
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
			c.Log.Warn("a topic is not on all brokers yet: it is created there when they answer", "topic", topic, "brokers", len(have), "err", errors.Join(errs...))
		}
		return have, nil
	case refused == len(masters):
		return nil, fmt.Errorf("%w: %w", ErrRefused, errors.Join(errs...))
	}
	return nil, errors.Join(errs...)
}

// CreateTopicOn creates a topic on one broker, unless it exists there.
func (c *Cluster) CreateTopicOn(ctx context.Context, b *Broker, topic string, queues int32) error {
	ctx, cancel := context.WithTimeout(ctx, createPatient)
	defer cancel()
	addr := b.Addr()
	_, err := c.Client.TopicConfig(ctx, addr, topic)
	if err == nil {
		return nil // with any settings
	}
	if !errors.Is(err, remoting.ErrNotFound) {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}
	err = c.Client.CreateTopic(ctx, addr, remoting.TopicConfig{
		Topic: topic, ReadQueues: queues, WriteQueues: queues, Perm: remoting.PermRead | remoting.PermWrite,
	})
	if err != nil {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}
	c.stats.TopicsCreated.Add(1)
	c.Log.Info("topic created", "topic", topic, "broker", b.Name, "queues", queues)
	return nil
}

// noteLacking notes which brokers are to get a new topic later: those that did not answer, and those that are not
// registered now but were.
func (c *Cluster) noteLacking(topic string, brokers []*Broker) {
	for _, b := range c.allBrokers() {
		if !b.Listed.Load() {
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

// repairTopics creates the topics of noteLacking on brokers that are back. It leaves all other topics alone: they may
// be on some brokers on purpose.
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
			if err := c.CreateTopicOn(c.Context, b, topic, c.opts.QueuesOf(topic)); err == nil || IsDenied(err) {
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

// AwayError tells a publisher that its topic could not be found in time.
func AwayError(topic string, err error) error {
	return fmt.Errorf("%w: topic %q of RocketMQ: %w; check that the name servers and brokers run and can be reached", store.ErrAway, topic, err)
}
