package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Clients choose first-level topics, and RocketMQ also has the topics of other applications.
// Belongs is the one rule for which of them clients may reach. A topic belongs to MQTT if it is:
//
//   - owned: it has the mark of a topic that a node has created (cluster/mark.go), or a note with
//     firstLevelTag. Nodes restore either one from the other, because a note can expire, mqadmin
//     updateTopic removes the mark, and version 0.8 wrote only notes.
//   - listed: the operator names it, for as long as that is so.
//
// Any other topic that exists is foreign.

const (
	// noteDelay is how long a node waits for a note before it first refuses a topic. A node of
	// version 0.8 creates a topic without the mark, and registers it moments later.
	noteDelay = time.Second
	// foreignTTL is how long a refusal is repeated without a request to the name servers.
	foreignTTL = time.Second
	// checkedTTL is how long Check relies on a topic not being foreign. With the size of a nameSet,
	// it limits the lookups that clients with a first-level topic each can cause to 140 per second.
	checkedTTL = 30 * time.Second
	// lookupTimeout is short, because a CONNECT may be waiting. If it passes, the topic is checked
	// when it is written or read.
	lookupTimeout = time.Second
	// markInterval is the time between two attempts to mark a topic. Most failures are refusals,
	// which only an operator can end.
	markInterval = 10 * time.Minute
)

// ErrUndecided means that a topic is foreign, unless a note that cannot be read says otherwise.
var ErrUndecided = errors.New("it is not in staticFirstTopics, and the list of the nodes' own topics cannot be read")

// Belongs reports whether clients may write and read the RocketMQ topic f, as far as this node
// knows. It sends no request.
func (r *Registry) Belongs(f string) bool {
	return (*r.firstTopics.Load())[f].belongs() || f == r.opts.DefaultTopic || r.isMarked(f)
}

// belongs reports whether f, which may be nil, is known to be owned or listed.
func (f *firstLevel) belongs() bool { return f != nil && (f.owned.Load() || f.listed.Load()) }

func (r *Registry) isMarked(f string) bool {
	t := r.cluster.KnownTopic(f)
	return t != nil && r.hasOwnMark(t)
}

// hasOwnMark ignores the mark of a name such as staging%fleet, which the nodes of another namespace
// have set.
func (r *Registry) hasOwnMark(t *cluster.Topic) bool { return t.IsMarked() && r.isPlain(t.Name) }

// Check returns a store.ForeignTopicError if the first-level topic f is foreign. It may block for a
// few seconds, and returns nil if it cannot find out.
func (r *Registry) Check(f string) error {
	if !r.mayBeForeign(f) || r.Belongs(f) {
		return nil
	}
	if r.checked.has(f) && r.cluster.KnownTopic(f) == nil && !r.wasForeign(f) {
		return nil
	}

	r.cluster.BeforeWait()
	ctx, cancel := r.cluster.QueryContext()
	defer cancel()
	if err := r.lookUpIfForeign(ctx, f, false); store.IsForeignTopic(err) {
		return err
	}
	return nil
}

// mayBeForeign reports whether f is a name for which a foreign topic would be refused. Clients
// cannot name any other topic, because their messages go to the default topic in any case.
func (r *Registry) mayBeForeign(f string) bool {
	if !codec.MayBeTopic(f) || (*r.firstTopics.Load())[f].belongs() || f == r.opts.DefaultTopic {
		return false
	}
	reserved, _ := r.cluster.IsReserved(f)
	return !reserved
}

func (r *Registry) wasForeign(f string) bool {
	_, was := r.foreign.Load(f)
	return was
}

// lookUp fetches the route of t, and returns the result of CheckRoute, or errLookup. If the caller
// is about to create a topic that has no route, the brokers are asked too.
func (r *Registry) lookUp(ctx context.Context, t *cluster.Topic, willCreate bool) error {
	f := t.Name
	if at, ok := r.foreign.Load(f); ok && time.Since(at.(time.Time)) < foreignTTL && !r.Belongs(f) {
		return store.ForeignTopicError(f)
	}

	limited, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err := r.cluster.UpdateTopic(limited, t)

	// A foreign topic also loses its route while its brokers are down.
	mayBeHidden := errors.Is(err, remoting.ErrTopicNotExist) && !t.IsRouted() && (willCreate || r.wasForeign(f))
	if mayBeHidden && !r.Belongs(f) && r.cluster.HasUnmarkedCopy(ctx, t) {
		return r.refuseUnlessRegistered(ctx, t)
	}
	if mayBeHidden {
		r.forgetForeign(f)
	}
	if refusal := r.CheckRoute(ctx, t); refusal != nil || err == nil || errors.Is(err, remoting.ErrTopicNotExist) {
		return refusal
	}
	return fmt.Errorf("%w: %w", errLookup, err)
}

// lookUpIfForeign is lookUp for a caller that only has to know whether f is foreign.
func (r *Registry) lookUpIfForeign(ctx context.Context, f string, willCreate bool) error {
	if !r.mayBeForeign(f) {
		return nil
	}
	t := r.cluster.HoldTopic(f, false)
	defer r.cluster.ReleaseTopic(t)
	if err := r.lookUp(ctx, t, willCreate); !errors.Is(err, errLookup) {
		return err
	}
	return nil
}

// CheckRoute returns a store.ForeignTopicError if t, whose route has just been fetched, is foreign.
// Any other error wraps ErrUndecided. The caller must not hold t.CreateLock.
func (r *Registry) CheckRoute(ctx context.Context, t *cluster.Topic) error {
	switch {
	case !r.mayBeForeign(t.Name):
		return nil
	case t.IsRouted() && !r.hasOwnMark(t):
		return r.refuseUnlessRegistered(ctx, t)
	case t.IsRouted():
		r.forgetForeign(t.Name)
	}
	r.checked.add(t.Name)
	return nil
}

// refuseUnlessRegistered decides about a topic that exists without the mark.
func (r *Registry) refuseUnlessRegistered(ctx context.Context, t *cluster.Topic) error {
	select {
	case t.CreateLock <- struct{}{}: // Concurrent callers share one search.
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUndecided, ctx.Err())
	}
	defer func() { <-t.CreateLock }()

	// After the first search, the followers of the registry pick up a new note.
	var err error
	if !r.wasForeign(t.Name) && !r.Belongs(t.Name) {
		err = r.readAllNotes(ctx)
		if err == nil && !r.Belongs(t.Name) {
			syncutil.Sleep(ctx, noteDelay)
			err = r.readAllNotes(ctx)
		}
	}

	switch {
	case r.Belongs(t.Name):
		return nil
	case err != nil:
		return fmt.Errorf("%w: %w", ErrUndecided, err)
	}
	r.foreign.Store(t.Name, time.Now())
	r.raiseForeign(t.Name)
	return store.ForeignTopicError(t.Name)
}

// raiseForeign raises the problem. Its text omits the topic, because /readyz reveals it.
func (r *Registry) raiseForeign(f string) {
	kind := health.RocketMQTopicRefused
	r.opts.Problems.Raise(f, kind.New(kind.Warning+", and is not in staticFirstTopics"), "topic", f)
}

// announce is called when a first-level topic may have come to belong to MQTT.
func (r *Registry) announce(f string) {
	if r.Belongs(f) {
		r.forgetForeign(f)
		r.opts.Changed(f)
	}
}

func (r *Registry) forgetForeign(f string) {
	r.foreign.Delete(f)
	r.opts.Problems.Clear(health.RocketMQTopicRefused, f)
}

// SetStatic replaces the static first-level topics. It ignores and returns those that cannot be
// used.
func (r *Registry) SetStatic(topics []string) (unusable error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(f string) bool {
		err := r.checkStatic(f)
		unusable = errors.Join(unusable, err)
		return err != nil
	})
	r.static.Store(&topics)
	r.applyLists()
	return unusable
}

// Static returns the static first-level topics. The caller must not modify the slice.
func (r *Registry) Static() []string { return *r.static.Load() }

// SetListed sets the first-level topics that the name servers list for Java proxies.
func (r *Registry) SetListed(topics []string) {
	if old := r.listed.Swap(&topics); !slices.Equal(*old, topics) {
		r.applyLists()
	}
}

// applyLists updates firstLevel.listed, and announces the topics that clients can now reach.
func (r *Registry) applyLists() {
	r.listsMu.Lock()
	defer r.listsMu.Unlock()

	listed := map[string]entry{}
	for _, f := range slices.Concat(r.Static(), *r.listed.Load()) {
		listed[f] = entry{}
	}
	r.addFirstTopics(listed)

	for f, known := range *r.firstTopics.Load() {
		if _, isListed := listed[f]; !known.listed.Swap(isListed) && isListed {
			r.cluster.Tasks.Go(func() { r.findRegistered(f) })
		}
	}
}

// restoreMarks marks the owned topics that lack the mark, so that they outlast the registry.
func (r *Registry) restoreMarks(ctx context.Context) {
	if r.cluster.Client.IsProxied() {
		return
	}
	for f, known := range *r.firstTopics.Load() {
		t := r.cluster.KnownTopic(f)
		switch {
		case t == nil || !t.IsPresent() || !known.owned.Load() || f == r.opts.DefaultTopic:
		case t.IsMarked():
			known.markedAt = time.Time{}
		case time.Since(known.markedAt) >= markInterval:
			known.markedAt = time.Now()
			_ = r.cluster.Mark(ctx, t) // The note keeps the topic owned in the meantime.
		}
	}
}
