package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// host holds the queues of one topic on one broker. It is guarded by Topic.mu.
type host struct {
	broker    *Broker
	queues    []*Queue // every queue that any route has listed, indexed by ID
	readable  int32    // number of read queues in the last route that listed the broker
	usable    int      // queues with an ID below this are both readable and writable
	writePerm bool     // whether the last route that listed the broker had PermWrite
	// When the routes stopped listing the broker or its master; zero while they list both.
	droppedAt time.Time
	pinned    bool // keeps its MQTT topics during an outage; see Options.NeverFailOver
}

// hostRank orders hosts by how suitable they are for publishing.
type hostRank int

const (
	rankClosed hostRank = iota // the host accepts no messages
	// The broker is gone; publishes wait for it only if there is no better host.
	rankLastResort
	rankFailed // the broker does not respond
	rankHealthy
)

// rank returns the current rank of h. A killed broker disappears from routes within seconds but may
// restart right away. It therefore keeps its rank for a grace period, so that its MQTT topics do
// not move to other brokers.
func (h *host) rank(now time.Time, grace time.Duration) hostRank {
	switch {
	case !h.writePerm, h.broker.HasLeft():
		return rankClosed
	case h.pinned && h.broker.isInOutage(grace):
		return rankHealthy
	case h.droppedAt.IsZero() || now.Sub(h.droppedAt) < grace:
		if !h.broker.MayWrite() && !h.pinned {
			return rankFailed
		}
		return rankHealthy
	case h.broker.Listed.Load():
		return rankClosed // The broker is running without the topic, so the topic was deleted.
	}
	return rankLastResort
}

// isInOutage reports whether the broker is unavailable, or has returned so recently that routes may
// still omit it. Its absence from a route then does not mean that the topic was deleted.
func (b *Broker) isInOutage(grace time.Duration) bool {
	return !b.Listed.Load() || !b.MayRead() || b.ReturnedWithin(grace)
}

// writable returns the queues that publishes may use, which are those of the highest-ranked hosts.
// The result depends only on the routes and on which brokers have failed, so all nodes compute the
// same set.
func writable(hosts []*host, now time.Time, grace time.Duration) []*Queue {
	best := rankClosed
	for _, h := range hosts {
		best = max(best, h.rank(now, grace))
	}
	if best == rankClosed {
		return nil
	}

	var list []*Queue
	for _, h := range hosts {
		if h.rank(now, grace) == best {
			list = append(list, h.queues[:h.usable]...)
		}
	}
	return list
}

// applyRouteLocked updates t from a route. The zero Route stands for a topic that does not exist.
// It reports whether t has gained queues or exists again. The caller must hold t.fetchLock.
func (c *Cluster) applyRouteLocked(t *Topic, r remoting.Route) (changed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	first := len(t.hosts) == 0

	// Update the hosts that the route lists.
	named := map[*host]bool{}
	for _, d := range c.withAbsentBrokersLocked(t, r.Queues) {
		h := c.findHostLocked(t, d.Broker)
		more, e := c.addQueuesLocked(t, h, max(d.ReadQueues, d.WriteQueues))
		changed = changed || more
		err = cmp.Or(err, e)

		h.writePerm = d.Perm&remoting.PermWrite != 0
		h.readable = d.ReadQueues
		h.usable = max(0, min(int(d.ReadQueues), int(d.WriteQueues), len(h.queues)))
		if addr, ok := r.Master(d.Broker); ok {
			c.setMaster(h.broker, addr)
			named[h] = true
		}
	}

	// The other hosts keep their queues, and their grace period begins.
	for _, h := range t.hosts {
		switch {
		case named[h]:
			h.droppedAt = time.Time{}
		case h.droppedAt.IsZero():
			h.droppedAt = now
		}
	}

	changed = changed || (!t.present && len(r.Queues) > 0)
	t.present = len(r.Queues) > 0
	t.publishQueuesLocked(now, c.opts.QueueFailover)
	if first && len(t.hosts) > 0 {
		t.foundAt = now
		c.addExisting(t)
	}
	return changed, err
}

func (c *Cluster) isPinned(t *Topic) bool { return c.opts.NeverFailOver && !topic.Reserved(t.Name) }

// withAbsentBrokersLocked completes the route of a pinned topic that this node first sees during a
// broker's outage. It assumes that the broker has as many queues as the others. Otherwise this node
// would send that broker's MQTT topics elsewhere. The caller must hold t.mu.
func (c *Cluster) withAbsentBrokersLocked(t *Topic, queues []remoting.QueueData) []remoting.QueueData {
	if !c.isPinned(t) || len(queues) == 0 {
		return queues
	}

	for _, b := range c.allBrokers() {
		absent := b.Addr() == "" || (b.everListed.Load() && !b.Listed.Load())
		if !absent || c.IsReplaced(b) {
			continue
		}

		isOnBroker := func(d remoting.QueueData) bool { return d.Broker == b.Name }
		hasKnownQueues := t.hostOnLocked(b) != nil || slices.ContainsFunc(queues, isOnBroker)
		if !hasKnownQueues {
			assumed := queues[0]
			assumed.Broker = b.Name
			queues = append(slices.Clip(queues), assumed)
		}
	}
	return queues
}

// hostOnLocked returns the topic's host for a broker, or nil if it has none.
func (t *Topic) hostOnLocked(b *Broker) *host {
	for _, h := range t.hosts {
		if h.broker == b {
			return h
		}
	}
	return nil
}

// findHostLocked returns the topic's host for a broker, creating it if necessary. It keeps t.hosts
// sorted by broker name. The caller must hold t.mu.
func (c *Cluster) findHostLocked(t *Topic, name string) *host {
	at, ok := slices.BinarySearchFunc(t.hosts, name, func(h *host, name string) int { return cmp.Compare(h.broker.Name, name) })
	if !ok {
		t.hosts = slices.Insert(t.hosts, at, &host{broker: c.BrokerNamed(name), pinned: c.isPinned(t)})
	}
	return t.hosts[at]
}

// addQueuesLocked creates queues until h has n of them, and reports whether it created any. The
// caller must hold t.mu.
func (c *Cluster) addQueuesLocked(t *Topic, h *host, n int32) (bool, error) {
	n = min(n, maxQueues)
	before := len(h.queues)
	for id := int32(before); id < n; id++ {
		name := QueueName{Topic: t.Name, Broker: h.broker.Name, ID: id}
		q := c.NewQueue(name, h.broker, &t.otherWriters)
		q.topic = t
		if other, ok := c.registerQueue(q); !ok {
			// Two queues have the same 64-bit hash. This is extremely unlikely, but their positions
			// would be indistinguishable.
			return id > int32(before), fmt.Errorf("queues %s and %s have the same hash %x: delete one of the topics",
				other.Name, name, uint64(q.Key))
		}
		h.queues = append(h.queues, q)
	}
	return len(h.queues) > before, nil
}

// registerQueue adds q to the cluster. If another queue already has the same key, it returns that
// queue and false.
func (c *Cluster) registerQueue(q *Queue) (other *Queue, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.queues[q.Key]; other != nil {
		return other, false
	}
	c.queues[q.Key] = q
	return q, true
}

// publishQueuesLocked makes the current queue list and writable set visible to lock-free readers.
// The caller must hold t.mu.
func (t *Topic) publishQueuesLocked(now time.Time, grace time.Duration) {
	var all []*Queue
	var byBroker [][]*Queue
	for _, h := range t.hosts {
		if len(h.queues) > 0 {
			all = append(all, h.queues...)
			byBroker = append(byBroker, h.queues)
		}
	}

	// Queues are never removed, so the list has changed only if its length has.
	if len(all) != len(t.Queues()) {
		t.keys.Store(new(Keys(all)))
		t.byBroker.Store(&byBroker)
		t.all.Store(&all)
	}

	if open := writable(t.hosts, now, grace); !slices.Equal(open, t.Writable()) {
		t.setWritableLocked(open)
	}
}

func (t *Topic) setWritableLocked(open []*Queue) {
	if t.writable.CompareAndSwap(nil, &open) {
		return
	}
	// A publisher that sees the new queues must see a switch, and the final time of the switch must
	// follow every choice among the old queues.
	t.switched.Store(new(time.Now()))
	t.writable.Store(&open)
	t.switched.Store(new(time.Now()))
}

// updateWritable recomputes the writable set after a broker has failed or recovered. If the always
// argument is false, it does so only if a broker has been dropped from the topic's route, because
// that broker's grace period may have ended.
func (t *Topic) updateWritable(now time.Time, grace time.Duration, always bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if always || slices.ContainsFunc(t.hosts, func(h *host) bool { return !h.droppedAt.IsZero() }) {
		t.publishQueuesLocked(now, grace)
	}
}

// updateWritable calls Topic.updateWritable for every known topic.
func (c *Cluster) updateWritable(always bool) {
	now := time.Now()
	for _, t := range c.allKnown() {
		t.updateWritable(now, c.opts.QueueFailover, always)
	}
}
