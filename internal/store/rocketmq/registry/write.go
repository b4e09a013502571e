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

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The registry is a system topic (Prefix). Before a node publishes the first message of a first level with a topic of
// its own, it registers the first level there. So all nodes know which topics a filter finds whose first level is a
// wildcard. The registry has one queue on each broker. Which queue has a note, and how often, does not matter. The body
// of the message is the first level.
const (
	firstLevelTag = "MQTT_SYS"

	sendPatient = 3 * time.Second // for one broker

	silentFor = 10 * time.Minute // after access control has refused a note
)

// notes is what this node knows about the notes.
type notes struct {
	silent    atomic.Int64                // until when this node writes none, because access control refuses it; Unix milliseconds
	deaf      atomic.Bool                 // the log says that access control forbids to read them
	following map[store.Queue]struct{}    // queues that a goroutine reads. For the goroutine that opens the store, then for that of Refresh
	readers   map[store.Queue]*noteReader // of queues that no goroutine reads yet. For the same goroutines

	on map[string]func(Note) bool // by tag; see OnNote

	mu      sync.Mutex
	read    map[*cluster.Broker]bool // brokers whose notes this node has read; later ones come by themselves
	layouts map[layoutPlace]int64    // when the newest layout was stored in each place, Unix milliseconds
}

// Note is a note that some node has left.
type Note struct {
	queue      *cluster.Queue // of the registry
	Body       []byte         // valid during the call
	StoredAt   int64          // Unix milliseconds
	Generation uint64         // of the connection that it came by
}

// setRead notes that this node has read the notes on a broker.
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
	n.following = map[store.Queue]struct{}{}
	n.readers = map[store.Queue]*noteReader{}
	n.on = map[string]func(Note) bool{}
	n.read = map[*cluster.Broker]bool{}
	n.layouts = map[layoutPlace]int64{}
	n.on[layoutTag] = n.readLayout
}

// entry is where the registry has a first level.
type entry struct {
	at    int64 // when it was stored, Unix milliseconds; 0: never
	queue store.Queue
}

// register registers a first level, and reports whether it was not known before. If access control forbids that, only
// this node knows the first level.
func (r *Registry) register(ctx context.Context, f string) (isNew bool, err error) {
	known := (*r.firsts.Load())[f]
	if known != nil && r.newestOf(known).at > 0 {
		return false, nil
	}
	e := entry{}
	if !r.isSilent() {
		if e, err = r.writeFirstLevel(ctx, f); cluster.IsForbidden(err) || errors.Is(err, cluster.ErrRefused) {
			r.StopWriting(err)
		} else if err != nil {
			return false, fmt.Errorf("%q cannot be registered in topic %s: %w", f, r.topic, err)
		}
	}
	return len(r.addFirsts(map[string]entry{f: e})) > 0, nil
}

func (r *Registry) newestOf(f *first) entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return f.newest
}

func (r *Registry) isSilent() bool { return time.Now().UnixMilli() < r.notes.silent.Load() }

// StopWriting ends the writing of notes for a while, because access control forbids it.
func (r *Registry) StopWriting(err error) {
	r.notes.silent.Store(time.Now().Add(silentFor).UnixMilli())
	r.cluster.Log.Warn("first levels cannot be registered", "topic", r.topic, "err", err,
		"hint", "give the account the right to create, write and read the topic; until then filters that begin with + or # find on other nodes only static first topics, and what those nodes published to")
}

// writeFirstLevel registers a first level on any broker, and tries until ctx ends. It makes the registry's topic if
// there is none.
func (r *Registry) writeFirstLevel(ctx context.Context, f string) (entry, error) {
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	for wait := cluster.FirstPause; ; wait = min(2*wait, cluster.LongestPause) {
		if err := r.cluster.EnsureTopic(ctx, t); err != nil {
			return entry{}, err
		}
		e, err := r.tryBrokers(ctx, t, f)
		if err == nil || cluster.IsForbidden(err) {
			return e, err
		}
		if cluster.Pause(ctx, wait); ctx.Err() != nil {
			return entry{}, err
		}
	}
}

// tryBrokers tries each broker once. The error is that access control forbids it only if all brokers say so.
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
	return entry{}, cmp.Or(worst, errors.New("no broker takes messages of it"))
}

// WriteNote writes a note to one queue of the registry.
func (r *Registry) WriteNote(ctx context.Context, q *cluster.Queue, tag string, body []byte) error {
	_, err := r.writeTo(ctx, q, tag, body)
	return err
}

// writeTo is WriteNote. It returns where and when the note was stored.
func (r *Registry) writeTo(ctx context.Context, q *cluster.Queue, tag string, body []byte) (entry, error) {
	ctx, cancel := context.WithTimeout(ctx, sendPatient)
	defer cancel()
	now := time.Now()
	props, err := message.AppendProperty(nil, "UNIQ_KEY", r.opts.IDs.AppendNext(nil))
	if err == nil {
		props, err = message.AppendProperty(props, "TAGS", tag)
	}
	if err != nil {
		return entry{}, err
	}
	_, err = r.cluster.Client.SendSync(ctx, q.Broker.Addr(), &remoting.SendRequest{
		Topic: r.topic, QueueID: q.Name.ID, BrokerName: q.Name.Broker, Born: now, Properties: string(props), Body: body,
	})
	if err != nil {
		r.cluster.RestoreIfMissing(q, err)
		return entry{}, fmt.Errorf("broker %s: %w", q.Name.Broker, err)
	}
	return entry{at: now.UnixMilli(), queue: q.Key}, nil
}

// renewFirstLevels registers first levels again whose notes are old, lost, or were forbidden before. It leaves out
// those whose topic does not exist any more.
func (r *Registry) renewFirstLevels(ctx context.Context) {
	for f, known := range *r.firsts.Load() {
		if ctx.Err() != nil || r.isSilent() {
			return
		}
		if !r.isDue(known) {
			continue
		}
		if t := r.cluster.KnownTopic(f); t != nil && !t.IsPresent() {
			continue
		}
		one, cancel := context.WithTimeout(ctx, r.opts.QueueFailover)
		again, err := r.writeFirstLevel(one, f)
		cancel()
		if err != nil {
			r.cluster.Log.Warn("a first level cannot be registered again; it is tried again later", "topic", r.topic, "first level", f, "err", err)
			r.RenewLater()
			continue
		}
		r.addFirsts(map[string]entry{f: again})
	}
}

// isDue reports whether a first level is due to be registered again.
func (r *Registry) isDue(f *first) bool {
	e := r.newestOf(f)
	if e.at == 0 {
		return f.own.Load() != nil || f.registered.Load() // else it is a static one that nobody has published to
	}
	return r.IsOld(e.queue, e.at)
}

// noteLost notes that a queue of the registry may have lost its notes. It is read again, and what is found there counts
// as stored.
func (r *Registry) noteLost(q *cluster.Queue) {
	r.mu.Lock()
	for _, f := range *r.firsts.Load() {
		if f.newest.queue == q.Key {
			f.newest = entry{}
		}
	}
	r.mu.Unlock()
	r.notes.mu.Lock()
	maps.DeleteFunc(r.notes.layouts, func(at layoutPlace, _ int64) bool { return at.queue == q.Key })
	r.notes.mu.Unlock()
	r.opts.Lost(q)
}

// QueueOn returns the registry's queue on a broker; nil: it has none.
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
