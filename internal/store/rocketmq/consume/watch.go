package consume

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Watch follows the topics that messages for filter may be in; see store.Store.
func (c *Consumer) Watch(filter string) ([]store.Position, error) {
	if filter == store.P2P {
		return c.watchP2P(), nil
	}
	owed := c.tail.countWatch(filter, 1, c.now())
	v, err := c.followAll(c.registry.TopicsOf(filter), owed)
	if err != nil {
		c.Unwatch(filter)
		return nil, err
	}
	return v, nil
}

// Unwatch ends a Watch.
func (c *Consumer) Unwatch(filter string) {
	if filter != store.P2P {
		c.tail.countWatch(filter, -1, 0)
	}
}

// countWatch adds by to the watches of filter. owed is since when others watch filters whose first level is a wildcard,
// Unix milliseconds; 0: nobody does.
func (t *tail) countWatch(filter string, by int, now int64) (owed int64) {
	first, all := codec.FirstLevelOfFilter(filter)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all > 0 {
		owed = t.since
	}
	if all {
		if t.all == 0 {
			t.since = now
		}
		t.all += by
		return owed
	}
	if t.first[first] += by; t.first[first] == 0 {
		delete(t.first, first)
	}
	return owed
}

// isWatchedLocked reports whether somebody watches messages that may be in the RocketMQ topic. The caller holds tail.mu.
func (c *Consumer) isWatchedLocked(topic string) bool {
	t := &c.tail
	return t.all > 0 || t.first[topic] > 0 || topic == c.opts.DefaultTopic && len(t.first) > 0
}

// followAll follows topics, and returns where the queues begin that answer. countWatch returns owed.
func (c *Consumer) followAll(topics []string, owed int64) ([]store.Position, error) {
	const together = 16
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		v    []store.Position
		errs error
		slot = make(chan struct{}, together)
	)
	one := func(topic string) {
		begun, err := c.followTopic(topic, c.now(), owed)
		mu.Lock()
		defer mu.Unlock()
		v = append(v, begun...)
		errs = errors.Join(errs, err)
	}
	for _, topic := range topics {
		if len(topics) == 1 {
			one(topic)
			break
		}
		slot <- struct{}{}
		wg.Go(func() {
			one(topic)
			<-slot
		})
	}
	wg.Wait()
	return v, errs
}

// followTopic follows a topic from before the call on. If the end of a queue is not known, it begins with messages that
// were stored from since on, Unix milliseconds.
func (c *Consumer) followTopic(topic string, since, owed int64) ([]store.Position, error) {
	f, mine := c.tail.enterFollowing(c, topic, since)
	if f == nil {
		return nil, store.ErrClosed
	}
	if mine {
		if f.err = c.setUpFollowing(f, owed); f.err != nil {
			c.tail.leaveFollowing(f)
		}
		close(f.ready)
	}
	select {
	case <-f.ready:
	case <-c.cluster.Context.Done():
		return nil, store.ErrClosed
	}
	if f.err != nil {
		return nil, f.err
	}
	if !mine {
		c.beginNew(f)
	}
	return f.positions(), nil
}

// beginNew waits until the followers of new queues have begun, except for brokers that do not answer. Else a client
// that subscribes to a new topic would get older messages as new ones.
func (c *Consumer) beginNew(f *following) {
	c.followRoute(f)
	some := f.findBeginning()
	if len(some) == 0 {
		return
	}
	ctx, cancel := c.cluster.AskContext()
	defer cancel()
	beginAll(some, func(fo *follower) {
		select {
		case <-fo.tried:
		case <-ctx.Done():
		}
		if !fo.hasBegun() {
			return
		}
		if end, err := c.logs.FindEnd(ctx, fo.q); err == nil { // others watched before, so it begins earlier
			fo.notePassed(end)
		}
	})
}

// findBeginning returns the followers that have not begun yet.
func (f *following) findBeginning() (some []*follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fo := range f.followers {
		select {
		case <-fo.tried:
		default:
			some = append(some, fo)
		}
	}
	return some
}

// enterFollowing returns the following of a topic. If mine, the caller sets it up.
func (t *tail) enterFollowing(c *Consumer, topic string, since int64) (f *following, mine bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, false
	}
	if f := t.topics[topic]; f != nil {
		f.idle = time.Time{}
		return f, false
	}
	f = &following{topic: topic, since: since, ready: make(chan struct{}), followers: map[store.Queue]*follower{}, orders: map[*cluster.Broker]*ordering{}}
	f.ctx, f.stop = context.WithCancel(c.cluster.Context)
	f.before = t.left[topic]
	delete(t.left, topic)
	t.topics[topic] = f
	return f, true
}

// leaveFollowing ends a following.
func (t *tail) leaveFollowing(f *following) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.topics[f.topic] == f {
		delete(t.topics, f.topic)
		t.left[f.topic] = f
	}
	f.stop()
}

// awaitFormer waits until the former following has ended.
func (f *following) awaitFormer() {
	if b := f.before; b != nil {
		b.mu.Lock()   // from here on it starts nothing
		b.mu.Unlock() //nolint:staticcheck // it is waited for
		b.running.Wait()
		f.before = nil
	}
}

// setUpFollowing begins at the ends of all queues, by a route that it fetches now. If a filter whose first level is a
// wildcard finds the topic, and this node did not know of it, it begins with messages that were stored since owed; but
// the new subscription gets only later ones. If name servers do not answer, the known route has to do.
func (c *Consumer) setUpFollowing(f *following, owed int64) error {
	f.awaitFormer()
	ctx, cancel := c.cluster.AskContext()
	defer cancel()
	r, err := c.cluster.FetchTopic(ctx, f.topic)
	switch {
	case err == nil:
	case errors.Is(err, remoting.ErrTopicNotExist):
		return nil // its queues begin when they exist: RouteChanged
	default:
		if r = c.cluster.KnownTopic(f.topic); r == nil {
			return errors.Join(store.ErrAway, err)
		}
	}
	fresh := c.askEnds(ctx, f, r.Queues())
	if owed > 0 && c.registry.IsRegistered(ctx, f.topic) { // this comes after the ends: a topic that is not registered has no messages of nodes below them
		beginAll(fresh, func(fo *follower) { fo.beginBefore(ctx, owed) })
	} else {
		beginAll(fresh, func(fo *follower) { fo.beginAt(fo.end) })
	}
	f.startFollowers(c)
	c.cluster.Tasks.Go(func() { c.registry.RegisterSubscribed(f.topic) })
	return nil
}

// askEnds makes the followers of queues, and returns those whose ends are known. The others go on trying.
func (c *Consumer) askEnds(ctx context.Context, f *following, queues []*cluster.Queue) (known []*follower) {
	var all []*follower
	for _, q := range queues {
		if fo := f.addFollower(c, q); fo != nil {
			all = append(all, fo)
		}
	}
	beginAll(all, func(fo *follower) {
		if err := fo.askEnd(ctx); err != nil {
			fo.noteAway(err)
		}
	})
	return slices.DeleteFunc(all, func(fo *follower) bool { return fo.end.Offset < 0 })
}

// beginAll calls f for all, side by side.
func beginAll(all []*follower, f func(*follower)) {
	var wg sync.WaitGroup
	for _, fo := range all {
		wg.Go(func() { f(fo) })
	}
	wg.Wait()
}

// addFollower makes the follower of q; nil: there is one.
func (f *following) addFollower(c *Consumer, q *cluster.Queue) *follower {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.followers[q.Key] != nil {
		return nil
	}
	if f.orders[q.Broker] == nil {
		f.orders[q.Broker] = newOrdering(c, q.Spread)
	}
	fo := c.newFollower(c.logs.LogOf(q), f.since, f.orders[q.Broker])
	f.followers[q.Key] = fo
	return fo
}

// startFollowers starts the followers that do not run yet.
func (f *following) startFollowers(c *Consumer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fo := range f.followers {
		if !fo.started && f.ctx.Err() == nil {
			fo.started = true
			f.running.Add(1)
			c.cluster.Tasks.Go(func() {
				defer f.running.Done()
				fo.follow(f.ctx)
			})
		}
	}
}

// positions returns where the followers are that have begun. A message whose publisher was told lies below, even if the
// follower has not read it yet.
func (f *following) positions() []store.Position {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := make([]store.Position, 0, len(f.followers))
	for _, fo := range f.followers {
		if fo.hasBegun() {
			v = append(v, store.Position{Queue: fo.q.Key, Offset: max(fo.next.Load(), fo.passed.Load(), fo.c.opts.NotifiedUpTo(fo.q.Queue))})
		}
	}
	return v
}

// RouteChanged follows the new queues of a topic. If a filter whose first level is a wildcard is watched, it follows
// the topic too.
func (c *Consumer) RouteChanged(topic string) {
	t := &c.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	since := t.since
	switch f := t.topics[topic]; {
	case t.closed:
	case f != nil:
		c.cluster.Tasks.Go(func() { c.followNew(f) })
	case t.all > 0:
		c.cluster.Tasks.Go(func() { c.followFound(topic, since) })
	}
}

// followNew follows queues that are new since f began. They begin with messages that were stored since then, because
// some may be older than the route.
func (c *Consumer) followNew(f *following) {
	select {
	case <-f.ready:
	case <-f.ctx.Done():
		return
	}
	if f.err == nil {
		c.followRoute(f)
	}
}

// followRoute follows all known queues of f's topic.
func (c *Consumer) followRoute(f *following) {
	r := c.cluster.KnownTopic(f.topic)
	if r == nil {
		return
	}
	for _, q := range r.Queues() {
		f.addFollower(c, q)
	}
	f.startFollowers(c)
}

// followFound follows a topic that is new, or was not known, while filters were watched that find it.
func (c *Consumer) followFound(topic string, since int64) {
	f, mine := c.tail.enterFollowing(c, topic, since)
	if f == nil {
		return
	}
	if mine {
		f.awaitFormer()
		close(f.ready)
	}
	c.followNew(f)
}

// close ends all followings. Their goroutines save where they were.
func (t *tail) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, f := range t.topics {
		f.stop()
	}
}
