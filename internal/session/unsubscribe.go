package session

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// unsubscribe handles UNSUBSCRIBE. Its filters go through each step together, so that they share
// the waits for the store.
func (c *Client) unsubscribe(h mqtt.Header, body []byte) error {
	var p mqtt.Unsubscribe
	if err := p.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	codes := make([]mqtt.ReasonCode, len(p.Filters))
	w := &suback{c: c, pending: 1, Suback: mqtt.Suback{Type: mqtt.UNSUBACK, PacketID: p.PacketID, Codes: codes}}

	held := c.takeTurn()
	defer c.endTurn()
	var ending subscriptionSet
	for i, f := range p.Filters {
		canceled := (string(f) == CaughtUpTopic && c.out.order.cancelMarker()) || c.unsubscribeHeld(held, string(f))
		if !c.collectEnding(string(f), &ending) && !canceled {
			codes[i] = mqtt.NoSubscriptionExisted
		} else if c.m.opts.LogSubscriptions {
			c.m.opts.Log.Info("client unsubscribed", "client", c.id, "filter", string(f))
		}
	}

	err := c.handOverBacklogs(ending.all)
	if err == nil && len(ending.all) > 0 {
		c.endSubscriptions(ending.all, w)
	} else if err == nil {
		c.awaitEarlierChanges(w)
	}
	w.complete(-1, err)
	return nil
}

// awaitEarlierChanges makes an UNSUBACK with nothing to store wait behind the changes in flight.
// One of them may be the removal of the same filter, and the subscription returns if that fails.
func (c *Client) awaitEarlierChanges(w *suback) {
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	c.mu.Lock()
	if c.expiry == 0 || c.in.otherAcks == 0 || c.hasEnded() {
		c.mu.Unlock()
		return
	}
	w.pending++
	progress := c.out.progress.buildChangeLocked()
	c.mu.Unlock()
	c.m.opts.Store.Change(progress, w, 0)
}

// unsubscribeHeld cancels the waiting requests for a filter, and reports whether there were any.
func (c *Client) unsubscribeHeld(h *heldSubscriptions, filter string) bool {
	if shared, isQueue := topic.ExpandQueue(filter); isQueue && c.m.opts.QueuePrefix {
		filter = shared
	}
	if h.whyHeld(filter) == nil {
		return false
	}
	c.cancelHeld(h, func(name string) bool { return name == filter })
	return true
}

// collectEnding adds the subscription that a filter of UNSUBSCRIBE names to ending, and reports
// whether there was one left to add. A stored subscription keeps its meaning when queuePrefix
// changes, so a $queue filter names both the shared and the ordinary subscription.
func (c *Client) collectEnding(filter string, ending *subscriptionSet) bool {
	collect := func(name string) bool {
		s := c.subscription(name)
		if s == nil || s.p2p() || ending.find(name) != nil {
			return false
		}
		ending.put(s)
		return true
	}
	existed := collect(filter)
	// While the prefix is disabled, a client that has both must have asked for them separately.
	if shared, isQueue := topic.ExpandQueue(filter); isQueue && (c.m.opts.QueuePrefix || !existed) {
		return collect(shared) || existed
	}
	return existed
}

// endSubscriptions removes subscriptions whose backlogs have been handed over, also from the store.
func (c *Client) endSubscriptions(ending []*subscription, w *suback) {
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	c.migrates = false // a second SUBSCRIBE for a filter must not migrate again

	// Catch-up would rebuild its index between the removals if the lock were released.
	c.mu.Lock()
	c.subs.expectRemovals(len(ending))
	ending = slices.DeleteFunc(ending, func(s *subscription) bool { return !c.removeSubscriptionLocked(s) })
	if c.expiry != 0 {
		w.subs = ending
		w.pending += len(ending)
	}
	c.mu.Unlock()

	for i, s := range ending {
		c.releaseSubscription(s)
		if c.expiry == 0 {
			continue
		}
		if mine := c.member.adoptShared(s); mine != nil {
			c.m.opts.Store.Change(mine, nil, 0)
		}
		c.m.opts.Store.Change(new(unsubscribing(c.id, s.name())), w, uint64(i))
	}
}

// leaveQueuesLocked drops the cursors of the queues that only the removed subscriptions covered, so
// that a resumed session does not read them needlessly.
func (c *Client) leaveQueuesLocked(removed ...*subscription) {
	if c.out.imported != nil { // an imported backlog keeps its progress in a cursor
		return
	}
	left := map[store.Queue]bool{}
	for _, s := range removed {
		if s.share == "" {
			for _, q := range c.m.opts.Store.Queues(s.Filter) {
				left[q] = true
			}
		}
	}
	if len(left) == 0 {
		return
	}

	// Similar filters have the same queues, so a search that begins with them ends early.
	for other := range c.subs.sorted().around(removed[0].Filter) {
		for _, q := range c.m.opts.Store.Queues(other.Filter) {
			delete(left, q)
		}
		if len(left) == 0 {
			return
		}
	}
	c.out.cursors.remove(slices.Collect(maps.Keys(left)))
}

// unrouteOne removes s, unless it has been replaced or the connection has ended.
func (c *Client) unrouteOne(s *subscription) {
	c.mu.Lock()
	removed := c.removeSubscriptionLocked(s)
	c.mu.Unlock()
	if removed {
		c.releaseSubscription(s)
	}
}

// removeSubscriptionLocked takes s out of the session, and reports whether it did. Once the
// connection has ended, s stays, because its backlog may not have been handed over.
func (c *Client) removeSubscriptionLocked(s *subscription) bool {
	if c.hasEnded() || c.subs.find(s.name()) != s {
		return false
	}
	c.subs.remove(s)
	c.recountMemoryLocked()
	if len(c.retained.replays) > 0 { // its replay may be waiting for the store, ahead of other work
		c.schedule()
	}
	return true
}

// releaseSubscription stops the routing of a subscription that has been removed.
func (c *Client) releaseSubscription(s *subscription) {
	if s.share != "" {
		c.member.leaveGroup(s)
	} else {
		c.m.opts.Router.Remove(&s.Subscription)
	}
	c.m.opts.Store.Unwatch(s.Filter)
}
