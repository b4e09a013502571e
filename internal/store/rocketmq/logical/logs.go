package logical

import (
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Logs reads RocketMQ queues and maintains the offset mapping of each.
type Logs struct {
	opts        Options
	cluster     *cluster.Cluster
	registry    *registry.Registry
	stats       *Stats
	queues      cluster.Table[Log]
	truncations truncations  // truncations recorded in the registry
	pulls       pullCache    // pull responses shared between readers
	ahead       atomic.Int64 // bytes that are reserved for read-ahead; see readahead.go
}

// Options configures Logs.
type Options struct {
	Cluster       *cluster.Cluster
	Registry      *registry.Registry
	Stats         *Stats
	QueueFailover time.Duration    // how long a failed message keeps being resent
	CacheBytes    int64            // size of the cache of pull responses [32 MiB]
	Pressure      *memory.Pressure // shrinks that cache; may be nil

	// LoadBookmark returns the last bookmark that SaveBookmark saved for a queue, possibly in a
	// previous run, or nil if there is none.
	LoadBookmark func(q store.Queue) ([]byte, error)
	// SaveBookmark saves a bookmark for a queue. The bookmark does not have to be durable.
	SaveBookmark func(q store.Queue, bookmark []byte)
	// Truncated is called when a queue was truncated at a broker offset.
	Truncated func(q *cluster.Queue, at int64)
}

// Stats holds the monotonic counters of Logs.
type Stats struct {
	Truncations atomic.Int64 // times that a queue was truncated
	Shared      atomic.Int64 // pulls avoided by sharing another session's response
}

// New returns an empty Logs.
func New(o Options) *Logs {
	l := &Logs{opts: o, cluster: o.Cluster, registry: o.Registry, stats: o.Stats}
	l.pulls.limit, l.pulls.pressure = o.CacheBytes, o.Pressure
	o.Registry.Notes.OnNote(truncationTag, l.truncations.read)
	o.Registry.Notes.OnLost(l.notesLost)
	return l
}
