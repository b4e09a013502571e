package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A message is diverted to the default topic only if the RocketMQ topic of its first level does not
// exist, because the consumers of that topic would miss it.
//
// Clients choose the names, so the lookups have to be bounded. A few names are looked up one by
// one. Any further ones are looked for in the name servers' list of all topics, which is not used
// sooner because a name server logs a warning for each request.

const (
	// absentTTL is how long a node relies on a topic not existing, or on any other result here.
	absentTTL = 2 * time.Second
	// maxLookups is the number of lookups within absentTTL after which the list is used. It is low,
	// because a gateway with many names waits for their lookups one after another.
	maxLookups = 16
)

// errLookup means that it is not known whether a topic exists.
var errLookup = errors.New("failed to look up the topic")

// diversions holds what is known about the first-level topics that this node does not create.
type diversions struct {
	absent  nameSet
	lookups *rate.Limiter
	// Why a topic that exists takes no messages, by name. The values are of type *failure.
	unusable sync.Map
	// The last failed lookup. For a while, it stands for all lookups.
	failed atomic.Pointer[failure]

	listMu syncutil.SlowMutex // held while the list is fetched
	list   atomic.Pointer[topicList]
}

type failure struct {
	at  time.Time
	err error
}

// recent returns the error of f, which may be nil, unless it is time for another attempt.
func (f *failure) recent() error {
	if f == nil || time.Since(f.at) >= absentTTL {
		return nil
	}
	return f.err
}

// topicList is an answer to the request for all topics. It is never modified.
type topicList struct {
	at    time.Time
	names map[string]bool // nil if the request is not available
}

func (l *topicList) isFresh() bool { return l != nil && time.Since(l.at) < absentTTL }

// noteAbsent records the result of a lookup. Without the list, the result has to last longer to
// bound the lookups. A known topic is recorded even in a full set, because clients cannot
// make up its name.
func (d *diversions) noteAbsent(f string, isKnown bool) {
	ttl := absentTTL
	if list := d.list.Load(); list.isFresh() && list.names == nil {
		ttl = checkedTTL
	}
	d.absent.put(f, ttl, isKnown)
}

// isKnownAbsent reports whether messages under f can be diverted without a request.
func (r *Registry) isKnownAbsent(f string) bool {
	t := r.cluster.KnownTopic(f)
	switch d := &r.diversions; {
	case (t != nil && t.IsRouted()) || r.wasForeign(f):
		return false
	case d.absent.contains(f):
		return true
	case t != nil || r.Knows(f): // The list lacks a topic while its brokers are down.
		return false
	default:
		list := d.list.Load()
		return list.isFresh() && !list.names[f] && (list.names != nil || d.absent.has(f))
	}
}

// findExisting returns the RocketMQ topic of a first-level topic that this node does not create, or
// nil if its messages may be diverted. It repeats a failed lookup until ctx ends.
func (r *Registry) findExisting(ctx context.Context, f string) (*cluster.Topic, error) {
	for {
		own, err := r.findExistingOnce(ctx, f)
		if !errors.Is(err, errLookup) {
			return own, err
		}
		syncutil.Sleep(ctx, lookupTimeout)
		if ctx.Err() != nil {
			return nil, err
		}
	}
}

func (r *Registry) findExistingOnce(ctx context.Context, f string) (*cluster.Topic, error) {
	d := &r.diversions
	if !r.isKnownAbsent(f) && !d.lookups.Allow() {
		_ = r.refreshList(ctx) // The error is in d.failed.
	}
	if r.isKnownAbsent(f) {
		return nil, nil
	}

	t := r.cluster.HoldTopic(f, false)
	defer r.cluster.ReleaseTopic(t)
	err := d.failed.Load().recent()
	if err == nil {
		err = r.lookUp(ctx, t, false)
		if errors.Is(err, errLookup) {
			d.failed.Store(&failure{time.Now(), err})
		}
	}

	switch {
	// Like a route, the last answer stays in use while the name servers are unavailable.
	case errors.Is(err, errLookup) && r.wasLastAbsent(ctx, t):
		d.noteAbsent(f, false)
		return nil, nil
	case err != nil:
		return nil, err
	case r.canHaveOwnTopic(f):
		if own, err := r.ensureOwnTopic(ctx, f); !errors.Is(err, cluster.ErrRefused) {
			return own, err
		}
	}
	return nil, r.confirmAbsent(ctx, t)
}

// wasLastAbsent reports whether t did not exist when the name servers last answered.
func (r *Registry) wasLastAbsent(ctx context.Context, t *cluster.Topic) bool {
	d := &r.diversions
	switch {
	case t.IsRouted() || r.wasForeign(t.Name):
		return false
	case d.absent.remembers(t.Name):
		return true
	case len(t.Queues()) > 0 || r.refreshList(ctx) != nil:
		return false
	}
	names := d.list.Load().names
	return names != nil && !names[t.Name]
}

// refreshList fetches the list of all topics, unless it is fresh. A proxy has no such list, and a
// name server can be configured to refuse it. Names are then looked up one by one, until the set of
// absent names is full.
func (r *Registry) refreshList(ctx context.Context) error {
	d := &r.diversions
	d.listMu.Lock()
	defer d.listMu.Unlock()
	old := d.list.Load()
	if old.isFresh() {
		return nil
	}

	var names map[string]bool
	err := d.failed.Load().recent()
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, cluster.LookupTimeout)
		defer cancel()
		names, err = r.cluster.Client.TopicNames(limited)
		if err != nil && !errors.Is(err, remoting.ErrNoTopicList) {
			err = fmt.Errorf("%w: %w", errLookup, err)
			d.failed.Store(&failure{time.Now(), err})
		}
	}

	if errors.Is(err, errLookup) {
		// The previous list stays in use only if it is from just before the failure.
		if old == nil || time.Since(old.at) > absentTTL+2*cluster.LookupTimeout {
			return err
		}
		names = old.names
	}
	d.list.Store(&topicList{time.Now(), names})
	return nil
}

// confirmAbsent returns nil if the messages of t, which this node has just failed to use or to
// create, may be diverted.
func (r *Registry) confirmAbsent(ctx context.Context, t *cluster.Topic) error {
	wasSeen := len(t.Queues()) > 0
	var err error
	switch {
	case !r.isOrdinary(t.Name):
		return nil
	case t.IsRouted() && !r.Belongs(t.Name):
		return store.ForeignTopicError(t.Name)
	case t.IsRouted():
		err = fmt.Errorf("%w: the RocketMQ topic %q is a static topic, or is only on retired brokers or in another RocketMQ cluster; "+
			"create an ordinary topic with mqadmin updateTopic", store.ErrTopic, t.Name)
	// A topic has no route while its brokers are down, or while the name servers are starting.
	case (wasSeen || r.Knows(t.Name)) && r.cluster.HasCopy(ctx, t), !wasSeen && r.Belongs(t.Name) && len(r.cluster.AbsentBrokers()) > 0:
		err = errors.New("it has no route, but a broker may have it")
	default:
		r.diversions.noteAbsent(t.Name, wasSeen || r.Knows(t.Name))
	}
	if err != nil {
		r.diversions.unusable.Store(t.Name, &failure{time.Now(), err})
	}
	return err
}

// checkUsable repeats a recent error of confirmAbsent.
func (r *Registry) checkUsable(f string) error {
	last, _ := r.diversions.unusable.Load(f)
	failed, _ := last.(*failure)
	return failed.recent()
}
