package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// perBridge returns a family with one series for each configured bridge.
func perBridge(kind prometheus.ValueType, name string, value func(*consumer.Status) int64, help string) family {
	return labeled(kind, name, "bridge", func(s *Sources, p put) {
		for _, b := range s.Bridges {
			p(value(&b), b.Name)
		}
	}, help)
}

func bridges() []family {
	return []family{
		perBridge(gauge, "bridge_connected", func(b *consumer.Status) int64 {
			return boolValue(b.State == consumer.Connected || b.State == consumer.Stalled)
		}, "1 if this node runs the bridge and is connected to the remote broker."),
		perBridge(gauge, "bridge_down", func(b *consumer.Status) int64 { return boolValue(b.Down()) },
			"1 if the bridge has failed to connect or has lost its connection. It is 0 for an idle lazy bridge, "+
				"and on a node that is on standby. Run rocketmqtt doctor to see the cause."),
		perBridge(gauge, "bridge_lag_records", func(b *consumer.Status) int64 { return b.Lag },
			"Upper bound for the messages that the bridge has yet to forward. It includes the log records of other topics."),
		perBridge(gauge, "bridge_lagging", func(b *consumer.Status) int64 { return boolValue(b.Lagging) },
			"1 if the bridge is connected, but has been behind for more than a minute."),
		perBridge(counter, "bridge_connects_total", func(b *consumer.Status) int64 { return b.Connects },
			"Connections that the remote broker accepted."),
		perBridge(counter, "bridge_sent_messages_total", func(b *consumer.Status) int64 { return b.Sent },
			"Outgoing messages that the remote broker acknowledged, or that were sent at QoS 0."),
		perBridge(counter, "bridge_received_messages_total", func(b *consumer.Status) int64 { return b.Received },
			"Incoming messages that were published on this broker."),
		perBridge(counter, "bridge_echoes_total", func(b *consumer.Status) int64 { return b.Echoes },
			"Messages of the bridge that a remote broker without No Local sent back, and that were ignored."),
		{
			name: "bridge_dropped_messages_total", kind: counter, labels: []string{"bridge", "reason"}, values: bridgeDrops,
			help: "Messages that the bridge did not forward. docs/guides/bridges.md explains the reasons.",
		},
	}
}

func bridgeDrops(s *Sources, p put) {
	for _, b := range s.Bridges {
		p(b.Dropped[consumer.DropOffline], b.Name, "offline")
		p(b.Dropped[consumer.DropExpired], b.Name, "expired")
		p(b.Dropped[consumer.DropTooLarge], b.Name, "too_large")
		p(b.Dropped[consumer.DropRefused], b.Name, "refused")
		p(b.Dropped[consumer.DropUnmapped], b.Name, "unmapped")
		p(b.Dropped[consumer.DropQueueLimit], b.Name, "queue_limit")
	}
}
