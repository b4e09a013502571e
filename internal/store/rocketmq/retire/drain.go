package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// quietRefreshes is the number of route intervals for which a read-only broker must store nothing.
// Such a broker still accepts messages, and RocketMQ's producers keep a route for 30 s.
const quietRefreshes = 6

// heldQueue is a message queue on the retiring broker.
type heldQueue struct {
	*cluster.Queue
	end int64 // logical offset
}

// quietPeriod measures for how long a broker has been read-only and unchanged.
type quietPeriod struct {
	since  time.Time
	queues []heldQueue
}

// observe returns for how long the queues have had their current ends.
func (p *quietPeriod) observe(queues []heldQueue, now time.Time) time.Duration {
	if p.since.IsZero() || !slices.Equal(queues, p.queues) {
		p.since, p.queues = now, queues
	}
	return now.Sub(p.since)
}

// topicNames returns the registry's topic, and all topics that may hold messages for clients.
func (r *Retirer) topicNames() []string {
	names := slices.Concat(r.Registry.TopicsOf("#"), r.Source.Subscribed(), []string{r.Registry.Topic()})
	slices.Sort(names)
	return slices.Compact(names)
}

// fetchTopics returns the topics of topicNames, with fresh routes.
func (r *Retirer) fetchTopics(ctx context.Context) (topics []*cluster.Topic, err error) {
	for _, name := range r.topicNames() {
		t := r.Cluster.HoldTopic(name, false)
		err := r.Cluster.UpdateTopic(ctx, t)
		r.Cluster.ReleaseTopic(t)
		if err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
			return nil, err
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// findHeld returns the message queues on a broker, or else the topics that are writable there.
func (r *Retirer) findHeld(ctx context.Context, b *cluster.Broker) (held []heldQueue, writable []*cluster.Topic, err error) {
	topics, err := r.fetchTopics(ctx)
	for _, t := range topics {
		queues, isWritable := t.RouteTo(b)
		if isWritable {
			writable = append(writable, t)
		}
		// A name server that has just restarted lists nothing, which must not look like an empty
		// broker. The queues of earlier routes therefore count until they are known to be gone.
		for _, q := range t.Queues() {
			if q.Broker != b || t.Name == r.Registry.Topic() || writable != nil {
				continue
			}
			end, err := r.Logs.FindEnd(ctx, r.Logs.LogOf(q))
			if err == nil {
				held = append(held, heldQueue{q, end})
			} else if len(queues) > 0 || !r.Cluster.IsGone(q.Key, err) {
				return nil, nil, err
			}
		}
	}
	return held, writable, err
}

// checkDrained returns the message queues of a broker that takes no writes, or else its status.
func (r *Retirer) checkDrained(ctx context.Context, b *cluster.Broker) ([]heldQueue, Status, error) {
	held, writable, err := r.findHeld(ctx, b)
	if err != nil {
		return nil, Status{}, err
	}
	quiet := r.quiet.Add(b.Number, func() *quietPeriod { return new(quietPeriod) })
	for _, t := range writable {
		if !isWritableElsewhere(t, b) {
			return nil, Status{
				State: Writable, Detail: fmt.Sprintf("only %s takes the messages of topic %s", b.Name, t.Name),
				Hint: "repeat this with --to, which creates the topic on that broker",
			}, nil
		}
	}
	if len(writable) > 0 {
		*quiet = quietPeriod{}
		addr := b.Addr()
		if r.Cluster.Client.IsProxied() {
			addr = "ADDRESS_OF_" + b.Name
		}
		return nil, Status{
			State: Writable, Detail: b.Name + " holds no sessions or retained messages, but still takes messages",
			Hint: "make it read-only, and then repeat this: mqadmin updateBrokerConfig -n NAMESRV -b " + addr + " -k brokerPermission -v 4",
		}, nil
	}
	if need := quietRefreshes * r.RouteInterval; quiet.observe(held, time.Now()) < need {
		return nil, Status{State: Settling, Detail: fmt.Sprintf("waiting until %s has stored no message for %v", b.Name, need)}, nil
	}
	return held, Status{}, nil
}
