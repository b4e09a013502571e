package sessionlog

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Log is the shared log that all nodes read. It has a fixed number of queues, numbered from 0.
type Log interface {
	// Append writes record to queue q asynchronously, retrying until it succeeds or the log is
	// closed, unless it passes the record to Core.TooLarge. The record may be stored more than
	// once. Append takes ownership of record. It must not block or call the Core.
	Append(q int, record []byte)
	// Unavailable returns the reason why queue q cannot be written at the moment, or nil if no
	// problem is known. It must not block.
	Unavailable(q int) error
}

// Entry is a record as it is stored in the log.
type Entry = view.Entry

// Options configure a Core. Dir, Queues and Log are required. For the other fields, a zero
// value selects the default shown in brackets.
type Options struct {
	Dir    string // directory of the view; only one process may use it at a time
	FS     vfs.FS // file system of the view [the operating system's]
	Queues int
	Log    Log
	// Taken is called when this node has lost a client ID. The callee must close the connection and
	// then submit a Detach or Remove change.
	Taken func(client string)
	// Orphaned is called instead of Taken if this node has lost the ID by being fenced [Taken].
	Orphaned func(client string)
	// Status, if set, returns bytes for this node's next heartbeat. The other nodes pass them to
	// PeerStatus, with a sequence number that increases across all queues. The bytes are not part
	// of the state. Both are called with a lock held, and must not call the Core.
	Status     func() []byte
	PeerStatus func(process, seq uint64, status []byte)
	// Superseded, if set, is called when another node has accepted a connection of a client or is
	// publishing its will, whether or not this node owned the client ID.
	Superseded func(client string)
	// Shared is called when the state of a shared subscription group has changed; see store.Store.
	Shared func(filter string)
	// Now returns the current time, including a monotonic clock reading [time.Now].
	Now func() time.Time
	// Clock returns this node's store time [that of the log].
	Clock func() time.Time
	// Failed is called once if the view cannot be written. No records are applied after that. It
	// must not block.
	Failed func(error)
	NewID  func() uint64 // NewID generates node IDs, which must not be 0 [random].
	Logger *slog.Logger  // [no logging]

	// Finalize lets a migration finish although it could not recover some keys (migration.go).
	Finalize  bool
	Snapshots SnapshotLimits

	Timers
	// MaxPending limits the total size in bytes of the changes that have not been read back yet.
	// Changes beyond the limit are refused [64 MiB].
	MaxPending int64
	ViewBytes  int64 // memory for the view's memtables and block cache [96 MiB]

	chunk int // lets tests divide a fence with only a few keys [orphanChunk]
}

func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Taken == nil {
		o.Taken = func(string) {}
	}
	if o.Orphaned == nil {
		o.Orphaned = o.Taken
	}
	if o.Failed == nil {
		o.Failed = func(error) {}
	}
	if o.Shared == nil {
		o.Shared = func(string) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.NewID == nil {
		o.NewID = newIDSource()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Timers = o.WithDefaults()
	o.Snapshots.MinRecords = cmp.Or(o.Snapshots.MinRecords, 5000)
	o.chunk = cmp.Or(o.chunk, orphanChunk)
	o.ViewBytes = cmp.Or(o.ViewBytes, 96<<20)
	o.Snapshots.ChunkBytes = cmp.Or(o.Snapshots.ChunkBytes, 128<<10)
	if o.MaxPending == 0 {
		o.MaxPending = 64 << 20
	}
	return o
}

// newIDSource returns a generator of distinct IDs that have the same store.RunOf. They are odd, and
// so never 0. The step is random, so that the order of two nodes varies between the queues. It is
// odd too, so the high bits take every value before they repeat.
func newIDSource() func() uint64 {
	var last atomic.Uint64
	last.Store(randomID())
	step := randomID() << store.RunBits
	return func() uint64 { return last.Add(step) }
}

func randomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:]) | 1
}

// Core is one node's reader and writer of the session log. Its methods may be called
// concurrently, except that calls to Read and Rebuild for the same queue must not overlap.
// Completions and Options.Taken are called with no lock held.
//
// Core only drives its parts and answers the queries that span them. Each part uses only the
// parts that are listed before it.
type Core struct {
	*env
	*localView
	*writer
	queues queueSet
	*groups
	*willFinder

	snapshotTurn atomic.Uint32 // see continueSnapshots
}

// env holds the settings, the logger and the counters, which all parts of a Core share.
type env struct {
	opts  Options
	log   *throttle.Logger
	stats Stats
}

// Open opens the view in o.Dir, creating it if necessary. The caller must then drive the Core
// by calling Read and Tick.
func Open(o Options) (*Core, error) {
	o = o.withDefaults()
	shared := &env{opts: o, log: throttle.New(o.Logger, time.Second, o.Now)}
	v := &localView{env: shared}
	w, watch, queues := newWriter(shared, v), newGroupWatch(), make(queueSet, o.Queues)
	for q := range queues {
		queues[q] = queue{env: shared, view: v, writer: w, watch: watch, number: q}
	}
	c := &Core{
		env: shared, localView: v, writer: w, queues: queues,
		groups:     &groups{env: shared, view: v, writer: w, queues: queues, watch: watch},
		willFinder: &willFinder{env: shared, view: v, writer: w, queues: queues},
	}
	if err := c.openView(); err != nil {
		return nil, err
	}
	return c, nil
}

// QueueOf returns the queue that holds the records of a client ID. All nodes and versions must
// compute the same result.
func QueueOf(client string, queues int) int { return int(xxhash.Sum64String(client) % uint64(queues)) }

func (en *env) queueOf(client string) int { return QueueOf(client, en.opts.Queues) }

// Stats returns the live counters, not a copy.
func (en *env) Stats() *Stats { return &en.stats }

// Stats holds the counters of a Core.
type Stats struct {
	Read, Rejected atomic.Int64 // records read, and how many of them were rejected
	// Unreadable counts the records skipped in whole or in part because they are damaged or from a
	// later version.
	Unreadable atomic.Int64
	Appended   atomic.Int64 // records appended, not counting retries by the Log
	Taken      atomic.Int64 // client ids that another node took over from this one
	// ForcedTakeovers counts this node's takeovers in which the previous owner did not hand off the
	// session in time.
	ForcedTakeovers atomic.Int64
	// Fences counts the fence records that this node appended. Fenced counts how often other nodes
	// fenced this node.
	Fences, Fenced atomic.Int64
	Refused        atomic.Int64 // changes refused because of Options.MaxPending or their size
	// Forks counts the sessions and groups whose history differed between nodes, and for which this
	// node discarded its own version.
	Forks atomic.Int64
	// Resets counts how often this node replaced a queue's state with a different history, or
	// started over because no node had the state.
	Resets          atomic.Int64
	SnapshotsLoaded atomic.Int64
	Skips           atomic.Int64 // loaded snapshots that saved the replay from an old view
	WillsDropped    atomic.Int64 // wills dropped because their client had too many pending wills
}

// Close closes the view. It does not wait for in-flight records, because the Log is closed first.
// Pending changes complete with store.ErrClosed.
func (c *Core) Close() error {
	if invariant.Enabled {
		c.checkAllChains()
	}
	if !c.closeChains() {
		return nil
	}

	var err error
	unlock := c.queues.lockAll()
	for q := range c.queues {
		c.queues[q].snapshots.closeWriter()
		if err == nil && c.keeper.Failed() == nil { // or the next start would read the queue again
			err = c.queues[q].finishReleasesLocked()
		}
	}
	unlock()
	if err := errors.Join(err, c.keeper.Close(c.db)); err != nil {
		return fmt.Errorf("close the session view: %w", err)
	}
	return nil
}
