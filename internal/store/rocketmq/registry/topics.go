package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	// Limit on known first-level topics; further registrations by other nodes are ignored.
	maxKnownFirstTopics  = 1 << 14
	maxConcurrentCreates = 8 // limit on topics that are created concurrently for publishes
	// Delay before retrying the creation of a topic that RocketMQ refused.
	refusalTTL = 3 * time.Minute
)

// firstLevel holds the state of one first-level topic.
type firstLevel struct {
	owned, listed atomic.Bool // see belong.go
	// The dedicated RocketMQ topic, once this process has found or created it.
	own        atomic.Pointer[cluster.Topic]
	isUnusual  atomic.Bool // whether isPlain is false; valid once own is set
	registered atomic.Bool // whether any node has registered it
	// The newest registry note; zero if there is none; guarded by Registry.mu.
	newest entry
	// When restoreMarks last tried to mark the topic; used only by the goroutine of Renew.
	markedAt time.Time
}

// Open fetches the broker list and the registered first-level topics, and keeps both up to date
// until the store closes. It may be called again after an error. After a success, further calls do
// nothing.
func (r *Registry) Open(ctx context.Context) error {
	if r.opened {
		return nil
	}
	if err := r.cluster.DiscoverBrokers(ctx); err != nil {
		return fmt.Errorf("fetch the RocketMQ broker list: %w", err)
	}
	if err := r.checkTopics(); err != nil {
		return err
	}
	r.loadNotes(ctx)
	r.followQueues()
	r.cluster.KeepUpdated()
	r.opened = true
	return nil
}

// checkTopics validates the configured topic names. Its errors wrap store.ErrTopic, which tells the
// caller that retrying will not help.
func (r *Registry) checkTopics() error {
	if d := r.opts.DefaultTopic; d != "" && !codec.LegalTopic(d) {
		return fmt.Errorf("%w: defaultTopic: %q is not a valid RocketMQ topic name; use up to 127 letters, digits, - and _",
			store.ErrTopic, d)
	}
	for _, f := range r.Static() {
		if err := r.checkStatic(f); err != nil {
			return err
		}
	}
	return nil
}

func (r *Registry) checkStatic(f string) error {
	if !codec.MayBeTopic(f) {
		return fmt.Errorf("%w: staticFirstTopics: %q is not a valid RocketMQ topic name; use up to 127 letters, digits, - and _",
			store.ErrTopic, f)
	}
	if reserved, _ := r.cluster.IsReserved(f); reserved {
		return fmt.Errorf("%w: staticFirstTopics: %q is the name of a RocketMQ broker or cluster; choose a different name",
			store.ErrTopic, f)
	}
	return nil
}

// isPlain reports whether any client may have a RocketMQ topic with this name created.
func (r *Registry) isPlain(f string) bool {
	if r.opts.PercentFirstTopics {
		return codec.LegalPercentTopic(f)
	}
	return codec.LegalTopic(f)
}

// SelectQueue returns the queue for publishes to an MQTT topic. It may block for up to
// QueueFailover while it queries the name servers or creates a topic. It fails if the topic is not
// allowed, RocketMQ is unavailable or the store is closed. For a known topic it takes no lock and
// does not allocate.
func (r *Registry) SelectQueue(topic string) (*cluster.Queue, error) {
	if target := r.cachedTopic(codec.FirstLevel(topic)); target != nil {
		if q := r.opts.Choose(topic, target.Writable()); q != nil {
			return q, nil
		}
	}
	r.cluster.BeforeWait()
	return r.selectQueueSlow(topic)
}

// KnownTopicOf returns the RocketMQ topic that an MQTT topic is published to, or nil if SelectQueue
// has not found one. It takes no lock.
func (r *Registry) KnownTopicOf(topic string) *cluster.Topic {
	return r.cachedTopic(codec.FirstLevel(topic))
}

// cachedTopic returns the RocketMQ topic of a first-level topic, or nil if resolveTopic has to find
// or create it first.
func (r *Registry) cachedTopic(f string) *cluster.Topic {
	if e := (*r.firstTopics.Load())[f]; e.belongs() {
		if own := e.own.Load(); own != nil && (!e.isUnusual.Load() || r.allReadUnusualTopics()) {
			return own
		}
	}
	if r.isOrdinary(f) && (r.mayCreate(f) || !r.isKnownAbsent(f)) {
		return nil
	}
	return r.fallback.Load()
}

// isOrdinary reports whether a RocketMQ topic named f would get the messages of that first-level
// topic, or cause their refusal. All other names go to the default topic.
func (r *Registry) isOrdinary(f string) bool {
	if reserved, _ := r.cluster.IsReserved(f); reserved || !codec.MayBeTopic(f) || f == r.opts.DefaultTopic {
		return false
	}
	return r.isPlain(f) || !r.Belongs(f) || r.allReadUnusualTopics()
}

// mayCreate reports whether this node would try to create the RocketMQ topic of an ordinary name.
func (r *Registry) mayCreate(f string) bool {
	switch {
	case (*r.firstTopics.Load())[f].belongs():
	case !r.isPlain(f):
		return false
	case int(r.count.Load()) >= r.opts.MaxFirstTopics:
		if !r.warnedFull.Swap(true) {
			r.cluster.Log.Warn("too many first-level topics; new ones share defaultTopic", "topic", f,
				"limit", r.opts.MaxFirstTopics, "key", "maxFirstTopics",
				"hint", "raise the limit, or look for clients that generate many different first-level topics")
		}
		return false
	}
	return !r.refused.has(f)
}

// canHaveOwnTopic reports whether a first-level topic has its own RocketMQ topic, or would get one
// if RocketMQ allowed its creation.
func (r *Registry) canHaveOwnTopic(f string) bool {
	if !r.isOrdinary(f) {
		return false
	}
	t := r.cluster.KnownTopic(f)
	return (t != nil && t.IsPresent() && r.Belongs(f)) || r.mayCreate(f)
}

// selectQueueSlow is the slow path of SelectQueue, for topics that are unknown or have no writable
// queue.
func (r *Registry) selectQueueSlow(topic string) (*cluster.Queue, error) {
	if r.cluster.Context.Err() != nil {
		return nil, store.ErrClosed
	}
	ctx, cancel := context.WithTimeout(r.cluster.Context, r.opts.QueueFailover)
	defer cancel()
	target, err := r.resolveTopic(ctx, codec.FirstLevel(topic))
	switch {
	case err == nil:
	case r.cluster.Context.Err() != nil:
		return nil, store.ErrClosed
	case errors.Is(err, store.ErrTopic):
		return nil, err
	default:
		return nil, cluster.UnavailableError(codec.FirstLevel(topic), err)
	}
	if q := r.opts.Choose(topic, target.Writable()); q != nil {
		return q, nil
	}
	return nil, cluster.UnavailableError(target.Name, errors.New("no broker accepts its messages"))
}

// resolveTopic finds or creates the RocketMQ topic for a first-level topic, and waits until it is
// writable.
func (r *Registry) resolveTopic(ctx context.Context, f string) (*cluster.Topic, error) {
	if !r.cluster.KnowsBrokers() {
		if err := r.cluster.FetchBrokers(ctx); err != nil {
			return nil, err
		}
	}

	if r.isOrdinary(f) {
		if own, err := r.findOwnTopic(ctx, f); own != nil || err != nil {
			return own, err
		}
	}
	return r.ensureDefaultTopic(ctx, f)
}

// findOwnTopic is resolveTopic for an ordinary name, but returns nil instead of the default topic.
func (r *Registry) findOwnTopic(ctx context.Context, f string) (*cluster.Topic, error) {
	if err := r.checkUsable(f); err != nil {
		return nil, err
	}
	if !r.mayCreate(f) {
		return r.findExisting(ctx, f)
	}

	if err := r.lookUpIfForeign(ctx, f, true); err != nil {
		return nil, err
	}
	if own, err := r.ensureOwnTopic(ctx, f); !errors.Is(err, cluster.ErrRefused) {
		return own, err
	}
	return r.findExisting(ctx, f) // The topic may exist although it cannot be created or used.
}

// ensureOwnTopic finds or creates the dedicated RocketMQ topic of a first-level topic. Concurrent
// callers create it only once. It returns cluster.ErrRefused if this node can do neither.
func (r *Registry) ensureOwnTopic(ctx context.Context, f string) (*cluster.Topic, error) {
	t := r.cluster.HoldTopic(f, false)
	defer r.cluster.ReleaseTopic(t)
	isNew, err := r.ensureOwnTopicExclusive(ctx, f, t)
	if errors.Is(err, errUnmarked) {
		err = r.refuseUnlessRegistered(ctx, t)
		if err == nil {
			isNew, err = r.ensureOwnTopicExclusive(ctx, f, t)
		}
	}
	if err != nil {
		return nil, err
	}
	if isNew {
		r.announce(f) // Filters that begin with a wildcard now cover the topic.
	}
	return t, nil
}

// errUnmarked means that somebody else has created a topic since it was looked up.
var errUnmarked = errors.New("the topic was not created by this node")

func (r *Registry) ensureOwnTopicExclusive(ctx context.Context, f string, t *cluster.Topic) (isNew bool, err error) {
	end, err := r.lockCreation(ctx, t)
	if err != nil {
		return false, err
	}
	defer end()
	if !r.canHaveOwnTopic(f) {
		// While this call waited, the topic was refused or the limit was reached.
		return false, cluster.ErrRefused
	}
	if e := (*r.firstTopics.Load())[f]; e.belongs() && e.own.Load() == t && len(t.Writable()) > 0 {
		return false, nil
	}
	if err := r.cluster.EnsureTopicLocked(ctx, t); err != nil {
		if errors.Is(err, cluster.ErrRefused) && !t.IsRouted() {
			r.noteRefused(f, err)
		}
		return false, err
	}
	// A broker that has just started may have created an internal topic with this name.
	if (*r.firstTopics.Load())[f] == nil {
		if err := r.cluster.FetchBrokers(ctx); err != nil {
			return false, err
		}
		if reserved, _ := r.cluster.IsReserved(f); reserved {
			return false, cluster.ErrRefused
		}
	}
	if !r.Belongs(f) {
		return false, errUnmarked
	}
	isNew, err = r.register(ctx, f)
	if err != nil {
		return false, err
	}
	known := (*r.firstTopics.Load())[f]
	known.isUnusual.Store(!r.isPlain(f))
	known.own.Store(t)
	return isNew, nil
}

// DisownTopics redirects new messages under the given first-level topics to the default topic. The
// names now belong to brokers or clusters, and RocketMQ uses topics with such names internally.
func (r *Registry) DisownTopics(names map[string]struct{}) {
	for f, known := range *r.firstTopics.Load() {
		if _, reserved := names[f]; reserved && known.own.Swap(nil) != nil {
			r.cluster.Log.Warn("a topic has the name of a broker or cluster; new messages go to defaultTopic",
				"topic", f, "default", r.opts.DefaultTopic,
				"hint", "rename the broker or cluster")
		}
	}
}

// ensureDefaultTopic finds or creates the default topic, for messages under the first-level topic
// f.
func (r *Registry) ensureDefaultTopic(ctx context.Context, f string) (*cluster.Topic, error) {
	name := r.opts.DefaultTopic
	if name == "" {
		return nil, store.FirstLevelError(f)
	}
	noDefault := fmt.Errorf("%w: the default RocketMQ topic %q does not exist and may not be created; "+
		"create it with mqadmin updateTopic", store.ErrTopic, name)
	if r.refused.has(name) {
		return nil, noDefault
	}
	t := r.cluster.HoldTopic(name, true)
	defer r.cluster.ReleaseTopic(t)
	end, err := r.lockCreation(ctx, t)
	if err != nil {
		return nil, err
	}
	defer end()
	if r.fallback.Load() == t && len(t.Writable()) > 0 {
		return t, nil
	}
	if err := r.cluster.EnsureTopicLocked(ctx, t); errors.Is(err, cluster.ErrRefused) {
		r.noteRefused(name, err)
		return nil, noDefault
	} else if err != nil {
		return nil, err
	}
	r.fallback.Store(t)
	return t, nil
}

// lockCreation acquires the topic's creation lock and one of the slots for concurrent creations.
// The returned function releases both.
func (r *Registry) lockCreation(ctx context.Context, t *cluster.Topic) (end func(), err error) {
	for _, gate := range []chan struct{}{t.CreateLock, r.createSlots} {
		select {
		case gate <- struct{}{}:
		case <-ctx.Done():
			if gate == r.createSlots {
				<-t.CreateLock
			}
			return nil, fmt.Errorf("topic %q is waiting for the creation of other topics: %w", t.Name, ctx.Err())
		}
	}
	return func() { <-r.createSlots; <-t.CreateLock }, nil
}

// TopicsOf returns the RocketMQ topics that may contain messages matching filter. The topics do not
// necessarily exist, and one that filter names does not necessarily belong to MQTT.
func (r *Registry) TopicsOf(filter string) []string {
	if filter == store.P2P {
		return r.P2PTopics()
	}
	var list []string
	f, all := codec.FirstLevelOfFilter(filter)
	if all {
		for name, known := range *r.firstTopics.Load() {
			if known.belongs() {
				list = append(list, name)
			}
		}
	} else if r.canHoldClientMessages(f) {
		list = append(list, f)
	}
	if d := r.opts.DefaultTopic; d != "" && !slices.Contains(list, d) {
		list = append(list, d)
	}
	return list
}

// canHoldClientMessages reports whether the RocketMQ topic f may contain client messages. A topic
// named after a broker or cluster contains them only if clients used the name before the broker or
// cluster appeared.
func (r *Registry) canHoldClientMessages(f string) bool {
	reserved, _ := r.cluster.IsReserved(f)
	return (codec.MayBeTopic(f) && !reserved) || (*r.firstTopics.Load())[f] != nil
}

// Knows reports whether a first-level topic belongs to MQTT or once did. It takes no lock.
func (r *Registry) Knows(f string) bool { return (*r.firstTopics.Load())[f] != nil }

// KnownTopics returns the default topic, and the topics for which Knows is true.
func (r *Registry) KnownTopics() []string {
	list := slices.Collect(maps.Keys(*r.firstTopics.Load()))
	if d := r.opts.DefaultTopic; d != "" {
		list = append(list, d)
	}
	return list
}

// addFirstTopics adds first-level topics and records their newest notes. It returns the topics that
// were not known yet, or not as owned.
func (r *Registry) addFirstTopics(entries map[string]entry) (added []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	topics := *r.firstTopics.Load()
	var unknown []string
	for f, e := range entries {
		if topics[f] == nil {
			unknown = append(unknown, f)
		}
		if topics[f] == nil || (e.owned && !topics[f].owned.Load()) {
			added = append(added, f)
		}
	}
	if len(unknown) > 0 {
		topics = maps.Clone(topics)
		for _, f := range unknown {
			topics[f] = &firstLevel{}
		}
		r.firstTopics.Store(&topics)
	}
	for f, e := range entries {
		first := topics[f]
		if e.supersedes(first.newest) && (e.owned || !first.owned.Load()) {
			first.newest = e
			if !first.owned.Swap(e.owned) && e.owned && !first.listed.Load() {
				r.count.Add(1)
			}
			first.registered.Store(first.registered.Load() || e.at > 0)
		}
	}
	return added
}

// P2PTopics returns the RocketMQ topics that the pseudo-filter store.P2P covers.
func (r *Registry) P2PTopics() []string {
	list := slices.Concat(r.Static(), *r.consumed.Load())
	// The default topic is consumed whenever any other topic is.
	if d := r.opts.DefaultTopic; d != "" && len(list) > 0 {
		list = append(list, d)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// OwnsTopic reports whether messages under a first-level topic go to the RocketMQ topic of the same
// name. Until the first such message is sent, the result is a prediction.
func (r *Registry) OwnsTopic(first string) bool {
	if target := r.cachedTopic(first); target != nil {
		return target.Name == first
	}
	return r.canHaveOwnTopic(first)
}
