package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// host is a topic's queues on one broker. Topic.mu guards it.
type host struct {
	broker  *Broker
	queues  []*Queue  // by id: all that routes ever had
	open    int       // queues with a lower id are written and read
	writes  bool      // the last route with the broker had PermWrite
	dropped time.Time // since when routes lack the broker or its master; zero: they have both
}

// standing says how good a host is for publishes.
type standing int

const (
	closed  standing = iota // takes no messages
	resort                  // is gone; publishes wait for it if there is nothing better
	waiting                 // does not answer
	good
)

// standing returns how good h is now. Routes drop a broker within seconds after it was killed. It may come back at
// once, so for patience its topics wait for it.
func (h *host) standing(now time.Time, patience time.Duration) standing {
	switch {
	case !h.writes:
		return closed
	case h.dropped.IsZero() || now.Sub(h.dropped) < patience:
		if h.broker.HasFailed() {
			return waiting
		}
		return good
	case h.broker.Listed.Load():
		return closed // the broker runs without the topic: somebody has deleted it
	}
	return resort
}

// writable returns the queues to choose from for a publish: those of the best hosts. It depends on routes and on failed
// brokers alone, so all nodes choose the same.
func writable(hosts []*host, now time.Time, patience time.Duration) []*Queue {
	best := closed
	for _, h := range hosts {
		best = max(best, h.standing(now, patience))
	}
	if best == closed {
		return nil
	}
	var list []*Queue
	for _, h := range hosts {
		if h.standing(now, patience) == best {
			list = append(list, h.queues[:h.open]...)
		}
	}
	return list
}

// applyRouteLocked updates t by a route; the zero Route is that of a topic that does not exist. It reports whether t has new
// queues, or exists again. The caller holds t.turn.
func (c *Cluster) applyRouteLocked(t *Topic, r remoting.Route) (changed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	first := len(t.hosts) == 0
	named := map[*host]bool{}
	for _, d := range r.Queues {
		h := c.findHostLocked(t, d.Broker)
		more, e := c.addQueuesLocked(t, h, max(d.ReadQueues, d.WriteQueues))
		changed = changed || more
		err = cmp.Or(err, e)
		h.writes = d.Perm&remoting.PermWrite != 0
		h.open = max(0, min(int(d.ReadQueues), int(d.WriteQueues), len(h.queues)))
		if addr, ok := r.Master(d.Broker); ok {
			c.setMaster(h.broker, addr)
			named[h] = true
		}
	}
	for _, h := range t.hosts {
		switch {
		case named[h]:
			h.dropped = time.Time{}
		case h.dropped.IsZero():
			h.dropped = now
		}
	}
	changed = changed || !t.present && len(r.Queues) > 0
	t.present = len(r.Queues) > 0
	t.publishQueuesLocked(now, c.opts.QueueFailover)
	if first && len(t.hosts) > 0 {
		c.addExisting(t)
	}
	return changed, err
}

// findHostLocked finds or makes the host of a broker. Hosts are sorted by broker name. The caller holds t.mu.
func (c *Cluster) findHostLocked(t *Topic, name string) *host {
	at, ok := slices.BinarySearchFunc(t.hosts, name, func(h *host, name string) int { return cmp.Compare(h.broker.Name, name) })
	if !ok {
		t.hosts = slices.Insert(t.hosts, at, &host{broker: c.BrokerNamed(name)})
	}
	return t.hosts[at]
}

// addQueuesLocked makes queues until h has n, and reports whether it made any. The caller holds t.mu.
func (c *Cluster) addQueuesLocked(t *Topic, h *host, n int32) (bool, error) {
	n = min(n, maxQueues)
	before := len(h.queues)
	for id := int32(before); id < n; id++ {
		name := QueueName{Topic: t.Name, Broker: h.broker.Name, ID: id}
		q := c.NewQueue(name, h.broker, &t.spread)
		if other, ok := c.registerQueue(q); !ok {
			// Two 64 bit hashes are the same: nobody will ever see it. The queues' positions would mix.
			return id > int32(before), fmt.Errorf("queues %s and %s have the same name %x: delete one of the topics", other.Name, name, uint64(q.Key))
		}
		h.queues = append(h.queues, q)
		h.broker.sample.CompareAndSwap(nil, q)
	}
	return len(h.queues) > before, nil
}

// registerQueue adds a queue to the cluster, unless another one has its key.
func (c *Cluster) registerQueue(q *Queue) (other *Queue, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.queues[q.Key]; other != nil {
		return other, false
	}
	c.queues[q.Key] = q
	return q, true
}

// DroppedAt returns since when routes lack a broker of the topic, or its master; zero: they have both.
func (t *Topic) DroppedAt(b *Broker) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.hosts {
		if h.broker == b {
			return h.dropped
		}
	}
	return time.Time{}
}

// publishQueuesLocked makes new queues, and a new writable set, visible to readers. The caller holds t.mu.
func (t *Topic) publishQueuesLocked(now time.Time, patience time.Duration) {
	var all []*Queue
	for _, h := range t.hosts {
		all = append(all, h.queues...)
	}
	if len(all) != len(t.Queues()) {
		t.all.Store(&all)
	}
	if open := writable(t.hosts, now, patience); !slices.Equal(open, t.Writable()) {
		t.open.Store(&open)
	}
}

// updateWritable computes the writable set again, because a broker has failed or answers again. Unless always, it only
// looks whether a broker was dropped for long enough.
func (t *Topic) updateWritable(now time.Time, patience time.Duration, always bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if always || slices.ContainsFunc(t.hosts, func(h *host) bool { return !h.dropped.IsZero() }) {
		t.publishQueuesLocked(now, patience)
	}
}

// updateWritable is Topic.updateWritable for all topics.
func (c *Cluster) updateWritable(always bool) {
	now := time.Now()
	for _, t := range c.allKnown() {
		t.updateWritable(now, c.opts.QueueFailover, always)
	}
}
