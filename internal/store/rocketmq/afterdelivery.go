package rocketmq

import (
	"cmp"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// barrierPause is the pause between two rounds of a topic, multiplied by the number of topics with
// waiting callers. It keeps a node at about 200 rounds per second, however many clients ask.
const barrierPause = 5 * time.Millisecond

// barriers lets the callers of AfterDelivery share their requests to RocketMQ. Each RocketMQ topic
// with waiting callers has one goroutine, so a topic that cannot be read delays no other. A caller
// waits for the next round, because the current one may have asked for the ends of the queues too
// early. Each connection makes one call at a time.
type barriers struct {
	mu      sync.Mutex            // a leaf
	waiting map[string][]*barrier // by topic; an entry exists while the topic's goroutine runs
}

// barrier is one call of AfterDelivery. barriers.mu guards it.
type barrier struct {
	topics int // the number of topics that it still waits for
	err    error
	done   func(error)
}

// AfterDelivery implements store.Log.
func (s *Store) AfterDelivery(filters []string, done func(error)) {
	topics := map[string]bool{s.opts.Prefix.Retained(): true}
	for _, filter := range filters {
		if _, all := codec.FirstLevelOfFilter(filter); all && filter != store.P2P && s.registry.IsBehind() {
			done(store.ErrUnavailable)
			return
		}
		for _, topic := range s.registry.TopicsOf(filter) {
			topics[topic] = true
		}
	}
	b := &barrier{topics: len(topics), done: done}
	for topic := range topics {
		if s.barriers.add(topic, b) {
			s.cluster.Tasks.Go(func() { s.serveBarriers(topic) })
		}
	}
}

// serveBarriers runs the rounds of a topic until no caller is left.
func (s *Store) serveBarriers(topic string) {
	for {
		round, topics := s.barriers.take(topic)
		if len(round) == 0 {
			return
		}
		var err error
		if topic == s.opts.Prefix.Retained() {
			err = s.AwaitRetained()
		} else {
			err = s.source.AwaitEnd(topic)
		}
		for _, b := range round {
			if s.barriers.pass(b, err) {
				b.done(b.err)
			}
		}
		syncutil.Sleep(s.cluster.Context, time.Duration(topics)*barrierPause)
	}
}

// add enters b for the next round, and reports whether the topic needs a goroutine.
func (bs *barriers) add(topic string, b *barrier) (isFirst bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.waiting == nil {
		bs.waiting = map[string][]*barrier{}
	}
	others, running := bs.waiting[topic]
	bs.waiting[topic] = append(others, b)
	return !running
}

// take returns the callers of the next round, and the number of topics that have a goroutine. If
// there are no callers, the topic's goroutine must exit.
func (bs *barriers) take(topic string) (round []*barrier, topics int) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	round, bs.waiting[topic] = bs.waiting[topic], nil
	if len(round) == 0 {
		delete(bs.waiting, topic)
	}
	return round, len(bs.waiting)
}

// pass records the result of one topic, and reports whether it was the last that b waited for.
func (bs *barriers) pass(b *barrier, err error) (isLast bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b.topics, b.err = b.topics-1, cmp.Or(b.err, err)
	return b.topics == 0
}
