package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A broker can have a topic's messages without having the topic. Slaves replicate the commit log
// immediately but the topic list only every 60 s, so a slave that is promoted in between never
// receives the newest topics. It answers every send and pull for such a topic with
// CodeTopicNotExist until the topic is created again, at which point the messages become readable.

// deletionGrace is longer than mqadmin needs to delete a topic, first from the brokers and then
// from the name servers. If routes still list the topic after this time, it is not being deleted.
const deletionGrace = 3 * time.Second

// deniedBackoff is how long to wait before retrying after a broker refuses to create a topic. Only
// an operator can change that, and each attempt logs a warning.
const deniedBackoff = 3 * time.Minute

// missingTopic identifies a topic that a broker lacks.
type missingTopic struct {
	topic  string
	broker *Broker
}

// RestoreIfMissing recreates q's topic on its broker in the background if err says that the broker
// lacks the topic. The caller is expected to retry its request later.
func (c *Cluster) RestoreIfMissing(q *Queue, err error) {
	if !IsMissing(err) {
		return
	}
	m := missingTopic{q.Name.Topic, q.Broker}
	if _, inProgress := c.restoring.LoadOrStore(m, nil); inProgress {
		return
	}

	c.Tasks.Go(func() {
		defer c.restoring.Delete(m)
		if !topic.Reserved(q.Name.Topic) {
			syncutil.Sleep(c.Context, deletionGrace)
		}

		ctx, cancel := context.WithTimeout(c.Context, createTimeout)
		defer cancel()
		err := c.RestoreTopic(ctx, q, false)
		if err == nil || errors.Is(err, remoting.ErrTopicNotExist) || c.Context.Err() != nil {
			return
		}

		if !c.isOptional(q.Name.Topic) {
			c.Log.Warn("topic is missing on a broker", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err,
				"hint", "create it on that broker with mqadmin updateTopic")
		}
		if IsDenied(err) {
			syncutil.Sleep(c.Context, deniedBackoff)
		}
	})
}

// RestoreTopic recreates q's topic on its broker with the previous number of queues. If the routes
// no longer list the broker, the topic may have been deleted on purpose. It is then recreated only
// for a publish, which the last argument indicates, and otherwise left to WatchStranded. System
// topics are always recreated, even on a new, empty broker that has taken the name of a lost one.
func (c *Cluster) RestoreTopic(ctx context.Context, q *Queue, publish bool) error {
	t, err := c.FetchTopic(ctx, q.Name.Topic)
	if err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}

	queues, named := t.queuesOn(q.Broker)
	isSystem := topic.Reserved(q.Name.Topic)
	switch {
	case isSystem:
		queues = max(queues, c.opts.QueuesOf(q.Name.Topic), q.Name.ID+1)
	case !named && !publish, errors.Is(err, errStaticTopic):
		return fmt.Errorf("the route no longer lists the topic on this broker: %w", remoting.ErrTopicNotExist)
	}
	return c.recreateTopicOn(ctx, q.Broker, q.Name.Topic, queues)
}

// queuesOn returns the number of queues that the topic has or had on a broker, and whether the last
// route listed that broker.
func (t *Topic) queuesOn(b *Broker) (queues int32, named bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hostOnLocked(b); h != nil {
		return int32(len(h.queues)), h.droppedAt.IsZero()
	}
	return 0, false
}
