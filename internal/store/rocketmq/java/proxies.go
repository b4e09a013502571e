package java

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Proxies is what this node does for Java proxies, and knows of them. While light queues are written, messages are sent one by one instead
// of in batches (produce/unbatched.go).
type Proxies struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *queuelog.Logs
	consumer *consume.Consumer
	client   *remoting.Client
	log      *throttle.Logger
	stats    *Stats
	ctx      context.Context // ends with the store

	wildcards atomic.Pointer[map[string][]codec.Wildcard] // registered filters by first level; nil: light queues are not written. Replaced as a whole
	written   nameSet                                     // light queues that this node has written to
	moved     nameSet                                     // offsets of clients that this node has moved, by group and light queue
	leaving   leaving
	brokers   cluster.Table[brokerState]
	watching  watchState
}

// Settings are what an operator says of Java proxies. The zero value of a field stands for the default in brackets.
type Settings struct {
	Dispatch       Dispatch // whether messages go to light queues [Auto]
	MaxLightQueues int      // light queues whose names clients choose, that this node writes to within some days [20,000]
	RetryTopic     string   // where Java proxies put what their clients have not acknowledged [nothing is looked for]

	// Listed has the first topics be followed that the name servers list (ALL_FIRST_TOPICS), and of which it says that clients may use them; Options.MaxFirstTopics at
	// most [the list is not read].
	Listed func(first string) bool
}

// Options configure Proxies. All fields are demanded, except Settings.
type Options struct {
	Settings
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Consumer *consume.Consumer
	Stats    *Stats

	DefaultTopic   string // has the messages of first levels without a topic of their own; "": there is none
	MaxFirstTopics int
	RouteInterval  time.Duration                                 // between looks at the list of first topics
	Watch          func(filter string) ([]store.Position, error) // follows a topic
	Unwatch        func(filter string)
}

// Stats are the counters of Proxies; they only grow.
type Stats struct {
	LMQNotMoved atomic.Int64 // sessions, or light queues of theirs, whose offsets were not moved when they ended their connection
}

// New returns Proxies that know nothing yet.
func New(o Options) *Proxies {
	if o.Dispatch == "" {
		o.Dispatch = Auto
	}
	if o.MaxLightQueues == 0 {
		o.MaxLightQueues = 20_000
	}
	c := o.Cluster
	p := &Proxies{opts: o, cluster: c, registry: o.Registry, logs: o.Logs, consumer: o.Consumer, client: c.Client, log: c.Log, stats: o.Stats, ctx: c.Context}
	p.written.most, p.moved.most = o.MaxLightQueues, o.MaxLightQueues
	return p
}

// Open looks for Java proxies once, before the first publish. An error: light queues are to be written, and their names are not known yet.
func (p *Proxies) Open(ctx context.Context) error {
	if p.opts.Dispatch == Never {
		return nil
	}
	err := p.updateLightQueues(ctx)
	if p.opts.Dispatch == Always {
		return err
	}
	return nil // the next look does it
}

// Start begins what goes on until the store closes. It waits until the first topics that the name servers list are followed, at most until ctx ends.
func (p *Proxies) Start(ctx context.Context) {
	if p.opts.RetryTopic != "" {
		ask, cancel := p.cluster.AskContext()
		_, _ = p.cluster.FetchTopic(ask, p.opts.RetryTopic) // it is looked for until it is there: sessions may have places in it
		cancel()
	}
	if p.opts.Dispatch != Never {
		p.cluster.Tasks.Go(p.watch)
	}
	if p.opts.Listed != nil {
		p.followListed(ctx)
	}
}
