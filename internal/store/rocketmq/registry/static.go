package registry

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// CreateStaticTopics creates the RocketMQ topics of the static first-level topics, so that
// consumers can start before the first publish. It waits for at most QueueFailover. A failure is
// only logged, because the node works without these topics and the first publish tries again.
func (r *Registry) CreateStaticTopics(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, r.opts.QueueFailover)
	defer cancel()
	cluster.ForEachParallel(r.Static(), func(f string) {
		if err := r.createIfAbsent(limited, f); err != nil && ctx.Err() == nil {
			r.cluster.Log.Warn("failed to create a topic listed in staticFirstTopics", "topic", f, "err", err,
				"hint", "create it with mqadmin updateTopic, or allow the account to create it; the first publish tries again")
		}
	})
}

// createIfAbsent creates a topic unless it exists. It does not wait for an existing topic to become
// writable. It does not remember a refusal either, because publishes would then go to the default
// topic for minutes, even if the operator created the topic at once.
func (r *Registry) createIfAbsent(ctx context.Context, name string) error {
	t := r.cluster.HoldTopic(name, false)
	defer r.cluster.ReleaseTopic(t)
	if err := r.cluster.UpdateTopic(ctx, t); !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}
	end, err := r.lockCreation(ctx, t)
	if err != nil {
		return err
	}
	defer end()
	return r.cluster.EnsureTopicLocked(ctx, t)
}
