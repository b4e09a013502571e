package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file creates and removes the records of ended filters; see store.EndedFilter. The heirs of a
// subscription are the session's other subscriptions that may match its pending messages.

// handOverBacklog lets the heirs of s inherit its pending messages, and waits until that is
// durable. It must succeed before s is removed. The record has no effect while s exists.
func (c *Client) handOverBacklog(s *subscription) error {
	var writes store.WriteGroup
	c.changeMu.Lock()
	c.mu.Lock()
	var changes []store.Change
	if e := c.out.handOverLocked(s); e != nil {
		changes = c.out.retireEndedLocked()
		if limit := c.m.opts.Limits.Subscriptions; !c.subs.ended.Fits(e.Filter, limit) {
			c.m.log.Warn("a client has too many ended subscriptions with a backlog", "client", c.id, "limit", limit,
				"key", "maxSubscriptions", "hint", "nothing is lost, but it can receive messages from before its new subscriptions")
			e.Filter = store.AnyTopic
		}
		c.subs.ended = c.subs.ended.With(e)
		if c.expiry != 0 {
			// After a crash, an heir with QoS 1 would repeat the completed QoS 2 deliveries.
			changes = append(changes, *c.out.progress.buildChangeLocked(), subscribing(c.id, e.Subscription()))
		}
	}
	c.mu.Unlock()
	for i := range changes {
		c.m.opts.Store.Change(&changes[i], writes.Add(), 0)
	}
	c.changeMu.Unlock()
	return writes.Wait()
}

// handOverLocked prepares the cursors for the end of s. It returns the record that the heirs need,
// or nil if no pending message precedes their start.
func (out *sender) handOverLocked(s *subscription) *store.EndedFilter {
	if out.hasEnded() || !s.hasBacklog() {
		return nil
	}
	e := &store.EndedFilter{Filter: s.Filter, QoS: s.QoS, NoLocal: s.NoLocal, Since: s.Since, Spans: map[store.Queue]store.Span{}}
	heirs := out.subs.heirsOf(s)
	if len(heirs) == 0 {
		return nil
	}
	latest := map[store.Queue]int64{}
	for _, heir := range heirs {
		e.Until = max(e.Until, heir.Since)
		for _, at := range heir.Start {
			latest[at.Queue] = max(latest[at.Queue], at.Offset)
		}
	}

	backlog, _ := out.subs.ended.BacklogStart(s.Start, s.Since) // s may be an heir itself
	for _, q := range out.env.opts.Store.Queues(s.Filter) {
		out.cursors.leaveLiveDelivery(q, out.subs.all)
		if max(startIn(backlog, q), out.finishedBelowLocked(q)) < latest[q] {
			e.Spans[q] = store.Span{From: startIn(s.Start, q), To: latest[q]}
		}
	}
	out.schedule()
	if len(e.Spans) == 0 {
		return nil
	}
	return e
}

// hasBacklog reports whether s is a filter whose messages wait in the log for this session.
func (s *subscription) hasBacklog() bool { return s.QoS > 0 && s.share == "" && !s.p2p() }

func (set *subscriptionSet) heirsOf(s *subscription) (heirs []*subscription) {
	for _, other := range set.all {
		if other != s && other.hasBacklog() && topic.Overlaps(s.Filter, other.Filter) {
			heirs = append(heirs, other)
		}
	}
	return heirs
}

func startIn(start []store.Position, q store.Queue) int64 {
	if i := slices.IndexFunc(start, func(at store.Position) bool { return at.Queue == q }); i >= 0 {
		return start[i].Offset
	}
	return store.NoStart
}

// finishedBelowLocked returns the offset below which the session needs no message of q any more.
func (out *sender) finishedBelowLocked(q store.Queue) int64 {
	offset := out.cursors.nextIn(q)
	for e := range out.window.All() {
		if e.At.Queue == q && e.Group == "" && !e.Retained {
			offset = min(offset, e.At.Offset)
		}
	}
	return offset
}

// retireEndedLocked forgets the ended filters whose backlog has been acknowledged. It returns the
// changes that delete their records. If one of them fails, the next connection repeats it.
func (out *sender) retireEndedLocked() (changes []store.Change) {
	if out.subs.ended == nil {
		return nil
	}
	finished := map[store.Queue]int64{}
	for _, e := range out.subs.ended.All() {
		pending := false
		for q, span := range e.Spans {
			if _, found := finished[q]; !found {
				finished[q] = out.finishedBelowLocked(q)
			}
			pending = pending || finished[q] < span.To
		}
		if pending {
			continue
		}
		out.subs.ended = out.subs.ended.Without(e)
		if out.expiry != 0 {
			changes = append(changes, unsubscribing(out.id, e.Subscription().Filter))
		}
	}
	return changes
}

// retireEnded stores the result of retireEndedLocked. changeMu must be held.
func (out *sender) retireEnded() {
	out.mu.Lock()
	changes := out.retireEndedLocked()
	out.mu.Unlock()
	for i := range changes {
		out.env.opts.Store.Change(&changes[i], nil, 0)
	}
}

// beginEndedAt is subscription.beginAtLocked for the ended filters.
func (set *subscriptionSet) beginEndedAt(at store.Position) {
	for _, e := range set.ended.All() {
		if span, found := e.Spans[at.Queue]; found {
			e.Spans[at.Queue] = store.Span{From: max(span.From, at.Offset), To: span.To}
		}
	}
}
