package retained

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
)

// Options configure a View. Dir, Queues, Now and Logger are required. For the other fields, a zero
// value selects the default shown in brackets.
type Options struct {
	Dir    string // directory of the view; only one process may use it at a time
	FS     vfs.FS // file system of the view [the operating system's]
	Queues int    // number of queues in the log, which never changes

	ViewBytes int64 // memory for the memtables and the block cache [64 MiB]

	MaxTopics int64         // maximum number of retained messages per first-level topic [no limit]
	MaxBytes  int64         // maximum total size of the retained messages [no limit]
	KeepFor   time.Duration // how long retained messages are kept [forever]
	// Shares limits each user to its share of MaxTopics and MaxBytes. It may be nil.
	Shares *fair.Switch

	// Late is called when a message becomes its topic's retained message after a higher position
	// has already been passed to View.Watch. A subscription that starts at that position has
	// received the message neither live nor as a retained message. Late is called before Find can
	// return the message, and must not block. The calls for one topic are in order, but calls for
	// different topics may be concurrent.
	Late func(rec *store.Record)
	Now  func() int64 // Now returns the current time in Unix milliseconds.
	// Elapsed is a monotonic clock [the time since Open].
	Elapsed func() time.Duration
	// Failed is called once if the view cannot be written. No records are applied after that. It
	// must not block.
	Failed func(error)
	Logger *slog.Logger
}

// View holds the current retained messages, built from the records of the log. Its methods may be
// called concurrently, except that calls to Begin, Read and Rebuild for the same queue must not
// overlap. Different queues are applied in parallel.
type View struct {
	opts  Options
	db    *pebble.DB
	stats Stats
	quota retaindb.Quota

	latest atomic.Int64 // the highest publish time read so far
	copies atomic.Int64 // see Copies

	keeper kv.Keeper // tracks users and failures of db

	// readMu[q] guards queues[q], and is held while the entries of queue q are modified. No code
	// holds two of these locks, and they precede all locks below.
	readMu []sync.Mutex
	queues []queue
	// countsMu is held from reading the count of a first-level topic until its new value is
	// committed, because its topics are spread over all queues.
	countsMu sync.Mutex

	watchMu sync.Mutex
	watched map[store.Queue]int64 // see Watch
}

// Stats holds the counters of a View. Messages and Bytes are gauges, and include expired messages
// that have not been swept yet.
type Stats struct {
	Messages, Bytes atomic.Int64 // number of retained messages, and their size in the view

	Read       atomic.Int64 // records read
	Older      atomic.Int64 // records ignored because they were older than their topic's entry
	Unreadable atomic.Int64 // records skipped because they are damaged or from a later version
	Late       atomic.Int64 // messages passed to Options.Late
	Renewed    atomic.Int64 // records that this node has rewritten
}

// Open opens the view in o.Dir, creating it if necessary.
func Open(o Options) (*View, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.ViewBytes == 0 {
		o.ViewBytes = 64 << 20
	}
	if o.Elapsed == nil {
		opened := time.Now()
		o.Elapsed = func() time.Duration { return time.Since(opened) }
	}
	v := &View{
		opts: o, readMu: make([]sync.Mutex, o.Queues), queues: make([]queue, o.Queues),
		watched: map[store.Queue]int64{},
	}
	v.keeper.OnFailure = o.Failed
	rebuilt, err := kv.OpenOrRebuild(&kv.OpenOptions{
		Dir: o.Dir, FS: o.FS, CacheBytes: o.ViewBytes, MemTableBytes: uint64(o.ViewBytes / 4), Files: 500,
		Failed: v.keeper.Failed, Fail: v.keeper.Fail, Warn: func(text string) {
			o.Logger.Warn("warning from the retained message view's database", "text", text)
		},
	}, v.load)
	if err != nil {
		return nil, err
	}
	if rebuilt != nil {
		o.Logger.Warn("view is damaged; rebuilding it", "directory", o.Dir, "err", rebuilt)
	}
	return v, nil
}

func (v *View) load(db *pebble.DB) error {
	v.db = db
	v.initQuota()
	v.stats.Messages.Store(0)
	v.stats.Bytes.Store(0)
	for q := range v.queues {
		qu := &v.queues[q]
		*qu = queue{}
		value, err := kv.Get(v.db, queueKey(q))
		if err != nil {
			return err
		}
		if value == nil { // Every commit stores this key, so the queue has no entries.
			qu.seen = newSeenTopics(&v.opts)
			continue
		}
		if err := qu.decode(value); err != nil {
			return err
		}
		value, err = kv.Get(v.db, historyKey(q))
		if err != nil {
			return err
		}
		qu.history = loadHistory(value, qu, v.opts.Elapsed())
		v.stats.Messages.Add(qu.count)
		v.stats.Bytes.Add(qu.bytes)
	}
	return nil
}

// QueueOf returns the queue of the log that holds a topic's records. All nodes and versions must
// compute the same result.
func QueueOf(topic string, queues int) int { return int(xxhash.Sum64String(topic) % uint64(queues)) }

// QueueOf returns the queue that holds a topic's records in this view's log.
func (v *View) QueueOf(topic string) int { return QueueOf(topic, v.opts.Queues) }

// PublishTime returns the publish time for a new record, in Unix milliseconds. It is no earlier
// than the time of any record that this node has read, so that the record does not lose against an
// older one from a node whose clock is ahead.
func (v *View) PublishTime() int64 { return max(v.opts.Now(), v.latest.Load()) }

func (v *View) notePublishTime(ms int64) {
	for {
		latest := v.latest.Load()
		if ms <= latest || ms >= v.opts.Now()+tombstoneTTL || v.latest.CompareAndSwap(latest, ms) {
			return
		}
	}
}

// Stats returns the live counters, not a copy.
func (v *View) Stats() *Stats { return &v.stats }

// Flush makes the view durable, so that fewer records need to be replayed after a crash.
func (v *View) Flush() error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	if err := v.db.Flush(); err != nil {
		return fmt.Errorf("flush the retained message view: %w", err)
	}
	return nil
}

// Close closes the view. It may be called more than once.
func (v *View) Close() error {
	if err := v.keeper.Close(v.db); err != nil {
		return fmt.Errorf("close the retained message view: %w", err)
	}
	return nil
}
