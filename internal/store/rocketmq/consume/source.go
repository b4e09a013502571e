package consume

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Source tails the RocketMQ topics that have subscribers and passes their messages to the sink,
// the callback for live delivery. It also serves the reads of sessions that are catching up.
type Source struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *logical.Logs
	stats    *Stats
	tail     tail
	// nil if there is no index, in which case sessions scan the queues.
	index    atomic.Pointer[index.Index]
	verified cluster.Table[verification]
	extents  cluster.Table[extent]
	decoders sync.Pool // pool of *codec.Decoder for one-off reads

	trailingSlashes atomic.Bool // whether a message whose topic ends in a slash has been seen
}

// Options configures a Source.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Stats    *Stats
	Logger   *slog.Logger // used for errors of the topic index
	Clock    func() time.Time
	Queued   store.QueuedTopics

	QueueFailover time.Duration // see rocketmq.Options
	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own.
	DefaultTopic string
	// RetryTopic holds messages that Java proxies have left for clients. It may be empty.
	RetryTopic string
	// MaxRecentBytes limits the size of the cache of recently delivered records, which serves
	// sessions that have almost caught up.
	MaxRecentBytes   int64
	MaxIndexBytes    int64            // maximum size of the topic index on disk
	IndexRunRecords  int              // see index.Options.MemtableRecords
	IndexMemoryBytes int64            // see index.Options.MemtableBytes
	Pressure         *memory.Pressure // shrinks the cache; may be nil

	// EachSubscription calls visit for the subscriptions of the stored sessions until visit returns
	// false.
	EachSubscription func(visit func(*store.Subscription) (more bool))

	// NotifiedUpTo returns the logical offset just after the last message in q whose publisher this
	// node has acknowledged.
	NotifiedUpTo func(q *cluster.Queue) int64
}

// Stats holds the monotonic counters of a Source.
type Stats struct {
	Read       atomic.Int64 // messages read for live delivery
	Duplicates atomic.Int64 // live messages that were dropped as duplicates
	Foreign    atomic.Int64 // live messages that Java proxies or applications wrote
	// Live messages that were undeliverable, including Java proxy redeliveries.
	Unreadable atomic.Int64
	Skipped    atomic.Int64 // offsets that sessions skipped thanks to the index
	Expired    atomic.Int64 // offsets whose messages were deleted before they could be read live
	Index      index.Stats
}

// New returns a Source that is not tailing any topic yet.
func New(o Options) *Source {
	source := &Source{opts: o, cluster: o.Cluster, registry: o.Registry, logs: o.Logs, stats: o.Stats}
	source.tail.init()
	return source
}

// now returns the current time in Unix milliseconds.
func (s *Source) now() int64 { return s.opts.Clock().UnixMilli() }

// HasTrailingSlashes reports whether this node has read a message whose topic ends in a slash.
func (s *Source) HasTrailingSlashes() bool { return s.trailingSlashes.Load() }

// Subscribed returns the topics that are being tailed, including those that do not exist yet.
func (s *Source) Subscribed() []string { return s.tail.subscribed() }

// PutDecoder returns a decoder from GetDecoder to the pool.
func (s *Source) PutDecoder(d *codec.Decoder) { s.decoders.Put(d) }

// StopTailing stops all goroutines that tail topics.
func (s *Source) StopTailing() { s.tail.close() }
