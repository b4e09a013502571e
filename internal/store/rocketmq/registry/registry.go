package registry

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// Registry maps first-level topics to RocketMQ topics, and reads and writes the notes that nodes
// share. Its tables are copy-on-write, so a publish to a known first-level topic takes no lock.
type Registry struct {
	// Notes is the registry topic. Other packages add their handlers to it before Open.
	Notes *notes.Topic

	opts    Options
	topic   string // name of the registry topic
	cluster *cluster.Cluster
	stats   *Stats
	state   noteState
	found   foundTopics
	renewal renewal

	// Known first-level topics that have, or will get, their own RocketMQ topic.
	firstTopics atomic.Pointer[map[string]*firstLevel]
	// The first-level topics that the configuration lists, those that the name servers list for
	// Java proxies, and those of the latter that this node consumes. None is nil.
	static, listed, consumed atomic.Pointer[[]string]
	listsMu                  sync.Mutex // held by applyLists; taken before mu
	// Number of first-level topics that nodes have created, excluding those that were listed then.
	count atomic.Int32
	// The default topic, once it has been found or created.
	fallback atomic.Pointer[cluster.Topic]
	refused  nameSet // topics whose creation was refused
	checked  nameSet // topics that Check has recently found not to be foreign

	diversions diversions
	allSupport atomic.Pointer[func(store.Feature) bool] // see SetAllSupport

	// When each foreign topic was last looked up. It is bounded, because these topics exist.
	foreign sync.Map
	// Whether reportSubscribed is looking up a topic.
	isChecking atomic.Bool
	// Semaphore that limits concurrent topic creations.
	createSlots chan struct{}
	// Whether Open has succeeded; used only by the goroutine that opens the store.
	opened bool
	// Whether reaching MaxFirstTopics has been logged.
	warnedFull atomic.Bool

	mu sync.Mutex // held while replacing firstTopics
	// Layouts returned by LayoutOf; constant once the store is open.
	layouts []layout
}

// Options configures a Registry.
type Options struct {
	Cluster *cluster.Cluster
	IDs     *message.IDs
	Stats   *Stats
	Clock   func() time.Time

	Problems *health.Tracker

	Prefix            Prefix   // prefix of the system topics
	StaticFirstTopics []string // first-level topics that are known at startup
	// PercentFirstTopics treats first-level topics with a percent sign like any other. Otherwise
	// they are neither created nor trusted for their mark unless they are listed.
	PercentFirstTopics bool
	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own. If it
	// is empty, such messages are rejected.
	DefaultTopic string
	// MaxFirstTopics limits the number of first-level topics that nodes create for clients.
	MaxFirstTopics int
	// QueueFailover is the maximum time that a publish waits for its RocketMQ topic to be found or
	// created.
	QueueFailover time.Duration
	// ReplacedBrokers maps each permanently lost broker to its replacement; see Locate.
	ReplacedBrokers map[string]string

	// Choose selects the queue for an MQTT topic; see cluster.ChooseQueue.
	Choose func(topic string, qs []*cluster.Queue) *cluster.Queue
	// Changed is called when a first-level topic has come to belong to MQTT, or its
	// RocketMQ topic gains queues.
	Changed func(first string)
	// Subscribed returns the topics that this node consumes or is waiting for.
	Subscribed func() []string
	// BusyQueue returns a queue on the broker that is written to constantly, or nil.
	BusyQueue func(b *cluster.Broker) *cluster.Queue
}

// Stats holds the monotonic counters of a Registry.
type Stats struct {
	TopicsRefused atomic.Int64 // times that RocketMQ refused to create a topic
	NotRegistered atomic.Int64 // messages in the registry that are not valid notes
}

// New returns a Registry that knows only the static first-level topics.
func New(o Options) *Registry {
	t := &Registry{
		opts: o, topic: o.Prefix.Registry(), cluster: o.Cluster, stats: o.Stats, createSlots: make(chan struct{}, maxConcurrentCreates),
	}
	topics := map[string]*firstLevel{}
	for _, f := range o.StaticFirstTopics {
		topics[f] = new(firstLevel)
		topics[f].listed.Store(true)
	}
	t.static.Store(&o.StaticFirstTopics)
	t.listed.Store(new([]string))
	t.consumed.Store(new([]string))
	t.refused.ttl, t.checked.ttl = refusalTTL, checkedTTL
	t.diversions.lookups = rate.NewLimiter(rate.Every(absentTTL/maxLookups), maxLookups)
	t.firstTopics.Store(&topics)
	t.found.entries = map[string]entry{}
	t.state.init()
	t.renewal.init()

	t.Notes = notes.New(notes.Options{
		Cluster: o.Cluster, IDs: o.IDs, Name: t.topic, Skipped: &o.Stats.NotRegistered, AfterRead: t.afterRead,
		TrustWrites:   true,        // Rereading is cheap, because there are few notes.
		DeniedBackoff: notes.Never, // After a refusal, the operator decides where topics are.
	})
	t.Notes.OnNote(firstLevelTag, func(n notes.Note) bool { return t.handleFirstLevel(n, true) })
	t.Notes.OnNote(listedTag, func(n notes.Note) bool { return t.handleFirstLevel(n, false) })
	t.Notes.OnNote(layoutTag, t.handleLayout)
	t.Notes.OnLost(t.beginReread)
	return t
}

// SetAllSupport sets the function that reports whether every live node supports a feature. It must
// not block. Until the call, the answer is no.
func (r *Registry) SetAllSupport(allSupport func(store.Feature) bool) {
	r.allSupport.Store(&allSupport)
}

// allReadUnusualTopics reports whether every live node reads the topics for which isPlain is false.
// Nodes of version 0.8 look for their messages only in the default topic.
func (r *Registry) allReadUnusualTopics() bool {
	allSupport := r.allSupport.Load()
	return allSupport != nil && (*allSupport)(store.FeatureUnusualTopics)
}

// Topic returns the name of the topic that holds the registry.
func (r *Registry) Topic() string { return r.topic }

// now returns the current time in Unix milliseconds.
func (r *Registry) now() int64 { return r.opts.Clock().UnixMilli() }

// PublishedTopics returns the RocketMQ topics that this node's clients have published to.
func (r *Registry) PublishedTopics() (topics []string) {
	for f, first := range *r.firstTopics.Load() {
		if first.own.Load() != nil {
			topics = append(topics, f)
		}
	}
	if t := r.fallback.Load(); t != nil {
		topics = append(topics, t.Name)
	}
	return topics
}

// SetConsumed sets those of the topics from SetListed that this node consumes.
func (r *Registry) SetConsumed(topics []string) { r.consumed.Store(&topics) }
