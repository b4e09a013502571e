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
func onIncrease(name string, count func(*Snapshot) int64, text, hint string) Alert {
	return Alert{Name: name, Text: text, Hint: hint, Firing: func(now, before *Snapshot) bool { return count(now) > count(before) }}
}

// onRocketMQIncrease is like onIncrease, for a counter that only exists on RocketMQ.
func onRocketMQIncrease(name string, count func(*RocketMQ) int64, text, hint string) Alert {
	return onIncrease(name, func(s *Snapshot) int64 {
		if s.RocketMQ == nil {
			return 0
		}
		return count(s.RocketMQ)
	}, text, hint)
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
			Hint:   "Check the node's log for the cause, fix it, and restart the node.",
			Firing: func(now, _ *Snapshot) bool { return now.Failed },
		},
		{
			Name: "StoreFull", Text: "A node is refusing messages because its disk is full.",
			Hint:   "Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
			Firing: func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.Full },
		},
		{
			Name: "RocketMQUnavailable", Text: "RocketMQ is not accepting messages.",
			Hint:   "Run rocketmqtt doctor to find the cause.",
			Firing: func(now, _ *Snapshot) bool { return now.RocketMQ != nil && now.RocketMQ.Unavailable },
		},
		{
			Name: "DiskNearlyFull", Text: "A node's disk is nearly full. Messages will be refused when free space falls to diskReserve.",
			Hint: "Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
			Firing: func(now, _ *Snapshot) bool {
				return now.Store != nil && !now.Store.Full && now.Store.DiskFree < 2*now.Store.DiskReserve
			},
		},
		{
			Name: "ConnectionsNearLimit", Text: "A node is close to its connection limit and will soon refuse clients.",
			Hint: "Raise maxConn and the process's open file limit.",
			Firing: func(now, _ *Snapshot) bool {
				return float64(now.Connections.Open) > nearLimit*float64(now.Connections.Limit)
			},
		},
		{
			Name: "SubscribersFallBehind", Text: "A subscriber has been lagging for hours and is falling further behind.",
			Hint: "Run rocketmqtt top to find it. It acknowledges too slowly: give it a larger Receive Maximum, " +
				"or split the load with a shared subscription.",
			Firing: func(now, before *Snapshot) bool {
				return before.Sessions.FurthestBehind > highLag && now.Sessions.FurthestBehind > before.Sessions.FurthestBehind
			},
		},
		onIncrease("AcceptErrors", func(s *Snapshot) int64 { return s.Connections.AcceptErrors },
			"The operating system failed to accept a connection.", "Raise the process's open file limit (LimitNOFILE)."),
		onIncrease("MessagesMissed", func(s *Snapshot) int64 { return s.Sessions.MissedOffsets },
			"Clients were offline for longer than messages are kept.",
			"Raise retentionTime, or on RocketMQ the brokers' fileReservedTime."),
		onRocketMQIncrease("RocketMQBrokerFailed", func(r *RocketMQ) int64 { return r.BrokersFailed },
			"A RocketMQ broker stopped responding, and its topics moved to another broker.",
			"Run rocketmqtt doctor to find the broker and the cause."),
		onRocketMQIncrease("RocketMQLogWentBack", func(r *RocketMQ) int64 { return r.Truncations },
			"A RocketMQ broker has lost messages that it had acknowledged.",
			"Check the broker's disk, and that it has flushDiskType=SYNC_FLUSH and a slave."),
		onRocketMQIncrease("RocketMQMessagesExpired", func(r *RocketMQ) int64 { return r.Expired },
			"RocketMQ deleted messages before a node had read them.", "Raise fileReservedTime, or give the brokers more disk space."),
		onRocketMQIncrease("RocketMQMessagesUnreadable", func(r *RocketMQ) int64 { return r.Unreadable },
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

// Average returns the mean of the observations that h has gained since the given earlier histogram,
// or 0 if there were none.
func (h *Histogram) Average(before *Histogram) float64 {
	count := h.count()
	sum := h.Sum
	if before != nil {
		count, sum = count-before.count(), sum-before.Sum
	}
	if count <= 0 {
		return 0
	}
	return sum / float64(count)
}

func (h *Histogram) count() int64 {
	if len(h.Counts) == 0 {
		return 0
	}
	return int64(h.Counts[len(h.Counts)-1])
}
