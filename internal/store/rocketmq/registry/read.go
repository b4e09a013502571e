package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

// initialReadTimeout is the timeout for reading all notes while the store opens.
const initialReadTimeout = 10 * time.Second

// loadNotes reads all existing notes. It skips brokers that do not respond, so that the store
// can still open. Their notes are read later.
func (r *Registry) loadNotes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, initialReadTimeout)
	defer cancel()
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	switch err := r.cluster.UpdateTopic(ctx, t); {
	case errors.Is(err, remoting.ErrTopicNotExist):
		return // No node has registered anything yet.
	case err != nil:
		r.logReadFailure(err)
		return
	}
	for _, q := range t.Queues() {
		err := r.Notes.Load(ctx, q)
		added := r.addFoundTopics()
		// Stored sessions may have positions in any of these topics.
		r.cluster.Tasks.Go(func() { cluster.ForEachParallel(added, r.fetchRoute) })
		if err != nil {
			r.logReadFailure(err)
		} else {
			r.state.setRead(q.Broker)
		}
	}
}

// followQueues makes sure that all queues of the registry are followed.
func (r *Registry) followQueues() {
	if t := r.cluster.KnownTopic(r.topic); t != nil {
		for _, q := range t.Queues() {
			r.Notes.Follow(q)
		}
	}
}

// IsRegistered reports whether any node has registered the first-level topic f. Unless f is already
// known, it reads all notes to find out. If a broker does not respond, it assumes that f is
// registered.
func (r *Registry) IsRegistered(ctx context.Context, f string) bool {
	return r.Knows(f) || r.readAllNotes(ctx) != nil || r.Knows(f)
}

// readAllNotes reads the notes on all brokers, except for those that the account may never read.
func (r *Registry) readAllNotes(ctx context.Context) (err error) {
	t := r.cluster.HoldTopic(r.topic, true)
	defer r.cluster.ReleaseTopic(t)
	if err := r.cluster.UpdateTopic(ctx, t); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}

	for _, b := range r.cluster.AbsentBrokers() {
		if r.Notes.QueueOn(b) == nil {
			err = fmt.Errorf("broker %s is unavailable", b.Name)
		}
	}
	for _, q := range t.Queues() {
		if failure := r.ReadNotes(ctx, q); failure != nil && !r.cluster.IsReplaced(q.Broker) && !cluster.IsForbidden(failure) {
			err = failure
		}
	}
	return err
}

// ReadNotes reads all notes in one queue of the registry.
func (r *Registry) ReadNotes(ctx context.Context, q *cluster.Queue) error {
	err := r.Notes.Reread(ctx, q)
	for _, first := range r.addFoundTopics() {
		// The follower will no longer treat this topic as new, so its route has to be fetched here.
		r.cluster.Tasks.Go(func() { r.findRegistered(first) })
	}
	return err
}

// progress tracks the recovery of one queue from an outage. Only the queue's follower uses it.
type progress struct {
	failing   bool // whether the last read failed, so that the outage has been logged
	rereading bool // whether the queue is being reread from the beginning
	behind    bool // whether it counts toward IsBehind
}

func (n *noteState) progressOf(q *cluster.Queue) *progress {
	return n.progress.Add(q.Number, func() *progress { return new(progress) })
}

func (n *noteState) setBehind(p *progress, behind bool) {
	if behind && !p.behind {
		n.behind.Add(1)
	} else if p.behind && !behind {
		n.behind.Add(-1)
	}
	p.behind = behind
}

// beginReread is called when the follower of q starts over.
func (r *Registry) beginReread(q *cluster.Queue) {
	p := r.state.progressOf(q)
	p.rereading = true
	r.state.setBehind(p, true)
	r.markNotesLost(q)
}

// afterRead implements notes.Options.AfterRead.
func (r *Registry) afterRead(q *cluster.Queue, err error) {
	for _, f := range r.addFoundTopics() {
		r.findRegistered(f)
	}

	p := r.state.progressOf(q)
	switch {
	case err == nil && p.rereading:
		p.rereading = false
		r.RenewNow() // Rewrite the notes that were not found again.
	case err != nil && !p.failing && !q.Broker.IsRetired() && r.cluster.Context.Err() == nil:
		r.logReadFailure(err)
	}
	p.failing = err != nil

	mayLastForever := !q.Broker.Listed.Load() || q.Broker.IsRetired() || cluster.IsForbidden(err) || cluster.IsMissing(err)
	r.state.setBehind(p, p.failing && !mayLastForever)
}

// IsBehind reports whether this node may have missed new first-level topics because of an outage.
func (r *Registry) IsBehind() bool { return r.state.behind.Load() > 0 }

// findRegistered fetches the route for a first-level topic that has been registered or listed.
func (r *Registry) findRegistered(f string) {
	r.fetchRoute(f)
	r.announce(f)
}

func (r *Registry) fetchRoute(f string) {
	ctx, cancel := context.WithTimeout(r.cluster.Context, cluster.LookupTimeout)
	defer cancel()
	if _, err := r.cluster.FetchTopic(ctx, f); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		r.cluster.LogRefreshFailure(err) // The cluster keeps polling for the topic.
	}
}

// foundTopics collects the new first-level topics until the end of a read, because each addition to
// Registry.firstTopics copies that table.
type foundTopics struct {
	mu      sync.Mutex // taken before Registry.mu
	entries map[string]entry
}

// handleFirstLevel is the handler for notes tagged with firstLevelTag or listedTag.
func (r *Registry) handleFirstLevel(n notes.Note, owned bool) bool {
	f, e := string(n.Body), entry{at: n.StoredAt, queue: n.Queue.Key, owned: owned}
	r.found.mu.Lock()
	defer r.found.mu.Unlock()

	switch known := (*r.firstTopics.Load())[f]; {
	case !codec.MayBeTopic(f), len(*r.firstTopics.Load())+len(r.found.entries) >= maxKnownFirstTopics:
		return false
	case known != nil && (known.owned.Load() || !owned):
		r.addFirstTopics(map[string]entry{f: e})
	case !r.found.entries[f].supersedes(e):
		r.found.entries[f] = e
	}
	return true
}

// addFoundTopics must follow each read. It adds the collected first-level topics, and returns the
// result of addFirstTopics.
func (r *Registry) addFoundTopics() []string {
	r.found.mu.Lock()
	defer r.found.mu.Unlock()
	added := r.addFirstTopics(r.found.entries)
	clear(r.found.entries)
	return added
}

// logReadFailure logs that the registry cannot be read.
func (r *Registry) logReadFailure(err error) {
	if cluster.IsForbidden(err) {
		if !r.state.warnedReadDenied.Swap(true) {
			r.cluster.Log.Warn("not allowed to read the registry of first-level topics", "topic", r.topic,
				"group", r.cluster.Group(), "err", err,
				"hint", "allow the account to read the topic; until then, filters that begin with + or # match only "+
					"staticFirstTopics and topics that this node has published to")
		}
		return
	}
	r.cluster.Log.Warn("failed to read the registry of first-level topics from a broker", "topic", r.topic, "err", err,
		"hint", "until it responds, filters that begin with + or # miss first-level topics that are newly registered on it")
}

// ReadNotesOnce reads the notes on a broker, unless this node has already done so. After the first
// read, the follower picks up newer notes.
func (r *Registry) ReadNotesOnce(ctx context.Context, of *cluster.Broker) error {
	q := r.Notes.QueueOn(of)
	if q == nil || r.state.wasRead(of) {
		return nil
	}
	if err := r.ReadNotes(ctx, q); err != nil && !cluster.IsForbidden(err) {
		return r.cluster.ReadError(q, err)
	}
	r.state.setRead(of)
	return nil
}
