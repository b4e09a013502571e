// Package userlist keeps a copy of the list of users on every RocketMQ broker, and merges the other
// nodes' changes from there. See docs/design/users.md.
//
// The copies have a topic of their own, because nodes often reread the whole registry. A note in
// the registry announces that topic, so an installation without users never touches it.
package userlist

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

const (
	// tag marks the notes in the topic, and their announcement in the registry.
	tag = "MQTT_SYS_USERS"

	startTimeout   = time.Minute // for the first read, before the node serves clients
	catchUpTimeout = 5 * time.Second
	writeTimeout   = 15 * time.Second
	// stragglerTimeout is how long a call waits for the other brokers once one has answered.
	stragglerTimeout = 500 * time.Millisecond

	// pollInterval bounds the delay of a revocation, which a long poll would not.
	pollInterval = 250 * time.Millisecond
	// renewInterval is how often a copy is compared with the list. Up to as much jitter is added.
	renewInterval = time.Second
)

// List is this node's list of users. See packages users and replica for the methods.
type List interface {
	notes.List
	Count() int
	Save() error
}

// Options configure a Replicator.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	IDs      *message.IDs
	Clock    func() time.Time
	Topic    string
	List     List
	Problems *health.Tracker
	Skipped  *atomic.Int64 // counts the messages that are not valid notes

	AllSupport func(store.Feature) bool // see sessionlog.Core
}

// Replicator implements users.Cluster.
type Replicator struct {
	Options
	wake chan struct{} // signaled by an announcement

	notes  *notes.Topic
	keeper *notes.Keeper

	searched  atomic.Bool // the registry has been read, so an announcement would be known
	announced atomic.Bool
	complete  atomic.Bool // the whole list has been read, in this run or an earlier one

	mu          sync.Mutex
	announcedAt map[string]int64 // by broker, in Unix milliseconds
}

// New returns a Replicator. It must be called before the registry is opened.
func New(o Options) *Replicator {
	r := &Replicator{Options: o, wake: make(chan struct{}, 1), announcedAt: map[string]int64{}}
	r.notes = notes.New(notes.Options{
		Cluster: o.Cluster, IDs: o.IDs, Name: o.Topic, Skipped: o.Skipped,
		PollInterval: pollInterval, InUse: r.inUse, DeniedBackoff: deniedBackoff,
		AcceptDamaged: true, // Each entry has its own checksum, and may be a revocation.
	})
	r.keeper = r.notes.Keep(o.List, notes.KeepOptions{
		Tag: tag, Interval: renewInterval, Jitter: renewInterval,
		Cutoff: func(b *cluster.Broker) int64 { return o.Registry.RenewalCutoff(b).Before },
	})
	if o.List.Len() > 0 { // An incomplete list is never saved.
		r.markComplete()
	}

	o.Registry.Notes.OnNote(tag, func(n notes.Note) bool {
		r.recordAnnouncement(n.Queue.Broker.Name, n.StoredAt)
		return true
	})
	o.Registry.Notes.OnLost(r.forgetAnnouncement)
	return r
}

// markComplete records that this node has the whole list. A part of it could lack a revocation, so
// it must not be copied to other brokers.
func (r *Replicator) markComplete() {
	r.complete.Store(true)
	r.keeper.StartRenewing()
}

// Start reads the list, so that a node does not admit users that were revoked while it was down. If
// that fails, it raises a problem and keeps trying in the background.
func (r *Replicator) Start(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, err := r.search(ctx, func(ctx context.Context, q *cluster.Queue) error { return r.Registry.ReadNotesOnce(ctx, q.Broker) })
	if r.inUse() {
		_, err = r.read(ctx, startTimeout)
	}
	r.reportRead(err)
	r.Cluster.Tasks.Go(r.watch)
	r.Cluster.Tasks.Go(r.maintain)
}

func (r *Replicator) inUse() bool { return r.announced.Load() || r.List.Len() > 0 }

// HasList implements users.Cluster.
func (r *Replicator) HasList() bool { return r.complete.Load() || (r.searched.Load() && !r.inUse()) }

// AllSupportUsers implements users.Cluster.
func (r *Replicator) AllSupportUsers() bool { return r.AllSupport(store.FeatureUsers) }

// CatchUp implements users.Cluster.
func (r *Replicator) CatchUp(ctx context.Context, toAdd bool) (current bool, err error) {
	timeout := catchUpTimeout
	if toAdd {
		timeout = writeTimeout // the topic may have to be created
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !toAdd && !r.inUse() {
		all, err := r.search(ctx, r.Registry.ReadNotes)
		if !r.inUse() {
			return all, err
		}
	}
	return r.read(ctx, stragglerTimeout)
}

// read merges the copies up to their current ends. Once it has read one, it waits for the others
// for at most linger.
func (r *Replicator) read(ctx context.Context, linger time.Duration) (all bool, err error) {
	copies, err := r.findCopies(ctx)
	if err != nil {
		return false, err
	}

	catchUp := func(ctx context.Context, q *cluster.Queue) error { return r.notes.Follow(q).CatchUp(ctx) }
	results := notes.OnAll(ctx, copies, notes.Stragglers{Timeout: linger, Ignore: r.isUnreadable}, catchUp)
	if err := results.Err(); err != nil || r.complete.Load() {
		return results.AllSucceeded(), err
	}

	for _, q := range copies {
		// The copy that has been read may be new, or may have missed changes during an outage.
		err := r.notes.Follow(q).Err()
		if errors.Is(err, notes.ErrUnread) || (err != nil && q.Broker.Listed.Load() && r.announced.Load() && r.List.Len() == 0) {
			return false, fmt.Errorf("broker %s: %w", q.Broker.Name, err)
		}
	}
	r.markComplete()
	return results.AllSucceeded(), nil
}

func (r *Replicator) isUnreadable(q *cluster.Queue) bool { return r.notes.Follow(q).IsFailing() }

// findCopies returns the queues that hold the copies on all brokers that are in service, and makes
// sure that they are followed. It creates the topic if needed.
func (r *Replicator) findCopies(ctx context.Context) (copies []*cluster.Queue, err error) {
	t := r.Cluster.HoldTopic(r.Topic, false)
	defer r.Cluster.ReleaseTopic(t)
	if len(t.Queues()) == 0 {
		if err := r.Cluster.EnsureTopic(ctx, t); err != nil && len(t.Queues()) == 0 {
			return nil, fmt.Errorf("find or create the topic %s (if this node may not, create it with one queue on every broker): %w",
				r.Topic, err)
		}
	}

	for _, q := range t.Queues() {
		if q.Name.ID == 0 && !q.Broker.IsRetired() {
			r.notes.Follow(q)
			copies = append(copies, q)
		}
	}
	return copies, nil
}

// Write implements users.Cluster. It writes to every broker, and succeeds if one stores all notes.
// Renewal completes the other copies.
func (r *Replicator) Write(ctx context.Context, changes iter.Seq[[]byte]) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	copies, err := r.findCopies(ctx)
	if err == nil && r.List.Len() == 0 {
		err = r.announce(ctx)
	}
	if err != nil {
		return err
	}

	write := func(ctx context.Context, q *cluster.Queue) error { return r.keeper.Write(ctx, q, changes) }
	return notes.OnAll(ctx, copies, notes.Stragglers{Timeout: stragglerTimeout, Ignore: r.isUnreadable}, write).Err()
}

// CopyTo returns once a broker has the whole list, so that another one can be retired. q is the
// broker's queue of the registry.
func (r *Replicator) CopyTo(ctx context.Context, q *cluster.Queue) error {
	if _, err := r.CatchUp(ctx, false); err != nil || r.List.Len() == 0 {
		return err
	}

	target := r.notes.QueueOn(q.Broker)
	switch {
	case q.Broker.IsRetired():
		return nil
	case target == nil:
		return fmt.Errorf("broker %s does not have the topic %s yet", q.Broker.Name, r.Topic)
	}
	return errors.Join(r.announceOn(ctx, q), r.keeper.CopyTo(ctx, target))
}
