package node

import "github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"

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
