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

// Watch starts tailing the topics that may contain messages matching filter; see store.Store.
func (s *Source) Watch(filter string) ([]store.Position, error) {
	if filter == store.P2P {
		return s.watchP2P(), nil
	}
	wildcardSince := s.tail.countWatch(filter, 1, s.now())
	v, err := s.tailAll(s.registry.TopicsOf(filter), wildcardSince)
	if err != nil {
		s.Unwatch(filter)
		return nil, err
	}
	return v, nil
}

// Unwatch undoes one call to Watch.
func (s *Source) Unwatch(filter string) {
	if filter != store.P2P {
		s.tail.countWatch(filter, -1, 0)
	}
}

// countWatch adds delta to the number of watches of filter. If watches with a leading wildcard
// already existed, it returns the time at which they began, in Unix milliseconds. Otherwise it
// returns 0.
func (t *tail) countWatch(filter string, delta int, now int64) (wildcardSince int64) {
	first, all := codec.FirstLevelOfFilter(filter)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.wildcardWatches > 0 {
		wildcardSince = t.wildcardSince
	}
	if all {
		if t.wildcardWatches == 0 {
			t.wildcardSince = now
		}
		t.wildcardWatches += delta
		return wildcardSince
	}
	t.literalWatches[first] += delta
	if t.literalWatches[first] == 0 {
		delete(t.literalWatches, first)
	}
	return wildcardSince
}

// isWatchedLocked reports whether any watched filter may match messages in the RocketMQ topic. The
// caller must hold tail.mu.
func (s *Source) isWatchedLocked(topic string) bool {
	t := &s.tail
	return t.wildcardWatches > 0 || t.literalWatches[topic] > 0 || (topic == s.opts.DefaultTopic && len(t.literalWatches) > 0)
}

// tailAll starts tailing the topics, and returns the start positions of the queues that are
// reachable. wildcardSince is the result of countWatch.
func (s *Source) tailAll(topics []string, wildcardSince int64) ([]store.Position, error) {
	const concurrency = 16
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		v    []store.Position
		errs error
		slot = make(chan struct{}, concurrency)
	)
	one := func(topic string) {
		begun, err := s.tailTopic(topic, s.now(), wildcardSince)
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

// tailTopic makes sure that a topic is tailed, starting no later than this call, and returns the
// start positions. If the end of a queue cannot be fetched, its tailer starts at the store time
// given by the since argument, in Unix milliseconds.
func (s *Source) tailTopic(topic string, since, wildcardSince int64) ([]store.Position, error) {
	f, created := s.tail.getOrAddTopic(s, topic, since)
	if f == nil {
		return nil, store.ErrClosed
	}
	if created {
		f.err = s.setUpTopic(f, wildcardSince)
		if f.err != nil {
			s.tail.removeTopic(s, f)
		}
		close(f.ready)
	}
	select {
	case <-f.ready:
	case <-s.cluster.Context.Done():
		return nil, store.ErrClosed
	}
	if f.err != nil {
		return nil, f.err
	}
	if !created {
		s.beginNew(f)
	}
	return f.positions(), nil
}

// beginNew waits until the tailers of new queues have begun, except on unresponsive brokers.
// Otherwise a client that subscribes to a new topic would receive older messages as if they were
// new.
func (s *Source) beginNew(f *topicTail) {
	s.tailKnownQueues(f)
	starting := f.findBeginning()
	if len(starting) == 0 {
		return
	}
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	forEachTailer(starting, func(tl *tailer) {
		select {
		case <-tl.tried:
		case <-ctx.Done():
		}
		if !tl.hasBegun() {
			return
		}
		// The tailer starts at an earlier offset to serve the existing watches, but the new watch
		// must start at the end of the queue.
		if end, err := s.logs.FindEnd(ctx, tl.q); err == nil {
			tl.raiseFloor(end)
		}
	})
}

// findBeginning returns the tailers that have not completed their first attempt to begin.
func (f *topicTail) findBeginning() (starting []*tailer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, tl := range f.tailers {
		select {
		case <-tl.tried:
		default:
			starting = append(starting, tl)
		}
	}
	return starting
}

// getOrAddTopic returns the topicTail of a topic. If created is true, the caller must set it up.
func (t *tail) getOrAddTopic(source *Source, topic string, since int64) (f *topicTail, created bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, false
	}
	if f := t.topics[topic]; f != nil {
		f.idle = time.Time{} // findIdle would miss a watch that ends before its next call.
		return f, false
	}
	f = &topicTail{
		topic: topic, since: since, ready: make(chan struct{}), tailers: map[store.Queue]*tailer{}, orders: map[*cluster.Broker]*ordering{},
	}
	f.ctx, f.stop = context.WithCancel(source.cluster.Context)
	f.previous = t.stopped[topic]
	delete(t.stopped, topic)
	t.topics[topic] = f
	t.tailed.Store(topic, struct{}{})
	return f, true
}

// removeTopic stops tailing a topic.
func (t *tail) removeTopic(source *Source, f *topicTail) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.topics[f.topic] == f {
		t.stopLocked(source, f)
	}
}

// stopLocked stops the tailers of a topic, and remembers them until they have finished.
func (t *tail) stopLocked(source *Source, f *topicTail) {
	delete(t.topics, f.topic)
	t.tailed.Delete(f.topic)
	f.stop()
	if t.closed {
		return
	}
	t.stopped[f.topic] = f
	source.cluster.Tasks.Go(func() {
		f.awaitTailers()
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.stopped[f.topic] == f {
			delete(t.stopped, f.topic)
		}
	})
}

// awaitTailers waits until the tailers of a stopped topicTail have finished, and those of its
// predecessors. Otherwise two tailers of one queue could call the sink at once.
func (f *topicTail) awaitTailers() {
	<-f.ready // By then, its own predecessor has finished.

	f.mu.Lock()   // Once the lock has been acquired, f starts no more tailers.
	f.mu.Unlock() //nolint:staticcheck // the empty critical section is a barrier
	f.running.Wait()
}

// awaitPrevious waits until the topic's previous topicTail has finished.
func (f *topicTail) awaitPrevious() {
	if b := f.previous; b != nil {
		b.awaitTailers()
		f.previous = nil
	}
}

// discoveryTime is how long another node may need to notice and register a topic that another cell
// has just created. Filters with a leading wildcard receive the messages of that period even if
// this node finds the topic first. Older messages of an unregistered topic are skipped, because
// replaying a long history would delay the new subscriber.
const discoveryTime = 30 * time.Second

// setUpTopic fetches the topic's route and starts a tailer at the end of each queue. If the name
// servers do not respond, it uses the last known route.
//
// Existing filters with a leading wildcard may have missed messages because this node did not know
// of the topic. In that case the tailers start earlier, at the store time wildcardSince. The new
// subscription still receives only messages published after it was made.
func (s *Source) setUpTopic(f *topicTail, wildcardSince int64) error {
	f.awaitPrevious()
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	r, err := s.cluster.FetchTopic(ctx, f.topic)
	isAbsent := errors.Is(err, remoting.ErrTopicNotExist)
	if err != nil && !isAbsent {
		r = s.cluster.KnownTopic(f.topic)
		if r == nil {
			return errors.Join(store.ErrUnavailable, err)
		}
	}
	if s.registry.CheckRoute(ctx, r) != nil || isAbsent || !s.registry.Belongs(f.topic) {
		return nil // RouteChanged starts the tailers once the topic exists and belongs to MQTT.
	}
	fresh := s.fetchEnds(ctx, f, r.Queues())
	if wildcardSince > 0 {
		// Check the registry after fetching the end offsets. If the topic is still unregistered at
		// this point, no node of this cluster has written a message below those offsets.
		if !s.registry.IsRegistered(ctx, f.topic) {
			wildcardSince = max(wildcardSince, f.since-discoveryTime.Milliseconds())
		}
		forEachTailer(fresh, func(tl *tailer) { tl.beginBefore(ctx, wildcardSince) })
	} else {
		forEachTailer(fresh, func(tl *tailer) { tl.beginAt(tl.end) })
	}
	f.startTailers(s)
	s.cluster.Tasks.Go(func() { s.registry.RegisterSubscribed(f.topic) })
	return nil
}

// fetchEnds creates the tailers for the queues, and returns those whose end offset could be
// fetched. The others keep retrying on their own.
func (s *Source) fetchEnds(ctx context.Context, f *topicTail, queues []*cluster.Queue) (known []*tailer) {
	var all []*tailer
	for _, q := range queues {
		if tl := f.addTailer(s, q); tl != nil {
			all = append(all, tl)
		}
	}
	forEachTailer(all, func(tl *tailer) {
		if err := tl.fetchEnd(ctx); err != nil {
			tl.noteUnavailable(err)
		}
	})
	return slices.DeleteFunc(all, func(tl *tailer) bool { return tl.end.Offset < 0 })
}

// forEachTailer calls f for all tailers in parallel and waits for the calls to return.
func forEachTailer(all []*tailer, f func(*tailer)) {
	var wg sync.WaitGroup
	for _, tl := range all {
		wg.Go(func() { f(tl) })
	}
	wg.Wait()
}

// addTailer creates the tailer of q. It returns nil if q already has one.
func (f *topicTail) addTailer(source *Source, q *cluster.Queue) *tailer {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tailers[q.Key] != nil {
		return nil
	}
	if f.orders[q.Broker] == nil {
		f.orders[q.Broker] = newOrdering(source, q.Spread)
	}
	tl := source.newTailer(source.logs.LogOf(q), f.since, f.orders[q.Broker], &f.across)
	f.tailers[q.Key] = tl
	return tl
}

// startTailers starts the tailers that are not running yet.
func (f *topicTail) startTailers(source *Source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, tl := range f.tailers {
		// After a stop, awaitTailers may already have returned, and would miss a new tailer.
		if !tl.started && f.ctx.Err() == nil {
			tl.started = true
			f.running.Add(1)
			source.cluster.Tasks.Go(func() {
				defer f.running.Done()
				tl.run(f.ctx)
			})
		}
	}
}

// positions returns the start positions for a new watch, one for each queue whose tailer has begun.
// Every message whose publisher this node has acknowledged is below these positions, even if the
// tailer has not read the message yet.
func (f *topicTail) positions() []store.Position {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := make([]store.Position, 0, len(f.tailers))
	for _, tl := range f.tailers {
		if tl.hasBegun() {
			next := max(tl.next.Load(), tl.floor.Load(), tl.source.opts.NotifiedUpTo(tl.q.Queue))
			v = append(v, store.Position{Queue: tl.q.Key, Offset: next})
		}
	}
	return v
}

// RouteChanged starts tailing the new queues of a topic. If the topic is not being tailed yet,
// RouteChanged starts tailing it only if some watched filter has a leading wildcard.
func (s *Source) RouteChanged(topic string) {
	t := &s.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	since := t.wildcardSince
	switch f := t.topics[topic]; {
	case t.closed:
	case f != nil:
		s.cluster.Tasks.Go(func() { s.tailNewQueues(f) })
	case t.wildcardWatches > 0 && s.registry.Belongs(topic):
		s.cluster.Tasks.Go(func() { s.tailDiscovered(topic, since) })
	}
}

// tailNewQueues starts tailing the queues that were added to the topic after tailing began. The new
// tailers start at the store time f.since, because a queue may have received messages before this
// node fetched the new route.
func (s *Source) tailNewQueues(f *topicTail) {
	select {
	case <-f.ready:
	case <-f.ctx.Done():
		return
	}
	if f.err == nil {
		s.tailKnownQueues(f)
	}
}

// tailKnownQueues makes sure that all known queues of f's topic are being tailed.
func (s *Source) tailKnownQueues(f *topicTail) {
	r := s.cluster.KnownTopic(f.topic)
	if r == nil || !s.registry.Belongs(f.topic) {
		return
	}
	for _, q := range r.Queues() {
		f.addTailer(s, q)
	}
	f.startTailers(s)
}

// tailDiscovered starts tailing a topic that was created or discovered while filters with a leading
// wildcard were being watched.
func (s *Source) tailDiscovered(topic string, since int64) {
	f, created := s.tail.getOrAddTopic(s, topic, since)
	if f == nil {
		return
	}
	if created {
		f.awaitPrevious()
		close(f.ready)
	}
	s.tailNewQueues(f)
}

// close stops all tailers. Their goroutines save a checkpoint before they exit.
func (t *tail) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, f := range t.topics {
		f.stop()
	}
}
