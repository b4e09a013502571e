package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The layout of a system log also records where its queues have moved and which brokers are retired
// (docs/design/retirement.md). A node that finds the latest layout therefore needs no other note.

// upgradeMarker follows the queues of a layout that has a history. Version 0.4 would ignore the
// history, but refuses the layout because this is not the name of a queue, and logs the text.
const upgradeMarker = "a broker was retired, so this node must be upgraded"

// logState is what the registry says about one system log. noteState.mu guards it.
type logState struct {
	history
	queues  int    // 0 until a layout has been read
	changed func() // see WatchMoves; may be nil
}

func (r *Registry) stateOf(topic string) logState {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.logs[topic]
}

// adopt merges a settled layout into this node's state. A layout without queues adds only history.
func (r *Registry) adopt(l *layout) {
	if l.Topic != r.opts.Prefix.Sessions() && l.Topic != r.opts.Prefix.Retained() {
		return
	}
	n := &r.state
	n.mu.Lock()
	s := n.logs[l.Topic]
	merged := s.merge(l.history)
	isNew := !merged.equal(s.history)
	s.history, s.queues = merged, max(s.queues, len(l.Queues))
	n.logs[l.Topic] = s
	if isNew {
		maps.DeleteFunc(n.layouts, func(at layoutKey, _ int64) bool { return at.topic == l.Topic })
		for name, count := range merged.Retired {
			r.cluster.SetRetired(name, count%2 == 1)
		}
		n.historyOnce.Do(func() { close(n.hasHistory) })
	}
	n.mu.Unlock()
	if isNew && s.changed != nil {
		s.changed()
	}
}

// HasHistory returns a channel that is closed once a queue has moved or a broker was retired.
func (r *Registry) HasHistory() <-chan struct{} { return r.state.hasHistory }

// HasRetainedLog reports whether some node keeps retained messages.
func (r *Registry) HasRetainedLog() bool { return r.stateOf(r.opts.Prefix.Retained()).queues > 0 }

// QueuesOfSuccessor returns the number of queues of a topic that Successor names, and 0 for any
// other topic. The last queue is not part of the log, and takes the test message before a move.
func (r *Registry) QueuesOfSuccessor(topic string) int32 {
	if i := strings.LastIndex(topic, movedInfix); i >= 0 {
		if n := r.stateOf(topic[:i]).queues; n > 0 {
			return int32(n) + 1
		}
	}
	return 0
}

// WatchMoves sets the function that is called, on any goroutine, when MovesOf may have changed.
func (r *Registry) WatchMoves(topic string, changed func()) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	s := r.state.logs[topic]
	s.changed = changed
	r.state.logs[topic] = s
}

// MovesOf returns the moves of queue q of a system log. The caller must not modify the slice.
func (r *Registry) MovesOf(topic string, q int) []Move { return r.stateOf(topic).Moves[uint16(q)] }

// AddMoves merges a queue's moves into those that are known. PublishHistory shares the result.
func (r *Registry) AddMoves(topic string, q int, moves []Move) {
	r.adopt(&layout{Topic: topic, history: history{Moves: map[uint16][]Move{uint16(q): moves}}})
}

// SetRetired records that a broker is retired or back in service. PublishHistory shares the result.
func (r *Registry) SetRetired(broker string, retired bool) error {
	topic := r.opts.Prefix.Sessions()
	known := r.stateOf(topic).Retired
	switch n := known[broker]; {
	case retired == (n%2 == 1):
	case n == 0 && len(known) >= maxRetired:
		return fmt.Errorf("%d brokers have been retired, which is the limit; use replacedBrokers", maxRetired)
	default:
		r.adopt(&layout{Topic: topic, history: history{Retired: map[string]int{broker: n + 1}}})
	}
	return nil
}

// PublishHistory writes the layouts to each registered broker that lacks their latest version.
func (r *Registry) PublishHistory(ctx context.Context) error {
	queues := r.Notes.LiveQueues()
	errs := make([]error, len(queues))
	cluster.ForEachParallel(queues, func(q *cluster.Queue) {
		for _, l := range r.layouts {
			if i := slices.Index(queues, q); errs[i] == nil && r.state.layoutAt(q, l.Topic) == 0 {
				errs[i] = r.writeLayoutTo(ctx, q, &l)
			}
		}
	})
	return errors.Join(errs...)
}

// CopyFirstTopics registers in q the first-level topics whose newest note is on the given broker.
func (r *Registry) CopyFirstTopics(ctx context.Context, from *cluster.Broker, q *cluster.Queue) error {
	for f, known := range *r.firstTopics.Load() {
		if at := r.cluster.FindQueue(r.newestOf(known).queue); known.registered.Load() && (at == nil || at.Broker == from) {
			if _, err := r.writeNote(ctx, q, f); err != nil {
				return err
			}
		}
	}
	return nil
}

// forgetRetiredNotes has the first-level topics registered again whose newest note is on a retired
// broker. Nothing else would renew them, because that broker's retention no longer advances.
func (r *Registry) forgetRetiredNotes() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range *r.firstTopics.Load() {
		if q := r.cluster.FindQueue(f.newest.queue); q != nil && q.Broker.IsRetired() {
			f.newest = entry{}
		}
	}
}

// MayAdmitOldNodes reports whether a broker may still have a layout without upgradeMarker.
func (r *Registry) MayAdmitOldNodes(ctx context.Context) bool {
	queues := r.Notes.LiveQueues()
	return len(queues) == 0 || slices.ContainsFunc(queues, func(q *cluster.Queue) bool {
		l, err := r.readLayoutFrom(ctx, q, r.opts.Prefix.Sessions())
		return err != nil || l == nil || l.isEmpty()
	})
}

// neededQueues returns the RocketMQ queues that hold a log with the given original queues.
func (r *Registry) neededQueues(names []cluster.QueueName) (needed []cluster.QueueName) {
	for q, name := range names {
		moves, all := r.MovesOf(name.Topic, q), []cluster.QueueName{name}
		for i, m := range moves {
			all = append(all, Successor(name.Topic, q, i+1, m.To))
		}
		needed = append(needed, all[FirstNeeded(moves):]...)
	}
	return needed
}

// FetchLogTopic fetches the route of a system log's original topic, which the cluster then keeps up
// to date. The topic no longer exists once all of its brokers have been retired.
func (r *Registry) FetchLogTopic(ctx context.Context, topic string) error {
	_, err := r.cluster.FetchTopic(ctx, topic)
	if errors.Is(err, remoting.ErrTopicNotExist) && !r.stateOf(topic).isEmpty() {
		r.cluster.StopWaitingFor(topic)
		return nil
	}
	return err
}
