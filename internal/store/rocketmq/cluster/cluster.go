package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Cluster is the brokers of a RocketMQ, with their topics and queues, as far as this process has seen them. It keeps
// all that exists, or did once, so its size is that of the RocketMQ cluster.
type Cluster struct {
	opts    Options
	Client  *remoting.Client
	Log     *throttle.Logger
	stats   *Stats
	Context context.Context // ends when the store closes
	Tasks   Tasks           // the goroutines of the store

	lost        atomic.Bool                         // the last round of refreshRoutes failed, and the log says so
	blind       atomic.Bool                         // access control forbids to list the brokers, and the log says so
	oddClusters atomic.Bool                         // the log has what noteClusters found
	made        atomic.Int32                        // queues that were made
	names       atomic.Pointer[map[string]struct{}] // of brokers and clusters; nil: not yet known. Replaced as a whole
	durability  atomic.Pointer[durability]          // what acknowledged messages survive
	retention   map[string]time.Duration            // by broker; only CheckDurability uses it
	keeping     map[string]keeping                  // how each broker keeps messages, by name, as it answered last; for the goroutine of CheckDurability
	restoring   sync.Map                            // keys are missing: topics that RestoreIfMissing works on

	mu       sync.RWMutex // after Topic.mu
	brokers  map[string]*Broker
	queues   map[store.Queue]*Queue
	existing map[string]*Topic          // topics that have queues
	absent   map[string]*Topic          // topics without queues, while somebody waits for them or uses them
	lacking  map[string]map[string]bool // by topic: brokers that are to get a topic which this process created
}

// Options configure a Cluster. All fields are demanded.
type Options struct {
	Client   *remoting.Client
	Log      *throttle.Logger
	Context  context.Context // ends when the store closes
	Stats    *Stats
	Troubles *Troubles
	Clock    func() time.Time

	Name          string        // of the RocketMQ cluster whose brokers are used; "": all that the name servers know
	DefaultTopic  string        // has the messages of first levels without a topic of their own
	ProbeTopic    string        // brokers are asked about it, to see whether they answer
	QueueFailover time.Duration // as Options of the store has it
	RouteInterval time.Duration // between looks at the routes of topics in use
	SessionExpiry time.Duration // the longest that a session outlives its connection; negative: for ever
	RequireSendOK bool          // see rocketmq.Options

	QueuesOf      func(topic string) int32        // how many queues a topic that we create gets on each broker
	ClientTopics  func() []string                 // topics that have clients' messages
	RouteChanged  func(topic string)              // a topic has new queues, or exists again. The caller holds no lock
	NamesReserved func(names map[string]struct{}) // brokers and clusters have these names, so clients' topics cannot
	BeforeWait    func()                          // may be nil
	Refreshed     func()                          // all routes were looked at
}

// Stats are the counters of a Cluster; they only grow.
type Stats struct {
	RouteErrors   atomic.Int64 // questions to name servers that were not answered
	BrokersFailed atomic.Int64 // times that a broker was given up
	TopicsCreated atomic.Int64 // on one broker each
	Forgotten     atomic.Int64 // topics that were given up, because too many do not exist
}

// New returns a Cluster that knows nothing yet.
func New(o Options) *Cluster {
	return &Cluster{
		opts: o, Client: o.Client, Log: o.Log, stats: o.Stats, Context: o.Context,
		retention: map[string]time.Duration{},
		brokers:   map[string]*Broker{}, queues: map[store.Queue]*Queue{}, existing: map[string]*Topic{}, absent: map[string]*Topic{}, lacking: map[string]map[string]bool{},
	}
}

// BeforeWait is called before a publish blocks, because its goroutine may be an event loop.
func (c *Cluster) BeforeWait() {
	if c.opts.BeforeWait != nil {
		c.opts.BeforeWait()
	}
}

// Learn asks the name servers for the brokers.
func (c *Cluster) Learn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, LookTimeout)
	defer cancel()
	return c.FetchBrokers(ctx)
}

// KeepUpdated looks at all routes regularly, and asks failed brokers, until the store closes.
func (c *Cluster) KeepUpdated() {
	c.Tasks.Go(c.refreshRoutes)
	c.Tasks.Go(c.watchBrokers)
}

// AskTimeout limits a question to RocketMQ that a client waits for.
const AskTimeout = 5 * time.Second

// AskContext returns the context of a question to RocketMQ that a client waits for.
func (c *Cluster) AskContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.Context, AskTimeout)
}
