package admin

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClusterOptions are the parts of a node that exist only on RocketMQ. All functions are required,
// except HasUnreadRetained.
type ClusterOptions struct {
	// Brokers lists the RocketMQ brokers.
	Brokers func() []Broker
	// Queues lists the RocketMQ queues that this node reads.
	Queues func() []Queue
	// ReadDelays lists the queues in which this node is behind.
	ReadDelays func() []store.ReadDelay
	// Retire advances the retirement of a RocketMQ broker.
	Retire func(context.Context, *Retire) (Retirement, error)

	// Peers is sessionlog.Core.Members.
	Peers func() (others []store.NodeRecord, current bool)
	// PeerID returns the ID under which the other nodes list this one.
	PeerID func() uint64
	// IsLogCurrent is sessionlog.Core.IsCurrent.
	IsLogCurrent func() bool
	// CaughtUpAt returns the time up to which this node knows all changes of a client's session.
	CaughtUpAt func(client string) time.Time

	// Channel reaches the other nodes.
	Channel store.Channel
	// Console and ConsoleLocal are announced to the other nodes; see NodeReport.
	Console      string
	ConsoleLocal bool
	// SharedSettings returns the settings that must agree.
	SharedSettings func() SharedSettings
	// ShareBans sends this node's changes to the ban list to the other nodes.
	ShareBans func(context.Context) error

	// HasUnreadRetained reports whether any node of the cluster has ever had the meta module. It is
	// nil if this node has it.
	HasUnreadRetained func() bool
}
