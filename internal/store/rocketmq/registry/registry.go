package registry

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Registry knows which RocketMQ topic has the messages of a first level. It reads and writes the notes that nodes leave
// for each other. A publish to a known first level takes no lock, because tables are replaced as a whole.
type Registry struct {
	opts    Options
	topic   string // of the registry
	cluster *cluster.Cluster
	stats   *Stats
	notes   notes
	renewal renewal

	firsts   atomic.Pointer[map[string]*first]                  // known first levels with a topic of their own, or that get one
	listed   atomic.Pointer[[]string]                           // first levels that the name servers list for Java proxies; nil: none
	count    atomic.Int32                                       // of first levels without the static ones
	fallback atomic.Pointer[cluster.Topic]                      // DefaultTopic, once it was found or made
	refused  [refusedParts]atomic.Pointer[map[string]time.Time] // topics that may not be created, with the time until which RocketMQ is not asked again
	making   chan struct{}                                      // its capacity limits the topics that are made at once
	opened   bool                                               // Open has succeeded; for the goroutine that opens the store
	toldFull atomic.Bool                                        // the log says that there are MaxFirstTopics

	mu   sync.Mutex // held to replace firsts or a part of refused
	logs []layout   // that LayoutOf has returned. For the goroutine that opens the store, then for that of Renew
}

// Options configure a Registry.
type Options struct {
	Cluster *cluster.Cluster
	IDs     *message.IDs
	Stats   *Stats
	Clock   func() time.Time

	Prefix            Prefix            // of the system topics
	StaticFirstTopics []string          // first levels that are known from the start
	DefaultTopic      string            // topic of first levels without one of their own; "" refuses them
	MaxFirstTopics    int               // first levels that get a topic of their own
	QueueFailover     time.Duration     // longest that a publish waits for its topic
	ReplacedBrokers   map[string]string // names of brokers that are gone for good, each with the one that replaces it; see Locate

	Choose     func(topic string, qs []*cluster.Queue) *cluster.Queue // chooses the queue of an MQTT topic; see cluster.ChooseQueue
	Changed    func(first string)                                     // a first level is new, or its topic has new queues
	Subscribed func() []string                                        // first levels that this node's clients subscribe to by name
	Lost       func(q *cluster.Queue)                                 // a queue of the registry has lost its notes
	BusyQueue  func(b *cluster.Broker) *cluster.Queue                 // a queue on the broker that is written to all the time; nil: none
}

// Stats are the counters of a Registry; they only grow.
type Stats struct {
	TopicsRefused atomic.Int64 // times that RocketMQ did not let a topic be created
	NotRegistered atomic.Int64 // messages in the registry that are no notes
}

// New returns a Registry that knows only the static first levels.
func New(o Options) *Registry {
	t := &Registry{opts: o, topic: o.Prefix.Registry(), cluster: o.Cluster, stats: o.Stats, making: make(chan struct{}, makeAtOnce)}
	firsts := map[string]*first{}
	for _, f := range o.StaticFirstTopics {
		firsts[f] = &first{static: true}
	}
	t.firsts.Store(&firsts)
	t.notes.init()
	t.renewal.init()
	return t
}

// Topic returns the name of the topic that holds the registry.
func (r *Registry) Topic() string { return r.topic }

// now returns the time of this process's clock, Unix milliseconds.
func (r *Registry) now() int64 { return r.opts.Clock().UnixMilli() }

// ClientTopics returns the topics that have clients' messages.
func (r *Registry) ClientTopics() []string {
	return append(slices.Collect(maps.Keys(*r.firsts.Load())), r.opts.DefaultTopic)
}

// SetListed sets the first levels that the name servers list for Java proxies.
func (r *Registry) SetListed(firsts []string) { r.listed.Store(&firsts) }

// OnNote has read called for each note with this tag, whichever node wrote it. read returns false if it cannot read the
// note. OnNote is called before Open.
func (r *Registry) OnNote(tag string, read func(Note) bool) { r.notes.on[tag] = read }
