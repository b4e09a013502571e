package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// errStaticTopic means that a topic is a static topic in RocketMQ's sense (mqadmin
// updateStaticTopic). Such a topic has logical queues, which have their own IDs and offsets and can
// move between brokers. This process treats it as a topic that does not exist and cannot be
// created, so messages published under that first-level topic are refused.
var errStaticTopic = fmt.Errorf("static topics are not supported: %w, %w", ErrRefused, remoting.ErrTopicNotExist)

// staticProbeTimeout is short, because the first publish to a topic waits for the probe.
const staticProbeTimeout = time.Second

// checkStaticLocked returns errStaticTopic if t, which has the route r, is a static topic. The
// caller must hold t.fetchLock.
func (c *Cluster) checkStaticLocked(ctx context.Context, t *Topic, r remoting.Route) error {
	if !r.Static && !c.isHiddenStaticLocked(ctx, t, r) {
		return nil
	}
	if !t.warnedStatic {
		t.warnedStatic = true
		c.Log.Warn("static topics are not supported; devices will not receive this topic's messages", "topic", t.Name,
			"hint", "use an ordinary topic (mqadmin updateTopic); until then the publishes of devices are refused")
	}
	return errStaticTopic
}

// isHiddenStaticLocked detects a static topic behind a proxy, which removes the queue mapping from
// routes. It pulls from a queue that cannot exist, which brokers reject with a special code if the
// topic is static. A static topic that has only ever had one broker is left alone, because that
// broker has all of its logical queues, so it works like an ordinary topic.
func (c *Cluster) isHiddenStaticLocked(ctx context.Context, t *Topic, r remoting.Route) bool {
	if !c.Client.IsProxied() || t.isOrdinary || topic.Reserved(t.Name) {
		return false
	}
	hasHadSeveralBrokers := len(r.Brokers) > 1 || t.warnedStatic
	if !hasHadSeveralBrokers {
		return false
	}

	for _, b := range r.Brokers {
		addr, err := c.BrokerNamed(b.Name).LiveAddr()
		if err != nil {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, staticProbeTimeout)
		_, err = c.Client.PullSync(ctx, addr, &remoting.PullRequest{Group: c.Group(), Topic: t.Name, QueueID: -1, MaxMsgs: 1})
		cancel()

		switch refused, answered := errors.AsType[*remoting.ResponseError](err); {
		case answered && refused.Code == remoting.CodeNotLeaderForQueue:
			return true
		case err == nil, answered && strings.HasPrefix(refused.Remark, "queueId[-1] is illegal"):
			t.isOrdinary = true
			return false
		}
	}
	return t.warnedStatic // The previous result stands until the next fetch.
}
