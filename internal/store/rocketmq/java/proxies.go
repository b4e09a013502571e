package java

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Proxies tracks the Java proxies that share the RocketMQ cluster, and does the work that they need
// from this node. While LMQs are being written, messages are sent individually instead of in
// batches (see produce/unbatched.go).
type Proxies struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *logical.Logs
	source   *consume.Source
	client   *remoting.Client
	log      *throttle.Logger
	stats    *Stats
	ctx      context.Context // canceled when the store closes

	// Registered wildcard filters, keyed by first-level topic; copy-on-write. It is nil while LMQs
	// are not being written.
	wildcards atomic.Pointer[map[string][]codec.Wildcard]
	written   nameSet // LMQs that this node has written to
	// Client offsets that this node has moved, by consumer group and LMQ.
	moved    nameSet
	moves    moveQueue
	brokers  cluster.Table[brokerState]
	watching watchState
	listed   kvTopics
}

// Settings holds the operator's configuration for coexistence with Java proxies. A zero field
// selects the default given in brackets.
type Settings struct {
	Dispatch Dispatch // when messages are written to LMQs [Auto]
	// Limit on the distinct LMQs with client-controlled names that this node writes to within a few
	// days [20,000].
	MaxLMQs    int
	RetryTopic string // topic in which Java proxies store unacknowledged messages [not read]

	// ConsumeListed makes the node tail the first-level topics that the name servers list under
	// ALL_FIRST_TOPICS. Clients may use them in any case.
	ConsumeListed bool
}

// Options configures Proxies. All fields except Settings are required.
type Options struct {
	Settings
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Source   *consume.Source
	Stats    *Stats

	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own. It may
	// be empty.
	DefaultTopic string
	// Interval between reads of the list of first-level topics.
	RouteInterval time.Duration
	Watch         func(filter string) ([]store.Position, error) // starts tailing a topic
	Unwatch       func(filter string)
}

// Stats holds the monotonic counters of Proxies.
type Stats struct {
	// Sessions or individual LMQs whose offsets could not be moved after a disconnect.
	LMQNotMoved atomic.Int64
}

// New returns a Proxies that has not looked for Java proxies yet.
func New(o Options) *Proxies {
	if o.Dispatch == "" {
		o.Dispatch = Auto
	}
	if o.MaxLMQs == 0 {
		o.MaxLMQs = 20_000
	}
	c := o.Cluster
	p := &Proxies{
		opts: o, cluster: c, registry: o.Registry, logs: o.Logs, source: o.Source, client: c.Client, log: c.Log,
		stats: o.Stats, ctx: c.Context,
	}
	p.written.limit, p.moved.limit = o.MaxLMQs, o.MaxLMQs
	p.listed = kvTopics{p: p, watched: map[string]bool{}}
	return p
}

// Open reads the listed topics and checks for Java proxies once, before the first publish. It
// returns an error if it needs their list or their wildcard filters, and could not read them.
func (p *Proxies) Open(ctx context.Context) error {
	if !hasKV(p.client) {
		if p.opts.Dispatch == Always {
			return fmt.Errorf("%w: lmqDispatch=always works neither through RocketMQ's proxy nor in a namespace", store.ErrTopic)
		}
		p.opts.Dispatch = Never
		return nil
	}
	// Without the list, the wills and delayed messages for its topics would be dropped.
	if err := p.listed.read(ctx); err != nil && !cluster.IsDenied(err) {
		return fmt.Errorf("read %s from the name servers: %w", kvFirstTopics, err)
	}
	if p.opts.Dispatch == Never {
		return nil
	}
	err := p.updateLMQs(ctx)
	if p.opts.Dispatch == Always {
		return err
	}
	return nil // The next periodic check retries.
}

// Start starts the background work, which runs until the store closes. It waits until the
// first-level topics listed by the name servers are being tailed, or until ctx is done.
func (p *Proxies) Start(ctx context.Context) {
	if p.opts.RetryTopic != "" {
		query, cancel := p.cluster.QueryContext()
		// Sessions may have positions in the retry topic. If it does not exist yet, the cluster
		// keeps polling for it.
		_, _ = p.cluster.FetchTopic(query, p.opts.RetryTopic)
		cancel()
	}
	if p.opts.Dispatch != Never {
		p.cluster.Tasks.Go(p.watch)
	}
	if hasKV(p.client) {
		p.listed.watchListed(ctx)
	}
}
