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
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// The registry is a system topic (see Prefix) with one queue on each broker. A node registers a
// first-level topic by writing a note whose body is the topic's name. It does so before it
// publishes the first message to that topic's own RocketMQ topic. The notes tell all nodes which
// RocketMQ topics to read for a filter that begins with a wildcard. It does not matter which queue
// holds a note, or how many copies of it exist.
const (
	firstLevelTag = "MQTT_SYS"

	// How long writes are suspended after access control denies a write.
	writeSuspension = 10 * time.Minute
)

// notes holds this node's state for reading and writing registry notes.
type notes struct {
	// End of the write suspension after an access denial, in Unix milliseconds.
	suspendedUntil   atomic.Int64
	warnedReadDenied atomic.Bool  // whether the denial of read access has been logged
	behind           atomic.Int32 // the number of readers that have yet to recover from an outage
	// Queues that have a running reader; used while opening the store, and then only by Refresh.
	tailed map[store.Queue]struct{}
	// Readers that are not started yet; used while opening the store, and then only by Refresh.
	readers map[store.Queue]*noteReader

	handlers map[string]func(Note) bool // keyed by tag; see OnNote

	mu sync.Mutex
	// Brokers whose existing notes have been read; the background readers pick up newer ones.
	read map[*cluster.Broker]bool
	// Store time of the newest layout for each key, in Unix milliseconds.
	layouts map[layoutKey]int64
	logs    map[string]logState // by topic

	hasHistory  chan struct{} // see HasHistory
	historyOnce sync.Once
}

// Note is a record that a node has written to the registry.
type Note struct {
	queue      *cluster.Queue // the registry queue that holds the note
	Body       []byte         // valid only until the handler returns
	StoredAt   int64          // Unix milliseconds
	Generation uint64         // generation of the connection on which the note was read
}

// Broker returns the name of the broker that holds the note.
func (n Note) Broker() string { return n.queue.Broker.Name }

// setRead records that this node has read the existing notes on a broker.
func (n *notes) setRead(of *cluster.Broker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.read[of] = true
}

func (n *notes) wasRead(of *cluster.Broker) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.read[of]
}

func (n *notes) init() {
	n.tailed = map[store.Queue]struct{}{}
	n.readers = map[store.Queue]*noteReader{}
	n.handlers = map[string]func(Note) bool{}
	n.read = map[*cluster.Broker]bool{}
	n.layouts = map[layoutKey]int64{}
	n.logs, n.hasHistory = map[string]logState{}, make(chan struct{})
}

// entry records where and when a first-level topic was registered.
type entry struct {
	at    int64 // store time in Unix milliseconds; 0 if it was never stored
	queue store.Queue
}

// register registers a first-level topic and reports whether it was previously unknown. If access
// control denies the write, the topic becomes known only on this node.
func (r *Registry) register(ctx context.Context, f string) (isNew bool, err error) {
	known := (*r.firstTopics.Load())[f]
	if known != nil && r.newestOf(known).at > 0 {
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
	return len(r.addFirstTopics(map[string]entry{f: e})) > 0, nil
}

func (r *Registry) newestOf(f *firstLevel) entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return f.newest
}

func (r *Registry) isWriteSuspended() bool {
	return time.Now().UnixMilli() < r.notes.suspendedUntil.Load()
}

// SuspendWrites stops writing notes for a while, because access control denied a write.
func (r *Registry) SuspendWrites(err error) {
	r.notes.suspendedUntil.Store(time.Now().Add(writeSuspension).UnixMilli())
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
		e, err := r.writeTo(ctx, q, firstLevelTag, []byte(f))
		if err == nil {
			return e, nil
		}
		if worst == nil || cluster.IsForbidden(worst) {
			worst = err
		}
	}
	return entry{}, cmp.Or(worst, errors.New("no broker accepts messages for the topic"))
}

// WriteNote writes a note to one queue of the registry.
func (r *Registry) WriteNote(ctx context.Context, q *cluster.Queue, tag string, body []byte) error {
	_, err := r.writeTo(ctx, q, tag, body)
	return err
}

// Broadcast writes a note to every registered broker, and succeeds if one of them stores it.
func (r *Registry) Broadcast(ctx context.Context, tag string, body []byte) error {
	return r.OnEachBroker(func(q *cluster.Queue) error { return r.WriteNote(ctx, q, tag, body) })
}

// OnEachBroker calls write for all LiveQueues concurrently, and succeeds if one call does.
func (r *Registry) OnEachBroker(write func(*cluster.Queue) error) error {
	queues := r.LiveQueues()
	errs := make([]error, len(queues))
	var writes sync.WaitGroup
	for i, q := range queues {
		writes.Go(func() { errs[i] = write(q) })
	}
	writes.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(fmt.Errorf("no broker accepts writes to %s: %w", r.topic, store.ErrUnavailable), errors.Join(errs...))
}

// WriteProbe implements cluster.Options.WriteProbe. It writes the layout of no topic, which every
// version ignores without counting it as malformed.
func (r *Registry) WriteProbe(ctx context.Context, q *cluster.Queue) error {
	return r.WriteNote(ctx, q, layoutTag, []byte(`{"probe":true}`))
}

// writeTo is like WriteNote, but also returns where and when the note was stored.
func (r *Registry) writeTo(ctx context.Context, q *cluster.Queue, tag string, body []byte) (entry, error) {
	now := time.Now()
	props, err := codec.SystemProperties(r.opts.IDs, tag)
	if err != nil {
		return entry{}, err
	}
	_, err = r.cluster.WriteSync(ctx, q.Broker, &remoting.SendRequest{
		Topic: r.topic, QueueID: q.Name.ID, BrokerName: q.Name.Broker, Born: now, Properties: string(props), Body: body,
	})
	if err != nil {
		r.cluster.RestoreIfMissing(q, err)
		return entry{}, fmt.Errorf("broker %s: %w", q.Name.Broker, err)
	}
	return entry{at: now.UnixMilli(), queue: q.Key}, nil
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
		// A topic that meets neither condition is a static topic that has never been published to.
		return f.own.Load() != nil || f.registered.Load()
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
	r.notes.mu.Lock()
	maps.DeleteFunc(r.notes.layouts, func(at layoutKey, _ int64) bool { return at.queue == q.Key })
	r.notes.mu.Unlock()
	r.opts.Lost(q)
}

// QueueOn returns the registry's queue on a broker, or nil if it has none there.
func (r *Registry) QueueOn(b *cluster.Broker) *cluster.Queue {
	if t := r.cluster.KnownTopic(r.topic); t != nil {
		for _, q := range t.Queues() {
			if q.Broker == b {
				return q
			}
		}
	}
	return nil
}
