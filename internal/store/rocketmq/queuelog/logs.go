package queuelog

import (
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Logs reads the queues of RocketMQ, and knows what their offsets mean.
type Logs struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	stats    *Stats
	queues   cluster.Table[Log]
	bends    truncations // which queues were truncated
	ranges   ranges      // answers that several readers share
}

// Options configure Logs.
type Options struct {
	Cluster       *cluster.Cluster
	Registry      *registry.Registry
	Stats         *Stats
	QueueFailover time.Duration // for which a message is sent again and again

	LoadNote  func(q store.Queue) ([]byte, error) // returns what SaveNote has saved for a queue, also in an earlier life of the process; nil: nothing
	SaveNote  func(q store.Queue, note []byte)    // the note need not be durable
	Truncated func(q *cluster.Queue, at int64)    // a queue has new messages from RocketMQ's offset at on
}

// Stats are the counters of Logs; they only grow.
type Stats struct {
	WentBack atomic.Int64 // times that a queue was truncated
	Shared   atomic.Int64 // pulls that one session made and another one needed
}

// New returns Logs that know no queue yet.
func New(o Options) *Logs {
	l := &Logs{opts: o, cluster: o.Cluster, registry: o.Registry, stats: o.Stats}
	o.Registry.OnNote(truncationTag, l.bends.read)
	return l
}
