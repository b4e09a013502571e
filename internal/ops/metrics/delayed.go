package metrics

// Delayed holds the metrics of delayed messages.
type Delayed struct {
	Pending, Bytes int64 // current totals of all nodes
	// messages that this node has handled
	Accepted, Published, Canceled, Expired, Banned, Undeliverable int64
}

func delayedMessages() []family {
	return []family{
		single(gauge, "delayed_pending_messages", func(s *Snapshot) int64 { return s.Delayed.Pending },
			"Number of pending delayed messages. Every node reports the total of the cluster. Limited by maxDelayedMessages."),
		single(gauge, "delayed_pending_bytes", func(s *Snapshot) int64 { return s.Delayed.Bytes },
			"Size of all pending delayed messages. Limited by maxDelayedBytes."),
		labeled(counter, "delayed_messages_total", "event", func(s *Snapshot, p put) {
			d := &s.Delayed
			p(d.Accepted, "accepted")
			p(d.Published, "published")
			p(d.Canceled, "canceled")
			p(d.Expired, "expired")
			p(d.Banned, "banned")
			p(d.Undeliverable, "undeliverable")
		}, "Number of delayed messages that this node has handled. accepted: stored. published: published when due. "+
			"canceled: canceled by an operator. expired: dropped because the message expired before it was due. "+
			"banned: dropped because the publisher was banned when the message was due. "+
			"undeliverable: dropped because the store no longer accepts the message's topic or size."),
	}
}
