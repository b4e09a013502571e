package cluster

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// errStaticTopic means that a topic is a static topic in RocketMQ's sense (mqadmin
// updateStaticTopic). Such a topic has logical queues, which have their own IDs and offsets and can
// move between brokers. This process treats it as a topic that does not exist and cannot be
// created, so messages published under that first-level topic go to the default topic.
var errStaticTopic = fmt.Errorf("static topics are not supported: %w, %w", ErrRefused, remoting.ErrTopicNotExist)

// fetchRouteLocked fetches a topic's route from the name servers and filters it down to the
// configured cluster. The caller must hold t.fetchLock.
func (c *Cluster) fetchRouteLocked(ctx context.Context, t *Topic) (remoting.Route, error) {
	r, err := c.Client.Route(ctx, t.Name)
	if err == nil {
		r, err = c.ownRoute(t.Name, r)
	}
	if err != nil || !r.Static {
		return r, err
	}
	if !t.warnedStatic {
		t.warnedStatic = true
		c.Log.Warn("static topics are not supported; devices will not receive this topic's messages", "topic", t.Name,
			"default", c.opts.DefaultTopic,
			"hint", "use an ordinary topic (mqadmin updateTopic); until then devices publish to the default topic")
	}
	return r, errStaticTopic
}
