package metrics

// Alert is a state that an operator should look at, as it is now. packaging/monitoring/alerts.yaml has the same ones for Prometheus, which sees more of the past.
type Alert struct {
	Name string
	Text string // what is wrong
	Hint string // what to do
	// Is reports whether it is so now. before is what was an hour ago, or when the process was younger.
	Is func(now, before *Snapshot) bool
}

// grows is an alert on any increase within an hour.
func grows(name string, count func(*Snapshot) int64, text, hint string) Alert {
	return Alert{Name: name, Text: text, Hint: hint, Is: func(now, before *Snapshot) bool { return count(now) > count(before) }}
}

// growsThere is grows in front of RocketMQ.
func growsThere(name string, count func(*RocketMQ) int64, text, hint string) Alert {
	return grows(name, func(s *Snapshot) int64 {
		if s.RocketMQ == nil {
			return 0
		}
		return count(s.RocketMQ)
	}, text, hint)
}

// Alerts lists them, the worst first.
func Alerts() []Alert {
	const (
		nearly = 0.9    // of a limit
		many   = 10_000 // records that a subscriber is behind
	)
	return []Alert{
		{
			Name: "StoreFailed", Text: "A node can store nothing more.",
			Hint: "Its log says why. After the cause is gone, restart it.",
			Is:   func(now, _ *Snapshot) bool { return now.Failed },
		},
		{
			Name: "StoreFull", Text: "A node refuses messages, since its disk is full.",
			Hint: "Free space, or lower retentionTime.",
			Is:   func(now, _ *Snapshot) bool { return now.Store != nil && now.Store.Full },
		},
		{
			Name: "RocketMQUnavailable", Text: "RocketMQ takes no messages.",
			Hint: "rocketmqtt doctor says why.",
			Is:   func(now, _ *Snapshot) bool { return now.RocketMQ != nil && now.RocketMQ.Unavailable },
		},
		{
			Name: "DiskNearlyFull", Text: "The disk of a node is nearly full. At diskReserve messages are refused.",
			Hint: "Free space, or lower retentionTime.",
			Is: func(now, _ *Snapshot) bool {
				return now.Store != nil && !now.Store.Full && now.Store.DiskFree < 2*now.Store.DiskReserve
			},
		},
		{
			Name: "ConnectionsNearLimit", Text: "Soon clients are refused.",
			Hint: "Raise maxConn, and the limit on open files of the process.",
			Is: func(now, _ *Snapshot) bool {
				return float64(now.Connections.Open) > nearly*float64(now.Connections.Limit)
			},
		},
		{
			Name: "SubscribersFallBehind", Text: "A subscriber has been behind for hours, and falls back further.",
			Hint: "rocketmqtt top names it. It acknowledges too slowly: give it a larger Receive Maximum, or share its subscription among several.",
			Is: func(now, before *Snapshot) bool {
				return before.Sessions.FurthestBehind > many && now.Sessions.FurthestBehind > before.Sessions.FurthestBehind
			},
		},
		grows("AcceptErrors", func(s *Snapshot) int64 { return s.Connections.AcceptErrors },
			"The system refused to accept a connection.", "Raise the limit on open files of the process (LimitNOFILE)."),
		grows("MessagesMissed", func(s *Snapshot) int64 { return s.Sessions.MissedOffsets },
			"Clients were away for longer than messages are kept.", "Raise retentionTime; in front of RocketMQ the brokers' fileReservedTime."),
		growsThere("RocketMQBrokerFailed", func(r *RocketMQ) int64 { return r.BrokersFailed },
			"A broker of RocketMQ did not answer; its topics moved to another.", "rocketmqtt doctor says which, and why."),
		growsThere("RocketMQLogWentBack", func(r *RocketMQ) int64 { return r.WentBack },
			"A broker of RocketMQ has lost messages that it had acknowledged.", "Look at its disk, and whether it has flushDiskType=SYNC_FLUSH and a slave."),
		growsThere("RocketMQMessagesExpired", func(r *RocketMQ) int64 { return r.Expired },
			"RocketMQ has deleted messages before a node had read them.", "Raise fileReservedTime, or give the brokers more disk."),
		growsThere("RocketMQMessagesUnreadable", func(r *RocketMQ) int64 { return r.Unreadable },
			"There are messages in RocketMQ that cannot be read.", "The log names the queue and the offset."),
	}
}

// Active lists the alerts that hold now.
func Active(now, before *Snapshot) (all []Alert) {
	if now == nil {
		return nil
	}
	if before == nil {
		before = now
	}
	for _, a := range Alerts() {
		if a.Is(now, before) {
			all = append(all, a)
		}
	}
	return all
}

// Average is the mean of the values that came since before; 0: none did.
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
