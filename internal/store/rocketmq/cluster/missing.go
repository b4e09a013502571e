package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A broker can lack a topic and still have its messages. Slaves copy the log at once, but the list of topics only every
// 10 s. A slave that becomes master in between never gets the rest of the list. It answers every send and pull with
// CodeTopicNotExist until somebody creates the topic again; then the messages are there.

// deletingTakes is longer than mqadmin takes to delete a topic, first from the brokers and then from the name servers.
// If routes still name the topic after that, nobody has deleted it.
const deletingTakes = 3 * time.Second

// deniedPause is how long a broker that refused to create a topic is not asked again.
const deniedPause = 3 * time.Minute

// missing is a topic that a broker lacks.
type missing struct {
	topic  string
	broker *Broker
}

// RestoreIfMissing creates the topic of q on its broker again, in the background, if err says that the broker lacks it.
// The caller tries again later.
func (c *Cluster) RestoreIfMissing(q *Queue, err error) {
	if !IsMissing(err) {
		return
	}
	m := missing{q.Name.Topic, q.Broker}
	if _, under := c.restoring.LoadOrStore(m, nil); under {
		return
	}
	c.Tasks.Go(func() {
		defer c.restoring.Delete(m)
		if !topic.Reserved(q.Name.Topic) {
			Pause(c.Context, deletingTakes)
		}
		ctx, cancel := context.WithTimeout(c.Context, createPatient)
		defer cancel()
		err := c.RestoreTopic(ctx, q, false)
		if err == nil || errors.Is(err, remoting.ErrTopicNotExist) || c.Context.Err() != nil {
			return
		}
		c.Log.Warn("a broker lacks a topic", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err, "hint", "create it there with mqadmin updateTopic")
		if IsDenied(err) {
			Pause(c.Context, deniedPause)
		}
	})
}

// RestoreTopic creates the topic of q on its broker, with as many queues as it had there. If routes do not name the
// broker any more, somebody has deleted the topic, and it is created only for a publish. This project's own topics are
// always created, also on a new and empty broker that has the name of a lost one.
func (c *Cluster) RestoreTopic(ctx context.Context, q *Queue, publish bool) error {
	t, err := c.FetchTopic(ctx, q.Name.Topic)
	if err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}
	queues, named := t.queuesOn(q.Broker)
	ours := topic.Reserved(q.Name.Topic)
	switch {
	case ours:
		queues = max(queues, c.opts.QueuesOf(q.Name.Topic), q.Name.ID+1)
	case !named && !publish, errors.Is(err, errStaticTopic):
		return fmt.Errorf("no route names it there any more: %w", remoting.ErrTopicNotExist)
	}
	return c.CreateTopicOn(ctx, q.Broker, q.Name.Topic, queues)
}

// queuesOn returns how many queues the topic has, or had, on a broker, and whether the last route named that broker.
func (t *Topic) queuesOn(b *Broker) (queues int32, named bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.hosts {
		if h.broker == b {
			return int32(len(h.queues)), h.dropped.IsZero()
		}
	}
	return 0, false
}
