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
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Consumer tails the RocketMQ topics that have subscribers and passes their messages to the sink,
// the callback for live delivery. It also serves the reads of sessions that are catching up.
type Consumer struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *queuelog.Logs
	stats    *Stats
	tail     tail
	// nil if there is no index, in which case sessions scan the queues.
	index    atomic.Pointer[index.Index]
	verified cluster.Table[verification]
	decoders sync.Pool // pool of *codec.Decoder for one-off reads

	trailingSlashes atomic.Bool // whether a message whose topic ends in a slash has been seen
}

// Options configures a Consumer.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Stats    *Stats
	Logger   *slog.Logger // used for errors of the topic index
	Clock    func() time.Time

	QueueFailover time.Duration // see rocketmq.Options
	// DefaultTopic stores messages whose first-level topic has no RocketMQ topic of its own.
	DefaultTopic string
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

// Stats holds the monotonic counters of a Consumer.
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

// New returns a Consumer that is not tailing any topic yet.
func New(o Options) *Consumer {
	c := &Consumer{opts: o, cluster: o.Cluster, registry: o.Registry, logs: o.Logs, stats: o.Stats}
	c.tail.init()
	return c
}

// now returns the current time in Unix milliseconds.
func (c *Consumer) now() int64 { return c.opts.Clock().UnixMilli() }

// HasTrailingSlashes reports whether this node has read a message whose topic ends in a slash.
func (c *Consumer) HasTrailingSlashes() bool { return c.trailingSlashes.Load() }

// Subscribed returns the topics that are being tailed, including those that do not exist yet.
func (c *Consumer) Subscribed() []string { return c.tail.subscribed() }

// PutDecoder returns a decoder from GetDecoder to the pool.
func (c *Consumer) PutDecoder(d *codec.Decoder) { c.decoders.Put(d) }

// StopTailing stops all goroutines that tail topics.
func (c *Consumer) StopTailing() { c.tail.close() }
