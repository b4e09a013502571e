package node

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session/renewal"
)

// startRenewals keeps the backlogs of offline sessions past RocketMQ's retention until stop is
// called. stop is nil for a standalone broker, whose store keeps pending messages by itself.
func startRenewals(n *Node) (stop context.CancelFunc) {
	if n.rocketmq == nil {
		return nil
	}
	renewer := renewal.New(renewal.Options{
		Store: n.rocketmq, SessionLog: n.rocketmq.SessionLog(), Sessions: n.sessions,
		Retention: n.rocketmq.ShortestRetention, Limits: renewal.DefaultLimits(), Log: n.log,
	})
	n.problems.AddSource(health.Clients, renewer.Problems)

	ctx, stop := context.WithCancel(context.Background())
	go renewer.Run(ctx)
	return stop
}
