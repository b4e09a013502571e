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
func (c *Consumer) LeaveIdle(now time.Time) {
	idle := c.tail.findIdle(c, now)
	if len(idle) == 0 {
		return
	}
	began := time.Now()
	awaited := c.findAwaited(idle)
	// The search may scan all sessions, so delay the next one to spend only about 1% of the time
	// searching.
	recheck := now.Add(100 * time.Since(began))
	for _, name := range idle {
		if c.tail.leaveOrKeep(c, name, awaited[name], recheck) {
			c.cluster.StopWaitingFor(name)
		}
	}
}

// isNeededLocked is like isWatchedLocked, except that a leading wildcard does not need a name that
// has only appeared in another filter. If such a topic is created and registered later,
// RouteChanged starts tailing it.
func (c *Consumer) isNeededLocked(name string) bool {
	return c.tail.literalWatches[name] > 0 ||
		(c.isWatchedLocked(name) && (name == c.opts.DefaultTopic || c.registry.Knows(name) || c.cluster.KnownTopic(name) != nil))
}

// findIdle returns the topics that have had no watch for Linger.
func (t *tail) findIdle(c *Consumer, now time.Time) (idle []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, f := range t.topics {
		switch {
		case c.isNeededLocked(name):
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
func (t *tail) leaveOrKeep(c *Consumer, name string, keep bool, recheck time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.topics[name]
	switch {
	case f == nil || f.idle.IsZero() || c.isNeededLocked(name):
		return false
	case keep:
		f.idle = recheck
		return false
	}
	t.stopLocked(c, f)
	return true
}

// findAwaited returns those of the given RocketMQ topics for which some stored session would use
// the index.
func (c *Consumer) findAwaited(topics []string) map[string]bool {
	awaited := map[string]bool{}
	if !c.HasIndex() {
		return awaited
	}
	c.opts.EachSubscription(func(s *store.Subscription) (more bool) {
		if _, _, shared, _ := topic.ParseShare(s.Filter); shared || s.QoS == 0 || s.Filter == store.P2P || !isSelective(s.Filter) {
			return true
		}
		for _, name := range c.registry.TopicsOf(s.Filter) {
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
func (c *Consumer) ResumeIndexing() {
	x := c.index.Load()
	if x.Bytes() == 0 {
		return
	}
	var indexed []string
	for _, name := range c.registry.TopicsOf("#") {
		ctx, cancel := c.cluster.QueryContext()
		route, err := c.cluster.FetchTopic(ctx, name)
		cancel()
		if err == nil && slices.ContainsFunc(route.Queues(), func(q *cluster.Queue) bool { return x.Covers(q.Key) }) {
			indexed = append(indexed, name)
		}
	}
	if len(indexed) == 0 {
		return
	}
	for name := range c.findAwaited(indexed) {
		// If this fails, the first returning session starts tailing the topic.
		_, _ = c.tailTopic(name, c.now(), 0)
	}
}
