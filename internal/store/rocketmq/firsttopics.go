package rocketmq

import (
	"context"
	"fmt"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
)

// staticTopics holds the static first-level topics that are being watched. They are never
// unwatched, so that the tailers of a topic that is listed again continue where they paused.
type staticTopics struct {
	mu      sync.Mutex // held during consumeStaticTopics
	watched map[string]bool
}

// consumeStaticTopics creates and tails the static first-level topics.
func (s *Store) consumeStaticTopics(ctx context.Context) error {
	s.static.mu.Lock()
	defer s.static.mu.Unlock()
	if s.static.watched == nil {
		s.static.watched = map[string]bool{}
	}

	s.registry.CreateStaticTopics(ctx)
	for _, first := range s.registry.Static() {
		if s.static.watched[first] {
			continue
		}
		if _, err := s.Watch(first); err != nil {
			return fmt.Errorf("consume %s from staticFirstTopics: %w", first, err)
		}
		s.static.watched[first] = true
	}
	return nil
}

// SetStaticFirstTopics replaces Options.StaticFirstTopics. The list decides at once which topics
// clients may use, and new topics are created and tailed in the background. The error names the
// entries that cannot be used; the others apply all the same.
func (s *Store) SetStaticFirstTopics(topics []string) error {
	err := s.registry.SetStatic(topics)
	s.cluster.Tasks.Go(func() {
		for s.consumeStaticTopics(s.ctx) != nil && syncutil.Sleep(s.ctx, openRetryDelay) {
		}
	})
	return err
}

// CheckTopic implements store.TopicChecker.
func (s *Store) CheckTopic(nameOrFilter string) error {
	return s.registry.Check(codec.FirstLevel(nameOrFilter))
}

// LacksFirstTopics reports whether no first-level topic is listed and none can be created, so that
// clients cannot get a RocketMQ topic of their own. It is false if RocketMQ does not answer.
func (o *Options) LacksFirstTopics(ctx context.Context, client *remoting.Client) bool {
	return len(o.StaticFirstTopics) == 0 && cluster.CannotCreateTopics(ctx, client, o.Cluster) && !java.ListsFirstTopics(ctx, client)
}
