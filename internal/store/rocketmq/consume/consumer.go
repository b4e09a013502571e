package consume

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Consumer follows the topics that somebody watches, and hands their messages to the sink. Sessions that catch up read
// older messages through it.
type Consumer struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *queuelog.Logs
	stats    *Stats
	tail     tail
	index    atomic.Pointer[index.Index] // nil: sessions scan
	verified cluster.Table[verification]
	decoders sync.Pool // of *codec.Decoder, for single reads

	trailingSlashes atomic.Bool // a message was read whose topic ends in a slash
}

// Options configure a Consumer.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Stats    *Stats
	Logger   *slog.Logger // for the index
	Clock    func() time.Time

	DefaultTopic    string // has the messages of first levels without a topic of their own
	MaxRecentBytes  int64  // of recent records, which are kept for sessions that are nearly live, all queues together
	MaxIndexBytes   int64  // of the index on disk
	IndexRunRecords int    // see index.Options.MemtableRecords

	// EachSubscription visits the subscriptions of the stored sessions until visit wants no more.
	EachSubscription func(visit func(*store.Subscription) (more bool))

	NotifiedUpTo func(q *cluster.Queue) int64 // the logical offset behind the last message of this node whose publisher was told
}

// Stats are the counters of a Consumer; they only grow.
type Stats struct {
	Read       atomic.Int64 // messages read live
	Duplicates atomic.Int64 // of those, second copies that were left out
	Foreign    atomic.Int64 // of those, written by Java proxies or applications
	Unreadable atomic.Int64 // of those, messages that no client can get, and a Java proxy's retries
	Skipped    atomic.Int64 // offsets that sessions did not have to read, by the index
	Expired    atomic.Int64 // offsets whose messages were gone before they were read live
	Index      index.Stats
}

// New returns a Consumer that follows nothing yet.
func New(o Options) *Consumer {
	c := &Consumer{opts: o, cluster: o.Cluster, registry: o.Registry, logs: o.Logs, stats: o.Stats}
	c.tail.init()
	return c
}

// now returns the time of this process's clock, Unix milliseconds.
func (c *Consumer) now() int64 { return c.opts.Clock().UnixMilli() }

// HasTrailingSlashes reports whether a message was read whose topic ends in a slash.
func (c *Consumer) HasTrailingSlashes() bool { return c.trailingSlashes.Load() }

// Subscribed lists the first levels that clients subscribe to by name.
func (c *Consumer) Subscribed() []string { return c.tail.subscribed() }

// PutDecoder takes back what GetDecoder has returned.
func (c *Consumer) PutDecoder(d *codec.Decoder) { c.decoders.Put(d) }

// StopFollowing ends all goroutines that follow topics.
func (c *Consumer) StopFollowing() { c.tail.close() }

// CountFollowers returns how many queues are followed.
func (c *Consumer) CountFollowers() int { return len(c.tail.followers()) }
