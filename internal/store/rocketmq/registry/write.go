package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The registry is a system topic (see Prefix) with one queue on each broker. A node registers a
// first-level topic by writing a note whose body is the topic's name. It does so before it
// publishes the first message to that topic's own RocketMQ topic. The notes tell all nodes which
// RocketMQ topics to read for a filter that begins with a wildcard. It does not matter which queue
// holds a note, or how many copies of it exist.
const (
	firstLevelTag = "MQTT_SYS"
	// listedTag takes its place for a topic that is only listed (belong.go). Such a note grants
	// nothing. It keeps the name, without which the positions of sessions could not be resolved
	// once the topic has been removed from the list.
	listedTag = "MQTT_SYS_LISTED"

	// How long writes are suspended after access control denies a write.
	writeSuspension = 10 * time.Minute
)

// noteState holds this node's state for reading and writing registry notes.
type noteState struct {
	// End of the write suspension after an access denial, in Unix milliseconds.
	suspendedUntil   atomic.Int64
	warnedReadDenied atomic.Bool  // whether the denial of read access has been logged
	behind           atomic.Int32 // the number of followers that have yet to recover from an outage

	progress cluster.Table[progress] // by queue

	mu sync.Mutex
	// Brokers whose existing notes have been read; the followers pick up newer ones.
	read map[*cluster.Broker]bool
	// Store time of the newest layout for each key, in Unix milliseconds.
	layouts map[layoutKey]int64
	logs    map[string]logState // by topic

	hasHistory  chan struct{} // see HasHistory
	historyOnce sync.Once
}

// setRead records that this node has read the existing notes on a broker.
func (n *noteState) setRead(of *cluster.Broker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.read[of] = true
}

func (n *noteState) wasRead(of *cluster.Broker) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.read[of]
}

func (n *noteState) init() {
	n.read = map[*cluster.Broker]bool{}
	n.layouts = map[layoutKey]int64{}
	n.logs, n.hasHistory = map[string]logState{}, make(chan struct{})
}

// entry records where and when a first-level topic was registered.
type entry struct {
	at    int64 // store time in Unix milliseconds; 0 if it was never stored
	queue store.Queue
	owned bool // whether the note has firstLevelTag
}

// supersedes reports whether e says more than other, or else is newer.
func (e entry) supersedes(other entry) bool {
	if e.owned != other.owned {
		return e.owned
	}
	return e.at > other.at
}

// isOwned reports whether f has the mark, or a note with firstLevelTag.
func (r *Registry) isOwned(f string) bool {
	known := (*r.firstTopics.Load())[f]
	return (known != nil && known.owned.Load()) || r.isMarked(f)
}

// writeNote registers a first-level topic in q.
func (r *Registry) writeNote(ctx context.Context, q *cluster.Queue, f string) (entry, error) {
	e, tag := entry{at: time.Now().UnixMilli(), queue: q.Key, owned: r.isOwned(f)}, listedTag
	if e.owned {
		tag = firstLevelTag
	}
	_, err := r.Notes.Write(ctx, q, tag, []byte(f))
	return e, err
}

// register registers a first-level topic that belongs to MQTT, and reports whether that is news.
// If access control denies the write, the topic becomes known only on this node.
func (r *Registry) register(ctx context.Context, f string) (isNew bool, err error) {
	known := (*r.firstTopics.Load())[f]
	owned := r.isOwned(f)
	if known != nil && r.newestOf(known).at > 0 && known.owned.Load() == owned {
		return false, nil
	}
	e := entry{}
	if !r.isWriteSuspended() {
		e, err = r.writeFirstLevel(ctx, f)
		if cluster.IsForbidden(err) || errors.Is(err, cluster.ErrRefused) {
			r.SuspendWrites(err)
		} else if err != nil {
			return false, fmt.Errorf("failed to register %q in topic %s: %w", f, r.topic, err)
		}
	}
	e.owned = e.owned || owned
	return len(r.addFirstTopics(map[string]entry{f: e})) > 0, nil
}

func (r *Registry) newestOf(f *firstLevel) entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return f.newest
}

func (r *Registry) isWriteSuspended() bool {
	return time.Now().UnixMilli() < r.state.suspendedUntil.Load()
}

// SuspendWrites stops writing notes for a while, because access control denied a write.
func (r *Registry) SuspendWrites(err error) {
	r.state.suspendedUntil.Store(time.Now().Add(writeSuspension).UnixMilli())
	r.cluster.Log.Warn("not allowed to register first-level topics", "topic", r.topic, "err", err,
		"hint", "allow the account to create, write and read the topic; until then, "+
			"filters that begin with + or # on other nodes match only staticFirstTopics and topics that those nodes have published to")
}

// writeFirstLevel registers a first-level topic on any one broker, retrying until ctx is done. It
// creates the registry topic if necessary.
func (r *Registry) writeFirstLevel(ctx context.Context, f string) (entry, error) {
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	for wait := cluster.MinBackoff; ; wait = min(2*wait, cluster.MaxBackoff) {
		if err := r.cluster.EnsureTopic(ctx, t); err != nil {
			return entry{}, err
		}
		e, err := r.tryBrokers(ctx, t, f)
		if err == nil || cluster.IsForbidden(err) {
			return e, err
		}
		syncutil.Sleep(ctx, wait)
		if ctx.Err() != nil {
			return entry{}, err
		}
	}
}

// tryBrokers tries to write the note to each broker in turn until one accepts it. It returns an
// access control error only if every broker returned one.
func (r *Registry) tryBrokers(ctx context.Context, t *cluster.Topic, f string) (entry, error) {
	queues := slices.Clone(t.Writable())
	rand.Shuffle(len(queues), func(i, j int) { queues[i], queues[j] = queues[j], queues[i] })
	var worst error
	for _, q := range queues {
		e, err := r.writeNote(ctx, q, f)
		if err == nil {
			return e, nil
		}
		if worst == nil || cluster.IsForbidden(worst) {
			worst = err
		}
	}
	return entry{}, cmp.Or(worst, errors.New("no broker accepts messages for the topic"))
}

// WriteProbe implements cluster.Options.WriteProbe. It writes the layout of no topic, which every
// version ignores without counting it as malformed.
func (r *Registry) WriteProbe(ctx context.Context, q *cluster.Queue) error {
	_, err := r.Notes.Write(ctx, q, layoutTag, []byte(`{"probe":true}`))
	return err
}

// renewFirstTopics re-registers first-level topics whose notes are old, were lost, or could not be
// written because of access control. It skips those whose RocketMQ topic no longer exists.
func (r *Registry) renewFirstTopics(ctx context.Context) {
	r.forgetRetiredNotes()
	for f, known := range *r.firstTopics.Load() {
		if ctx.Err() != nil || r.isWriteSuspended() {
			return
		}
		if !r.needsRenewal(known) {
			continue
		}
		if t := r.cluster.KnownTopic(f); t != nil && !t.IsPresent() {
			continue
		}
		one, cancel := context.WithTimeout(ctx, r.opts.QueueFailover)
		again, err := r.writeFirstLevel(one, f)
		cancel()
		if err != nil {
			r.cluster.Log.Warn("failed to re-register a first-level topic; retrying later", "topic", r.topic, "first level", f, "err", err)
			r.RenewLater()
			continue
		}
		r.addFirstTopics(map[string]entry{f: again})
	}
}

// needsRenewal reports whether a first-level topic has to be registered again.
func (r *Registry) needsRenewal(f *firstLevel) bool {
	e := r.newestOf(f)
	if e.at == 0 {
		// A topic that meets no condition is listed, and has never been used.
		return f.owned.Load() || f.own.Load() != nil || f.registered.Load()
	}
	return r.IsOld(e.queue, e.at)
}

// markNotesLost records that a registry queue may have lost its notes. They are considered lost
// until rereading the queue finds them.
func (r *Registry) markNotesLost(q *cluster.Queue) {
	r.mu.Lock()
	for _, f := range *r.firstTopics.Load() {
		if f.newest.queue == q.Key {
			f.newest = entry{}
		}
	}
	r.mu.Unlock()
	r.state.mu.Lock()
	maps.DeleteFunc(r.state.layouts, func(at layoutKey, _ int64) bool { return at.queue == q.Key })
	r.state.mu.Unlock()
}
