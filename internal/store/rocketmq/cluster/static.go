package cluster

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// errStaticTopic says that a topic is a static one (mqadmin updateStaticTopic). The queues of such a topic are logical:
// they have their own ids and offsets, and move between brokers. This process treats the topic as one that does not
// exist and cannot be created, so messages of its first level go to the default topic.
var errStaticTopic = fmt.Errorf("a static topic is not supported: %w, %w", ErrRefused, remoting.ErrTopicNotExist)

// askRouteLocked asks the name servers for the part of a topic's route that is used. The caller holds t.turn.
func (c *Cluster) askRouteLocked(ctx context.Context, t *Topic) (remoting.Route, error) {
	r, err := c.Client.Route(ctx, t.Name)
	if err == nil {
		r, err = c.ownRoute(t.Name, r)
	}
	if err != nil || !r.Static {
		return r, err
	}
	if !t.static {
		t.static = true
		c.Log.Warn("a static topic is not supported: its messages reach no device", "topic", t.Name, "default", c.opts.DefaultTopic,
			"hint", "use an ordinary topic (mqadmin updateTopic); until then devices publish to the default topic")
	}
	return r, errStaticTopic
}
