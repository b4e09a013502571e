package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Cluster tracks the brokers, topics and queues of a RocketMQ cluster that this process has seen.
// It never forgets one that has existed, so its size is proportional to the size of the RocketMQ
// cluster.
type Cluster struct {
	opts    Options
	Client  *remoting.Client
	Log     *throttle.Logger
	stats   *Stats
	Context context.Context // canceled when the store closes
	Tasks   Tasks           // all goroutines of the store

	// The last route refresh failed, and this has been logged.
	refreshFailed atomic.Bool
	// Access control denies listing the brokers, and this has been logged.
	listDenied     atomic.Bool
	warnedClusters atomic.Bool  // noteClusters has logged its warning
	queueCount     atomic.Int32 // number of queues created so far
	// Broker and cluster names; nil until known; copy-on-write.
	reservedNames atomic.Pointer[map[string]struct{}]
	durability    atomic.Pointer[durability] // the failures that acknowledged messages survive
	// Last known durability settings by broker name; used only by CheckDurability.
	brokerDurability map[string]brokerDurability
	// Set of missingTopic keys that RestoreIfMissing is working on.
	restoring  sync.Map
	refreshNow chan struct{} // see refreshSoon
	gone       goneChecks
	lookups    lookups

	mu       sync.RWMutex // in the lock order, mu comes after Topic.mu
	brokers  map[string]*Broker
	queues   map[store.Queue]*Queue
	existing map[string]*Topic // topics that have queues
	absent   map[string]*Topic // topics without queues that callers hold or are waiting for
	// For each topic that this process created, the brokers that still lack it.
	lacking map[string]map[string]bool
}

// Options configures a Cluster. All fields are required.
type Options struct {
	Client   *remoting.Client
	Log      *throttle.Logger
	Context  context.Context // canceled when the store closes
	Stats    *Stats
	Problems *health.Tracker
	Clock    func() time.Time

	// Name is the RocketMQ cluster to use. If it is empty, all registered brokers are used.
	Name string
	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own.
	DefaultTopic string
	// RegistryTopic is a topic that every broker has.
	RegistryTopic string
	// OptionalTopic is a topic that clients do not depend on. Its user reports its failures, so the
	// Cluster neither logs nor counts them. The judges do not hear of its requests at all, because
	// a success could hide the failures of other topics.
	OptionalTopic string
	// Group is the consumer group of all pulls. If it is empty, PullGroup is used.
	Group string
	// ProbeTopic is the topic that health checks query to see whether a broker responds.
	ProbeTopic    string
	QueueFailover time.Duration // see rocketmq.Options
	NeverFailOver bool          // see rocketmq.Options
	// RouteInterval is the interval between route refreshes for topics in use.
	RouteInterval   time.Duration
	RequireSendOK   bool              // see rocketmq.Options
	ReplacedBrokers map[string]string // see rocketmq.Options

	// QueuesOf returns the number of queues per broker for a topic that this node creates.
	QueuesOf func(topic string) int32
	// ClientTopics returns the RocketMQ topics that this node's clients have published to.
	ClientTopics func() []string
	// MessageTopics returns all RocketMQ topics that may hold messages for clients.
	MessageTopics func() []string
	// RegisteredTopics is like MessageTopics, but omits the names that clients have only asked for.
	RegisteredTopics func() []string
	// WriteProbe writes a record without meaning to a queue of the registry, through Write.
	WriteProbe func(context.Context, *Queue) error
	// FailOver calls Cluster.FailOver, and moves the messages that are waiting for the broker.
	FailOver func(*Broker)
	// RouteChanged is called, with no lock held, when a topic gains queues or exists again.
	RouteChanged func(topic string)
	// NamesReserved receives the broker and cluster names, which client topics must not use.
	NamesReserved func(names map[string]struct{})
	// BeforeWait is called before a publish blocks. It may be nil.
	BeforeWait func()
	// Refreshed is called after each refresh of all routes, and each poll of nonexistent topics.
	Refreshed func()
}

// Stats holds the monotonic counters of a Cluster.
type Stats struct {
	RouteErrors   atomic.Int64 // failed requests to name servers
	BrokersFailed atomic.Int64 // times that a broker was marked as failed
	TopicsCreated atomic.Int64 // topics created, counted once per broker
	// nonexistent topics that were no longer polled because there were too many
	Forgotten atomic.Int64
}

// New returns an empty Cluster.
func New(o Options) *Cluster {
	c := &Cluster{
		opts: o, Client: o.Client, Log: o.Log, stats: o.Stats, Context: o.Context,
		refreshNow: make(chan struct{}, 1),
		brokers:    map[string]*Broker{}, queues: map[store.Queue]*Queue{}, existing: map[string]*Topic{},
		absent: map[string]*Topic{}, lacking: map[string]map[string]bool{},
	}
	for name := range o.ReplacedBrokers {
		c.BrokerNamed(name)
	}
	return c
}

func (c *Cluster) isOptional(topic string) bool { return topic == c.opts.OptionalTopic }

// BeforeWait calls Options.BeforeWait. It must be called before a publish blocks, because the
// publishing goroutine may be running an event loop.
func (c *Cluster) BeforeWait() {
	if c.opts.BeforeWait != nil {
		c.opts.BeforeWait()
	}
}

// DiscoverBrokers fetches the broker list from the name servers, with a timeout.
func (c *Cluster) DiscoverBrokers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	return c.FetchBrokers(ctx)
}

// KeepUpdated starts the goroutines that refresh all routes and masters until the store closes.
func (c *Cluster) KeepUpdated() {
	c.Tasks.Go(c.refreshRoutes)
	c.Tasks.Go(c.followMasters)
}

// QueryTimeout is the timeout of a RocketMQ request that a client is waiting for. It
// outlasts a short stall of a broker, but ends before a client would typically give up by itself.
const QueryTimeout = 5 * time.Second

// QueryContext returns the context for a RocketMQ request that a client is waiting for.
func (c *Cluster) QueryContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.Context, QueryTimeout)
}
