package metrics

// Alert is a condition that needs an operator's attention. The broker evaluates it itself.
// packaging/monitoring/alerts.yaml has the same alerts for Prometheus, which has a longer history
// to work with.
type Alert struct {
	Name string
	Text string // the problem
	Hint string // the remedy
	// Firing reports whether the condition holds. before is the snapshot from an hour ago, or the
	// oldest one if the process started more recently.
	Firing func(now, before *Snapshot) bool
}

// onIncrease returns an alert that fires if a counter has increased within the last hour.
func onIncrease(name, counter, text, hint string) Alert {
	return Alert{Name: name, Text: text, Hint: hint, Firing: func(now, before *Snapshot) bool {
		return now.Value(counter) > before.Value(counter)
	}}
}

// Alerts returns all alerts, most severe first.
func Alerts() []Alert {
	const (
		nearLimit = 0.9    // fraction of a limit
		highLag   = 10_000 // subscriber lag, in records
	)
	return []Alert{
		{
			Name: "StoreFailed", Text: "A node's store has failed.",
			Hint:   "Check the node's log for the cause, and fix it.",
			Firing: func(now, _ *Snapshot) bool { return now.Value("store_failed") == 1 },
		},
		{
			Name: "StoreFull", Text: "A node is refusing messages because its disk is full.",
			Hint:   "Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
			Firing: func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.Full },
		},
		{
			Name: "RocketMQUnavailable", Text: "RocketMQ is not accepting messages.",
			Hint:   "Run rocketmqtt doctor to find the cause.",
			Firing: func(now, _ *Snapshot) bool { return now.Value("rocketmq_unavailable") == 1 },
		},
		{
			Name: "DiskNearlyFull", Text: "A node's disk is nearly full. Messages will be refused when free space falls to diskReserve.",
			Hint:   "Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
			Firing: func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.NearlyFull && !now.Store.Full },
		},
		{
			Name: "ConnectionsNearLimit", Text: "A node is close to its connection limit and will soon refuse clients.",
			Hint: "Raise maxConn and the process's open file limit.",
			Firing: func(now, _ *Snapshot) bool {
				return float64(now.Value("connections_open")) > nearLimit*float64(now.Value("connections_limit"))
			},
		},
		{
			Name: "SubscribersFallBehind", Text: "A subscriber has been lagging for hours and is falling further behind.",
			Hint: "Run rocketmqtt top to find it. It acknowledges too slowly: give it a larger Receive Maximum, " +
				"or split the load with a shared subscription.",
			Firing: func(now, before *Snapshot) bool {
				const lag = "catch_up_lag_offsets"
				return before.Value(lag) > highLag && now.Value(lag) > before.Value(lag)
			},
		},
		onIncrease("AcceptErrors", "accept_errors_total",
			"The operating system failed to accept a connection.", "Raise the process's open file limit (LimitNOFILE)."),
		onIncrease("MessagesMissed", "missed_offsets_total",
			"Clients were offline for longer than messages are kept, or the log is damaged.",
			"Raise retentionTime, or on RocketMQ the brokers' fileReservedTime, unless the node reports DataDamaged."),
		onIncrease("RocketMQBrokerFailed", "rocketmq_brokers_failed_total",
			"A RocketMQ broker stopped responding, and its topics moved to another broker.",
			"Run rocketmqtt doctor to find the broker and the cause."),
		onIncrease("RocketMQLogWentBack", "rocketmq_log_went_back_total",
			"A RocketMQ broker has lost messages that it had acknowledged.",
			"Check the broker's disk, and that it has flushDiskType=SYNC_FLUSH and a slave."),
		onIncrease("RocketMQMessagesExpired", "rocketmq_expired_offsets_total",
			"RocketMQ deleted messages before a node had read them.", "Raise fileReservedTime, or give the brokers more disk space."),
		onIncrease("RocketMQMessagesUnreadable", "rocketmq_unreadable_messages_total",
			"RocketMQ contains messages that cannot be read.", "Check the node's log for the queue and the offset."),
	}
}

// Active returns the alerts that are firing.
func Active(now, before *Snapshot) (all []Alert) {
	if now == nil {
		return nil
	}
	if before == nil {
		before = now
	}
	for _, a := range Alerts() {
		if a.Firing(now, before) {
			all = append(all, a)
		}
	}
	return all
}
