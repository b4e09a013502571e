package node

import (
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
)

func delayedLimits(c *config.Config) delayed.Limits {
	return delayed.Limits{Messages: int64(c.Prefixes.MaxDelayed), Bytes: c.Prefixes.MaxDelayedBytes}
}

// delayedMetrics returns the current metrics of delayed messages.
func (n *Node) delayedMetrics() metrics.Delayed {
	scheduler, _ := n.sessions.Delays()
	from := scheduler.Stats()
	pending, bytes := n.store.CountDelayed()
	return metrics.Delayed{
		Pending: pending, Bytes: bytes,
		Accepted: from.Accepted.Load(), Published: from.Published.Load(), Canceled: from.Canceled.Load(),
		Expired: from.Expired.Load(), Banned: from.Banned.Load(), Undeliverable: from.Undeliverable.Load(),
	}
}
