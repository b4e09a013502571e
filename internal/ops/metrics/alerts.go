package metrics

import "github.com/rocketmqtt/rocketmqtt/internal/base/health"

// alert is a problem that follows from the metrics. The broker evaluates it itself.
// packaging/monitoring/alerts.yaml has the same alerts for Prometheus, which has a longer history
// to work with.
type alert struct {
	health.Problem
	// firing reports whether the condition holds. before is the snapshot from an hour ago, or the
	// oldest one if the process started more recently.
	firing func(now, before *Snapshot) bool
}

// hasIncreased returns the condition that a counter has increased within the last hour.
func hasIncreased(counter string) func(now, before *Snapshot) bool {
	return func(now, before *Snapshot) bool { return now.Value(counter) > before.Value(counter) }
}

// alerts returns all alerts, most severe first.
func alerts() []alert {
	const nearLimit = 0.9 // fraction of a limit
	return []alert{
		{
			health.StoreFailed.New("A node's store has failed."),
			func(now, _ *Snapshot) bool { return now.Value("store_failed") == 1 },
		},
		{
			health.StoreFull.New("A node is refusing messages because its disk is full."),
			func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.Full },
		},
		{
			health.RocketMQUnavailable.New("RocketMQ is not accepting messages."),
			func(now, _ *Snapshot) bool { return now.Value("rocketmq_unavailable") == 1 },
		},
		{
			health.DiskNearlyFull.New("A node's disk is nearly full. Messages will be refused when free space falls to diskReserve."),
			func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.NearlyFull && !now.Store.Full },
		},
		{
			health.ConnectionsNearLimit.New("A node is close to its connection limit and will soon refuse clients."),
			func(now, _ *Snapshot) bool {
				return float64(now.Value("connections_open")) > nearLimit*float64(now.Value("connections_limit"))
			},
		},
		{
			health.AcceptErrors.New("The operating system failed to accept a connection."),
			hasIncreased("accept_errors_total"),
		},
		{
			health.MessagesMissed.New("Clients were offline for longer than messages are kept, or the log is damaged."),
			hasIncreased("missed_offsets_total"),
		},
		{
			health.RocketMQBrokerFailed.New("A RocketMQ broker stopped responding, and its topics moved to another broker."),
			hasIncreased("rocketmq_brokers_failed_total"),
		},
		{
			health.RocketMQLogWentBack.New("A RocketMQ broker has lost messages that it had acknowledged."),
			hasIncreased("rocketmq_log_went_back_total"),
		},
		{
			health.RocketMQMessagesExpired.New("RocketMQ deleted messages before a node had read them."),
			hasIncreased("rocketmq_expired_offsets_total"),
		},
		{
			health.RocketMQMessagesUnreadable.New("RocketMQ contains messages that cannot be read."),
			hasIncreased("rocketmq_unreadable_messages_total"),
		},
	}
}

// Active returns the problems whose alerts are firing.
func Active(now, before *Snapshot) (all []health.Problem) {
	if now == nil {
		return nil
	}
	if before == nil {
		before = now
	}
	for _, a := range alerts() {
		if a.firing(now, before) {
			all = append(all, a.Problem)
		}
	}
	return all
}
