package consume

import (
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A node keeps consuming a topic that no connected client needs as long as an offline session would
// use the topic's index. The index is then up to date when many sleeping devices reconnect.
// However, a node does not start consuming a topic for that reason alone, because those devices may
// never connect to this node.

// Linger is how long a topic is still consumed after its last watch ends, because most clients
// reconnect.
const Linger = 30 * time.Second

// LeaveIdle stops consuming the topics that have not been needed for Linger.
func (s *Source) LeaveIdle(now time.Time) {
	idle := s.tail.findIdle(s, now)
	if len(idle) == 0 {
		return
	}
	began := time.Now()
	awaited := s.findAwaited(idle)
	// The search may scan all sessions, so delay the next one to spend only about 1% of the time
	// searching.
	recheck := now.Add(100 * time.Since(began))
	for _, name := range idle {
		if s.tail.leaveOrKeep(s, name, awaited[name], recheck) {
			s.cluster.StopWaitingFor(name)
		}
	}
}

// isNeededLocked is like isWatchedLocked, except that a leading wildcard does not need a name that
// has only appeared in another filter. If such a topic is created and registered later,
// RouteChanged starts tailing it.
func (s *Source) isNeededLocked(name string) bool {
	if s.tail.literalWatches[name] > 0 {
		return true
	}
	if !s.isWatchedLocked(name) {
		return false
	}

	// The tailers of a topic that is no longer listed have to keep their offsets.
	return s.registry.Knows(name) || s.registry.Belongs(name)
}

// findIdle returns the topics that have had no watch for Linger.
func (t *tail) findIdle(source *Source, now time.Time) (idle []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, f := range t.topics {
		switch {
		case source.isNeededLocked(name):
			f.idle = time.Time{}
		case f.idle.IsZero():
			f.idle = now
		case now.Sub(f.idle) > Linger:
			idle = append(idle, name)
		}
	}
	return idle
}

// leaveOrKeep stops consuming a topic if it is still idle, and reports whether it did so. If keep
// is true, it does not stop, but restarts the topic's linger period at the time given by recheck.
func (t *tail) leaveOrKeep(source *Source, name string, keep bool, recheck time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.topics[name]
	switch {
	// Since findIdle, the topic may have been watched again, or removed because its setup failed.
	case f == nil || f.idle.IsZero() || source.isNeededLocked(name):
		return false
	case keep:
		f.idle = recheck
		return false
	}
	t.stopLocked(source, f)
	return true
}

// findAwaited returns those of the given RocketMQ topics for which some stored session would use
// the index.
func (s *Source) findAwaited(topics []string) map[string]bool {
	awaited := map[string]bool{}
	if !s.HasIndex() {
		return awaited
	}

	s.opts.EachSubscription(func(sub *store.Subscription) (more bool) {
		// A group has its own cursor.
		_, _, isShared, _ := topic.ParseShare(sub.Filter)
		catchesUp := !isShared && (sub.QoS > 0 || !s.opts.Queued.IsEmpty())
		if !catchesUp || sub.Filter == store.P2P || !isSelective(sub.Filter) {
			return true
		}

		for _, name := range s.registry.TopicsOf(sub.Filter) {
			if slices.Contains(topics, name) {
				awaited[name] = true
			}
		}
		return len(awaited) < len(topics)
	})
	return awaited
}

// isSelective reports whether a filter has a literal level below the first. Any other filter
// matches most of a RocketMQ topic, so its session has to read the whole topic anyway.
func isSelective(filter string) bool {
	_, below, _ := strings.Cut(filter, "/")
	return strings.Trim(below, "+#/") != ""
}

// ResumeIndexing resumes consuming the topics that this node indexed before it restarted, if stored
// sessions still need them.
func (s *Source) ResumeIndexing() {
	x := s.index.Load()
	if x.Bytes() == 0 {
		return
	}
	var indexed []string
	for _, name := range s.registry.TopicsOf("#") {
		ctx, cancel := s.cluster.QueryContext()
		route, err := s.cluster.FetchTopic(ctx, name)
		cancel()
		if err == nil && slices.ContainsFunc(route.Queues(), func(q *cluster.Queue) bool { return x.Covers(q.Key) }) {
			indexed = append(indexed, name)
		}
	}
	if len(indexed) == 0 {
		return
	}
	for name := range s.findAwaited(indexed) {
		// If this fails, the first returning session starts tailing the topic.
		_, _ = s.tailTopic(name, s.now(), 0)
	}
}
