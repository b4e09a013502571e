package metrics

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// Sources holds the statistics of a node's components, in their own types. The families read them
// directly, so a new metric needs only a counter in its component and a family in this package.
type Sources struct {
	Server      server.Stats
	Sessions    *session.Stats
	Clients     session.Snapshot
	Logins      *auth.Stats
	Permissions *hook.Stats // nil without an authorization server
	Delayed     *delayed.Stats
	TopicTree   topictree.Stats
	Bridges     []consumer.Status
	Events      *events.Stats // nil if client events are disabled
	Store       *local.Stats  // nil with store=rocketmq
	RocketMQ    *RocketMQ     // nil with store=embedded

	Certificates []Certificate
	Groups       []Group // at most MaxGroups

	StoredSessions, OfflineSessions int64
	DelayedMessages, DelayedBytes   int64
	Filters, Bans, CatchUpBytes     int64

	LogDropped        int64 // log lines dropped because their reader stalled
	MemoryPressure    int64 // a memory.Level
	SurvivesPowerLoss bool  // acknowledged messages survive a power loss
	Failed            bool  // the store has failed and accepts no more writes
}

// Holders says who has filled each resource. Problems name them, but no metric does.
type Holders struct {
	Connections, Memory, Retained, Disk fair.Holder
	Drops                               drop.Leaders
}

// RocketMQ holds the sources that exist only on RocketMQ.
type RocketMQ struct {
	Store    *rocketmq.Stats
	Sessions *sessionlog.Stats
	Retained *retained.Stats // nil if retained messages are disabled
	Client   remoting.Stats
	Nodes    Nodes

	SessionLag, RetainedLag int64 // of the system logs, in seconds

	Discarded   int64 // messages without a subscriber on this node
	IndexBytes  int64
	Unavailable bool // RocketMQ is not accepting publishes
}

// Snapshot holds the values of all metrics at one moment. It does not change, so two snapshots give
// a rate.
type Snapshot struct {
	Store      *local.Stats // nil on RocketMQ
	OnRocketMQ bool
	Holders    Holders // set by the node

	Consumers   int64 // the connected sessions of bridges, webhooks and the embedding program
	ConsumerLag int64 // the largest lag of a bridge or webhook

	series map[string][]series // has a key for every counter and gauge
}

type series struct {
	value  int64
	labels []string
}

// Snapshot reads all metrics. If Events, Store or RocketMQ is nil, its metrics are absent. Those of
// any other missing source are zero.
func (s Sources) Snapshot() *Snapshot {
	s.Sessions, s.Logins, s.Permissions, s.Delayed = orZero(s.Sessions), orZero(s.Logins), orZero(s.Permissions), orZero(s.Delayed)
	if s.RocketMQ != nil {
		r := *s.RocketMQ
		r.Store, r.Sessions, r.Retained = orZero(r.Store), orZero(r.Sessions), orZero(r.Retained)
		r.Nodes.Exchange = orZero(r.Nodes.Exchange)
		s.RocketMQ = &r
	}
	snapshot := &Snapshot{Store: s.Store, OnRocketMQ: s.RocketMQ != nil, series: map[string][]series{}}
	snapshot.Consumers = int64(s.Clients.Consumers)
	for i := range s.Bridges {
		snapshot.ConsumerLag = max(snapshot.ConsumerLag, s.Bridges[i].Lag)
	}

	for _, f := range families() {
		if f.histogram == nil {
			var all []series
			f.values(&s, func(value int64, labels ...string) { all = append(all, series{value, labels}) })
			snapshot.series[f.name] = all
		}
	}
	return snapshot
}

func orZero[T any](stats *T) *T {
	if stats == nil {
		return new(T)
	}
	return stats
}

// Value returns the series of a counter or gauge that has the given label values. Without any, it
// returns the sum of all series, which is 0 if the metric is absent on this node.
//
// The arguments must be constants, and the name has no rocketmqtt_ prefix. A misspelling panics,
// because it would otherwise silence an alert.
func (s *Snapshot) Value(name string, labels ...string) (sum int64) {
	all, known := s.series[name]
	for _, one := range all {
		if slices.Equal(one.labels, labels) {
			return one.value
		}
		sum += one.value
	}
	if !known || (len(labels) > 0 && len(all) > 0) {
		panic(fmt.Sprintf("no metric %s with the labels %q", name, labels))
	}
	return sum
}

// MessagesDropped returns the number of messages that did not reach a receiver, counted once per
// receiver. It excludes the messages that were delivered but not retained, and those that were not
// meant for the receiver.
func (s *Snapshot) MessagesDropped() int64 {
	const dropped = "messages_dropped_total"
	return s.Value(dropped) - s.Value(dropped, "not_retained") - s.Value(dropped, "denied")
}

// RetainedMessages returns the number of retained messages in either store.
func (s *Snapshot) RetainedMessages() int64 {
	return s.Value("retained_messages") + s.Value("rocketmq_retained_messages")
}
