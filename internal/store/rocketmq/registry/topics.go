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
	maxFirsts    = 1 << 14         // that are known; further ones of other nodes are left out
	makeAtOnce   = 8               // topics that are made for publishes
	refusedFor   = 3 * time.Minute // before RocketMQ is asked again for a topic that it refused
	refusedParts = 64              // of the table of refused topics
	refusedMost  = 64              // topics in one part; while it is full, all others in it count as refused
)

// first is a first level.
type first struct {
	static     bool
	own        atomic.Pointer[cluster.Topic] // its topic, once this process has found or made it
	registered atomic.Bool                   // some node has registered it
	newest     entry                         // its newest note; guarded by Registry.mu; zero: there is none
}

// Open learns which brokers and registered first levels there are, and keeps both up to date until the store closes.
// After an error it may be called again; after a success it does nothing.
func (r *Registry) Open(ctx context.Context) error {
	if r.opened {
		return nil
	}
	if err := r.cluster.Learn(ctx); err != nil {
		return fmt.Errorf("the list of RocketMQ's brokers: %w", err)
	}
	if err := r.checkTopics(); err != nil {
		return err
	}
	r.readAllNotes(ctx)
	r.followNotes()
	r.cluster.KeepUpdated()
	r.opened = true
	return nil
}

// checkTopics checks the options. Its errors are store.ErrTopic, because no waiting helps.
func (r *Registry) checkTopics() error {
	if d := r.opts.DefaultTopic; d != "" && !codec.LegalTopic(d) {
		return fmt.Errorf("%w: defaultTopic: %q cannot be the name of a topic in RocketMQ; use up to 127 letters, digits, - and _", store.ErrTopic, d)
	}
	for _, f := range r.opts.StaticFirstTopics {
		if !codec.LegalTopic(f) {
			return fmt.Errorf("%w: staticFirstTopics: %q cannot be the name of a topic in RocketMQ; use up to 127 letters, digits, - and _", store.ErrTopic, f)
		}
		if reserved, _ := r.cluster.IsReserved(f); reserved {
			return fmt.Errorf("%w: staticFirstTopics: %q is the name of a broker or cluster of RocketMQ; use another one", store.ErrTopic, f)
		}
	}
	return nil
}

// FindPlace returns the queue for publishes to an MQTT topic. It may wait for name servers, or until a topic is made,
// at most QueueFailover. Errors are store.ErrTopic, store.ErrAway and store.ErrClosed. For known topics it takes no
// lock and allocates nothing.
func (r *Registry) FindPlace(topic string) (*cluster.Queue, error) {
	if home := r.findHome(codec.FirstLevel(topic)); home != nil {
		if q := r.opts.Choose(topic, home.Writable()); q != nil {
			return q, nil
		}
	}
	r.cluster.BeforeWait()
	return r.findOrMakePlace(topic)
}

// findHome returns the RocketMQ topic of a first level; nil: settleTopic has to find or make it.
func (r *Registry) findHome(f string) *cluster.Topic {
	if e := (*r.firsts.Load())[f]; e != nil {
		if own := e.own.Load(); own != nil {
			return own
		}
	}
	if r.mayOwn(f) {
		return nil
	}
	return r.fallback.Load()
}

// mayOwn reports whether a first level has a topic of its own, or would get one if RocketMQ agreed.
func (r *Registry) mayOwn(f string) bool {
	if !codec.LegalTopic(f) || f == r.opts.DefaultTopic {
		return false
	}
	if reserved, known := r.cluster.IsReserved(f); reserved || !known {
		return !known
	}
	if (*r.firsts.Load())[f] == nil && int(r.count.Load()) >= r.opts.MaxFirstTopics {
		if !r.toldFull.Swap(true) {
			r.cluster.Log.Warn("new first levels share defaultTopic: there are too many", "topic", f, "limit", r.opts.MaxFirstTopics, "key", "maxFirstTopics",
				"hint", "raise it, or look for clients that make up first levels")
		}
		return false
	}
	return !r.isRefused(f)
}

// findOrMakePlace is FindPlace for topics that are not known, or take no messages.
func (r *Registry) findOrMakePlace(topic string) (*cluster.Queue, error) {
	if r.cluster.Context.Err() != nil {
		return nil, store.ErrClosed
	}
	ctx, cancel := context.WithTimeout(r.cluster.Context, r.opts.QueueFailover)
	defer cancel()
	home, err := r.settleTopic(ctx, codec.FirstLevel(topic))
	switch {
	case err == nil:
	case r.cluster.Context.Err() != nil:
		return nil, store.ErrClosed
	case errors.Is(err, store.ErrTopic):
		return nil, err
	default:
		return nil, cluster.AwayError(codec.FirstLevel(topic), err)
	}
	if q := r.opts.Choose(topic, home.Writable()); q != nil {
		return q, nil
	}
	return nil, cluster.AwayError(home.Name, errors.New("no broker takes its messages"))
}

// settleTopic finds or makes the topic for messages of a first level, and returns when it takes messages.
func (r *Registry) settleTopic(ctx context.Context, f string) (*cluster.Topic, error) {
	if !r.cluster.KnowsBrokers() {
		if err := r.cluster.FetchBrokers(ctx); err != nil {
			return nil, err
		}
	}
	if r.mayOwn(f) {
		own, err := r.makeOwn(ctx, f)
		if !errors.Is(err, cluster.ErrRefused) {
			return own, err
		}
	}
	return r.makeDefault(ctx, f)
}

// makeOwn finds or makes the topic of a first level. Concurrent callers do it once. The error is cluster.ErrRefused if
// its messages go to the default topic.
func (r *Registry) makeOwn(ctx context.Context, f string) (*cluster.Topic, error) {
	t := r.cluster.HoldTopic(f, false)
	defer r.cluster.ReleaseTopic(t)
	isNew, err := r.makeOwnAlone(ctx, f, t)
	if err != nil {
		return nil, err
	}
	if isNew {
		r.opts.Changed(f) // filters whose first level is a wildcard find it now
	}
	return t, nil
}

func (r *Registry) makeOwnAlone(ctx context.Context, f string, t *cluster.Topic) (isNew bool, err error) {
	end, err := r.beginMaking(ctx, t)
	if err != nil {
		return false, err
	}
	defer end()
	if !r.mayOwn(f) {
		return false, cluster.ErrRefused // meanwhile it was refused, or there are too many
	}
	if e := (*r.firsts.Load())[f]; e != nil && e.own.Load() == t && len(t.Writable()) > 0 {
		return false, nil
	}
	if err := r.cluster.EnsureTopicLocked(ctx, t); err != nil {
		if errors.Is(err, cluster.ErrRefused) {
			r.noteRefused(f, err)
		}
		return false, err
	}
	if (*r.firsts.Load())[f] == nil { // a broker that has just started may have brought a topic of this name
		if err := r.cluster.FetchBrokers(ctx); err != nil {
			return false, err
		}
		if reserved, _ := r.cluster.IsReserved(f); reserved {
			return false, cluster.ErrRefused
		}
	}
	if isNew, err = r.register(ctx, f); err != nil {
		return false, err
	}
	r.knowFirst(f).own.Store(t)
	return isNew, nil
}

// DisownTopics sends new messages of these first levels to the default topic, because brokers or clusters have their
// names.
func (r *Registry) DisownTopics(names map[string]struct{}) {
	for f, known := range *r.firsts.Load() {
		if _, reserved := names[f]; reserved && known.own.Swap(nil) != nil {
			r.cluster.Log.Warn("a topic has the name of a broker or cluster: new messages go to defaultTopic", "topic", f, "default", r.opts.DefaultTopic,
				"hint", "give the broker or cluster another name")
		}
	}
}

// makeDefault finds or makes the default topic, for messages of the first level f.
func (r *Registry) makeDefault(ctx context.Context, f string) (*cluster.Topic, error) {
	name := r.opts.DefaultTopic
	if name == "" {
		return nil, fmt.Errorf("%w: first level %q has no topic in RocketMQ and gets none; create it, or set defaultTopic", store.ErrTopic, f)
	}
	noDefault := fmt.Errorf("%w: topic %q of RocketMQ, the default for first levels without one, does not exist and may not be created; "+
		"create it with mqadmin updateTopic", store.ErrTopic, name)
	if r.isRefused(name) {
		return nil, noDefault
	}
	t := r.cluster.HoldTopic(name, true)
	defer r.cluster.ReleaseTopic(t)
	end, err := r.beginMaking(ctx, t)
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

// beginMaking waits until no other goroutine makes the topic, and few make any.
func (r *Registry) beginMaking(ctx context.Context, t *cluster.Topic) (end func(), err error) {
	for _, gate := range []chan struct{}{t.Making, r.making} {
		select {
		case gate <- struct{}{}:
		case <-ctx.Done():
			if gate == r.making {
				<-t.Making
			}
			return nil, fmt.Errorf("topic %q waits for others that are being made: %w", t.Name, ctx.Err())
		}
	}
	return func() { <-r.making; <-t.Making }, nil
}

// TopicsOf returns the RocketMQ topics that can have messages which filter matches. They need not exist.
func (r *Registry) TopicsOf(filter string) []string {
	if filter == store.P2P {
		return r.P2PTopics()
	}
	var list []string
	f, all := codec.FirstLevelOfFilter(filter)
	if all {
		list = slices.Collect(maps.Keys(*r.firsts.Load()))
	} else if r.mayBeIn(f) {
		list = append(list, f)
	}
	if d := r.opts.DefaultTopic; d != "" && !slices.Contains(list, d) {
		list = append(list, d)
	}
	return list
}

// mayBeIn reports whether the topic f can have clients' messages. A broker's or cluster's topic has some if clients
// used the name before the broker came.
func (r *Registry) mayBeIn(f string) bool {
	reserved, _ := r.cluster.IsReserved(f)
	return codec.LegalTopic(f) && (!reserved || (*r.firsts.Load())[f] != nil)
}

// AddFirstLevel makes a first level known, so that filters find it whose first level is a wildcard.
func (r *Registry) AddFirstLevel(f string) {
	for _, fresh := range r.addFirsts(map[string]entry{f: {}}) {
		r.findRegistered(fresh)
	}
}

// knowFirst finds or adds a first level.
func (r *Registry) knowFirst(f string) *first {
	r.addFirsts(map[string]entry{f: {}})
	return (*r.firsts.Load())[f]
}

// addFirsts adds first levels with their newest notes. It returns those that were not known.
func (r *Registry) addFirsts(entries map[string]entry) (fresh []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	firsts := *r.firsts.Load()
	for f := range entries {
		if firsts[f] == nil {
			fresh = append(fresh, f)
		}
	}
	if len(fresh) > 0 {
		firsts = maps.Clone(firsts)
		for _, f := range fresh {
			firsts[f] = &first{}
		}
		r.count.Add(int32(len(fresh)))
		r.firsts.Store(&firsts)
	}
	for f, e := range entries {
		if first := firsts[f]; e.at > first.newest.at {
			first.newest = e
			first.registered.Store(true)
		}
	}
	return fresh
}

// P2PTopics returns the RocketMQ topics that store.P2P stands for.
func (r *Registry) P2PTopics() []string {
	list := slices.Clone(r.opts.StaticFirstTopics)
	if listed := r.listed.Load(); listed != nil {
		list = append(list, *listed...)
	}
	if d := r.opts.DefaultTopic; d != "" && len(list) > 0 { // the default topic is followed with any other
		list = append(list, d)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// OwnsTopic reports whether messages of a first level go to the RocketMQ topic of its name. Until the first one is
// sent, this is a guess.
func (r *Registry) OwnsTopic(first string) bool {
	if home := r.findHome(first); home != nil {
		return home.Name == first
	}
	return r.mayOwn(first)
}
