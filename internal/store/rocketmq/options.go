package rocketmq

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/userlist"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// Options configures a Store. Client, Dir and Logger are required. For the other fields, the zero
// value selects the default given in brackets.
type Options struct {
	Client *remoting.Client // the caller closes it after closing the store
	// Dir holds this node's topic index and its views, the local state built from the shared logs.
	// It must not be shared between processes.
	Dir    string
	Logger *slog.Logger

	// Problems receives the store's problems, from the start of Open until the store closes. Client
	// should report to the same tracker; see cluster.ObserveError. If it is nil, the store creates
	// its own.
	Problems *health.Tracker

	Prefix registry.Prefix   // prefix of the system topics [MQTT_SYS_]
	Timers sessionlog.Timers // timing of failure detection and session handoff
	// Called before Append blocks; see server.Server.BeforeWait [none].
	BeforeWait      func()
	FinalizeUpgrade bool           // see sessionlog.Options.Finalize
	Retained        *retain.Limits // limits on retained messages [retained messages are disabled]

	Context context.Context // Context limits how long Open waits for RocketMQ [no limit].
	// Step, if not nil, is called when Open begins a step that may take long.
	Step func(name string)
	// StaticFirstTopics lists the first-level topics that are created and tailed at startup.
	// Clients may use them even if an application has created them.
	StaticFirstTopics []string
	// PercentFirstTopics treats first-level topics with a percent sign like any other.
	PercentFirstTopics bool
	// TagRules set the tags and keys of messages [MQTT_COMMON and no keys].
	TagRules []store.TagRule
	// Apsara adds the properties of ApsaraMQ for MQTT to each message.
	Apsara bool
	// Queued holds the topics whose messages wait for their readers at any QoS [none].
	Queued store.QueuedTopics
	// Group is the consumer group of all pulls [cluster.PullGroup].
	Group string
	// Cluster is the name of the RocketMQ cluster to use [all registered brokers].
	Cluster string
	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own. If it
	// is empty, such messages are rejected.
	DefaultTopic string
	// MaxFirstTopics limits the RocketMQ topics that nodes create for clients [256].
	MaxFirstTopics int
	// TopicQueues is the number of queues per broker for a newly created topic [8].
	TopicQueues int32
	// QueueFailover is how long sends to an unresponsive broker are retried. After that, the
	// messages move to another broker, where they are retried for the same length of time [10 s].
	QueueFailover time.Duration
	// NeverFailOver makes the messages fail after QueueFailover instead, which keeps their order.
	NeverFailOver bool
	// RequireSendOK makes a publish fail if the broker responds with a status such as
	// FLUSH_DISK_TIMEOUT instead of SEND_OK, even though the message has been stored.
	RequireSendOK bool
	// RouteInterval is the interval between route refreshes for topics in use [5 s].
	RouteInterval time.Duration
	// MaxBatchBytes is the maximum size of a send request [1 MiB; brokers accept 4 MiB].
	MaxBatchBytes int
	// MaxMessageBytes is the maximum payload size [4 MiB minus 64 KiB, to fit the brokers' limit].
	MaxMessageBytes int
	// MaxPendingBytes limits the total size of encoded messages that RocketMQ has not acknowledged.
	// Beyond it, publishers block [64 MiB].
	MaxPendingBytes int64
	// MaxRecentBytes limits the size of the cache of recently delivered records, which serves
	// sessions that have almost caught up [64 MiB].
	MaxRecentBytes int64
	// Memory holds the sizes of the other buffers and caches [the largest ones].
	Memory   memory.Budget
	Pressure *memory.Pressure // shrinks the caches [never]
	// MaxIndexBytes limits the size of the topic index on disk. A negative value disables the index
	// [1 GiB].
	MaxIndexBytes   int64
	IndexRunRecords int // IndexRunRecords is passed to index.Options.MemtableRecords.
	// Address is the IP address that is embedded in message IDs [127.0.0.1].
	Address netip.Addr
	// Steady is this node's clock, which the store compares with the others and sets [a new one].
	Steady *store.SteadyClock
	// Clock is the time by which data expires. Only tests set it [Steady.Now].
	Clock func() time.Time

	Bans  notes.List    // the ban list to share with the other nodes [none]
	Users userlist.List // may be nil

	Java java.Settings // coexistence with Java proxies

	// ReplacedBrokers maps each permanently lost broker to the broker that now stores its share of
	// the sessions and retained messages [none].
	ReplacedBrokers map[string]string

	// Monotonic is the clock for detecting pauses of this process and for timing heartbeats
	// [time.Now].
	Monotonic func() time.Time
}

func (o Options) withDefaults() Options {
	o.Prefix = cmp.Or(o.Prefix, registry.DefaultPrefix)
	o.Timers = o.Timers.WithDefaults()
	o.MaxFirstTopics = cmp.Or(o.MaxFirstTopics, 256)
	o.TopicQueues = cmp.Or(o.TopicQueues, 8)
	o.QueueFailover = cmp.Or(o.QueueFailover, 10*time.Second)
	o.RouteInterval = cmp.Or(o.RouteInterval, 5*time.Second)

	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, 1<<20)
	o.MaxMessageBytes = cmp.Or(o.MaxMessageBytes, 4<<20-64<<10)
	o.MaxPendingBytes = cmp.Or(o.MaxPendingBytes, 64<<20)
	o.MaxRecentBytes = cmp.Or(o.MaxRecentBytes, 64<<20)
	o.MaxIndexBytes = cmp.Or(o.MaxIndexBytes, 1<<30)

	if o.Problems == nil {
		o.Problems = health.NewTracker(o.Logger)
	}
	if !o.Address.IsValid() {
		o.Address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if o.Context == nil {
		o.Context = context.Background()
	}
	if o.Step == nil {
		o.Step = func(string) {}
	}
	if o.Steady == nil {
		o.Steady = store.NewSteadyClock(nil)
	}
	if o.Clock == nil {
		o.Clock = o.Steady.Now
	}
	if o.Monotonic == nil {
		o.Monotonic = time.Now
	}
	return o
}
