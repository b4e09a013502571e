// Package userlog keeps a copy of the list of users on every RocketMQ broker, and merges the other
// nodes' changes from there. See docs/design/users.md.
//
// The copies have a topic of their own, because nodes often reread the whole registry. A note in
// the registry announces that topic, so an installation without users never touches it.
package userlog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

const (
	// tag marks the notes in the topic, and their announcement in the registry.
	tag = "MQTT_SYS_USERS"

	startTimeout   = time.Minute // for the first read, before the node serves clients
	catchUpTimeout = 5 * time.Second
	writeTimeout   = 15 * time.Second
)

// List is this node's list of users. See packages users and replica for the methods.
type List interface {
	Len() int
	Count() int
	Merge(broker string, note []byte, storedAt int64) bool
	Unshared(broker string, after int64) iter.Seq[[]byte]
	Lost(broker string)
	Save() error
}

// Options configure a Log.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	IDs      *message.IDs
	Clock    func() time.Time
	Topic    string
	List     List
	Skipped  *atomic.Int64 // counts the messages that are not valid notes
	OldNodes func() bool   // reports whether a node of version 0.4 or earlier is alive
}

// Log implements users.Cluster.
type Log struct {
	Options
	problems health.Registry
	wake     chan struct{} // signaled by an announcement

	searched  atomic.Bool // the registry has been read, so an announcement would be known
	announced atomic.Bool
	complete  atomic.Bool // the whole list has been read, in this run or an earlier one

	mu          sync.Mutex
	copies      []*brokerCopy    // only appended to
	announcedAt map[string]int64 // by broker, in Unix milliseconds
}

// New returns a Log. It must be called before the registry is opened.
func New(o Options) *Log {
	l := &Log{Options: o, wake: make(chan struct{}, 1), announcedAt: map[string]int64{}}
	l.complete.Store(o.List.Len() > 0) // an incomplete list is never saved
	o.Registry.OnNote(tag, func(n registry.Note) bool {
		l.noteAnnouncement(n.Broker(), n.StoredAt)
		return true
	})
	return l
}

// Start reads the list, so that a node does not admit users that were revoked while it was down. If
// that fails, it raises a problem and keeps trying in the background.
func (l *Log) Start(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, err := l.search(ctx, func(ctx context.Context, q *cluster.Queue) error { return l.Registry.ReadNotesOnce(ctx, q.Broker) })
	if l.inUse() {
		_, err = l.read(ctx, startTimeout)
	}
	l.reportRead(err)
	l.Cluster.Tasks.Go(l.watch)
	l.Cluster.Tasks.Go(l.maintain)
}

func (l *Log) inUse() bool { return l.announced.Load() || l.List.Len() > 0 }

// HasList implements users.Cluster.
func (l *Log) HasList() bool { return l.complete.Load() || (l.searched.Load() && !l.inUse()) }

// HasOldNodes implements users.Cluster.
func (l *Log) HasOldNodes() bool { return l.OldNodes() }

// CatchUp implements users.Cluster.
func (l *Log) CatchUp(ctx context.Context, toAdd bool) (current bool, err error) {
	timeout := catchUpTimeout
	if toAdd {
		timeout = writeTimeout // the topic may have to be created
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !toAdd && !l.inUse() {
		all, err := l.search(ctx, l.Registry.ReadNotes)
		if !l.inUse() {
			return all, err
		}
	}
	return l.read(ctx, stragglerTimeout)
}

// read merges the copies up to their current ends. Once it has read one, it waits for the others
// for at most linger.
func (l *Log) read(ctx context.Context, linger time.Duration) (all bool, err error) {
	copies, err := l.findCopies(ctx)
	if err == nil {
		all, err = onAll(ctx, copies, linger, (*brokerCopy).isFailing, func(ctx context.Context, c *brokerCopy) error {
			return c.catchUp(ctx)
		})
	}
	if err != nil || l.complete.Load() {
		return all, err
	}
	for _, c := range copies {
		// The copy that has been read may be new, or may have missed changes during an outage.
		err := c.lastError()
		if errors.Is(err, errUnread) || (err != nil && c.q.Broker.Listed.Load() && l.announced.Load() && l.List.Len() == 0) {
			return false, fmt.Errorf("broker %s: %w", c.q.Broker.Name, err)
		}
	}
	l.complete.Store(true)
	return all, nil
}

// findCopies returns the copies on all brokers that are in service. It creates the topic if needed.
func (l *Log) findCopies(ctx context.Context) ([]*brokerCopy, error) {
	t := l.Cluster.HoldTopic(l.Topic, false)
	defer l.Cluster.ReleaseTopic(t)
	if len(t.Queues()) == 0 {
		if err := l.Cluster.EnsureTopic(ctx, t); err != nil && len(t.Queues()) == 0 {
			return nil, fmt.Errorf("find or create the topic %s (if this node may not, create it with one queue on every broker): %w",
				l.Topic, err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range t.Queues() {
		if q.Name.ID == 0 && copyOn(l.copies, q.Broker) == nil && l.Cluster.Context.Err() == nil {
			l.copies = append(l.copies, l.startCopy(q))
		}
	}
	return slices.DeleteFunc(slices.Clone(l.copies), func(c *brokerCopy) bool { return c.q.Broker.IsRetired() }), nil
}

// Write implements users.Cluster. It writes to every broker, and succeeds if one stores all notes.
// Renewal completes the other copies.
func (l *Log) Write(ctx context.Context, notes iter.Seq[[]byte]) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	copies, err := l.findCopies(ctx)
	if err == nil && l.List.Len() == 0 {
		err = l.announce(ctx)
	}
	if err != nil {
		return err
	}
	_, err = onAll(ctx, copies, stragglerTimeout, (*brokerCopy).isFailing, func(ctx context.Context, c *brokerCopy) error {
		return c.write(ctx, notes)
	})
	return err
}

// CopyTo returns once a broker has the whole list, so that another one can be retired. q is the
// broker's queue of the registry.
func (l *Log) CopyTo(ctx context.Context, q *cluster.Queue) error {
	if _, err := l.CatchUp(ctx, false); err != nil || l.List.Len() == 0 {
		return err
	}
	copies, err := l.findCopies(ctx)
	c := copyOn(copies, q.Broker)
	switch {
	case q.Broker.IsRetired():
		return nil
	case c == nil:
		return errors.Join(fmt.Errorf("broker %s does not have the topic %s yet", q.Broker.Name, l.Topic), err)
	}
	return errors.Join(l.announceOn(ctx, q), c.renew(ctx, 0))
}
