package rocketmq

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
)

// Options configure a Store. Client, Dir and Logger are demanded; any other zero value stands for the default in brackets.
type Options struct {
	Client *remoting.Client // the caller closes it, after the store
	Dir    string           // of what this node keeps of the sessions; used by one process at a time
	Logger *slog.Logger

	// Troubles is what the client tells of refusals (remoting.Options.Refused), and health checks ask while Open waits [the store's own].
	Troubles *cluster.Troubles

	Prefix          registry.Prefix  // of the system topics [MQTT_SYS_]
	SessionExpiry   time.Duration    // for a warning if it exceeds the brokers' retention; negative: for ever
	Timers          changelog.Timers // of failure detection and session handoff
	BeforeWait      func()           // called before Append blocks; see server.Server.BeforeWait [nothing]
	FinalizeUpgrade bool             // see changelog.Options.Finalize
	Retained        *retain.Limits   // which retained messages are kept; they need the sessions to be on RocketMQ [they are not]
	// Changelog keeps the sessions instead: they are this node's own then. The store closes it [none].
	Changelog sessions.Changelog

	Context           context.Context // Open waits for RocketMQ until it ends [without end]
	StaticFirstTopics []string        // first levels that are followed from the start
	Cluster           string          // whose brokers are used [those of all that the name servers know]
	DefaultTopic      string          // topic of the first levels that have none of their own; "" refuses them
	MaxFirstTopics    int             // first levels that become a topic of their own [256]
	TopicQueues       int32           // queues per broker of a topic that is created [8]
	QueueFailover     time.Duration   // how long a broker is tried that does not answer; then messages move to another one, and have that time again [10 s]
	RequireSendOK     bool            // FLUSH_DISK_TIMEOUT and the like refuse a publish, which is in the log nevertheless
	RouteInterval     time.Duration   // between looks at the routes of topics in use [5 s]
	MaxBatchBytes     int             // of one send [1 MiB; brokers take 4 MiB]
	MaxMessageBytes   int             // largest payload [4 MiB less 64 KiB; what brokers take]
	MaxPendingBytes   int64           // encoded and not acknowledged by RocketMQ, all queues together; beyond it publishers wait [64 MiB]
	MaxRecentBytes    int64           // of records that are kept for sessions that rejoin the tail, all queues together [64 MiB]
	MaxIndexBytes     int64           // on disk, of what says where the messages of a topic are; negative: there is no such index [1 GiB]
	IndexRunRecords   int             // see index.Options.MemtableRecords
	Address           netip.Addr      // goes into the ids of messages [127.0.0.1]
	Clock             func() time.Time

	Bans Bans // is shared with the other nodes [nothing is]

	Java java.Settings // what is done for Java proxies beside this node

	// ReplacedBrokers are the names of brokers that are gone for good, each with the one that has its part of the sessions and retained messages instead [none].
	ReplacedBrokers map[string]string

	Monotonic func() time.Time // by which this process finds out that it was stopped, and counts heartbeats [time.Now]
}

func (o Options) withDefaults() Options {
	if o.Troubles == nil {
		o.Troubles = cluster.NewTroubles(o.Logger)
	}
	if o.Prefix == "" {
		o.Prefix = registry.DefaultPrefix
	}
	o.Timers = o.Timers.WithDefaults()
	if o.MaxFirstTopics == 0 {
		o.MaxFirstTopics = 256
	}
	if o.TopicQueues == 0 {
		o.TopicQueues = 8
	}
	if o.QueueFailover == 0 {
		o.QueueFailover = 10 * time.Second
	}
	if o.RouteInterval == 0 {
		o.RouteInterval = 5 * time.Second
	}
	if o.MaxBatchBytes == 0 {
		o.MaxBatchBytes = 1 << 20
	}
	if o.MaxMessageBytes == 0 {
		o.MaxMessageBytes = 4<<20 - 64<<10
	}
	if o.MaxPendingBytes == 0 {
		o.MaxPendingBytes = 64 << 20
	}
	if o.MaxRecentBytes == 0 {
		o.MaxRecentBytes = 64 << 20
	}
	if o.MaxIndexBytes == 0 {
		o.MaxIndexBytes = 1 << 30
	}
	if !o.Address.IsValid() {
		o.Address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if o.Context == nil {
		o.Context = context.Background()
	}
	if o.Clock == nil {
		o.Clock = time.Now
	}
	if o.Monotonic == nil {
		o.Monotonic = time.Now
	}
	return o
}
