package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file creates and removes the records of ended filters; see store.EndedFilter. The heirs of a
// subscription are the session's other subscriptions that may match its pending messages.

// handOverBacklogs lets the heirs of the given subscriptions inherit their pending messages, and
// waits until that is durable. It must succeed before they are removed, because a store can refuse
// one change and accept the next. A record has no effect while its subscription exists.
func (c *Client) handOverBacklogs(ending []*subscription) error {
	if len(ending) == 0 {
		return nil
	}
	var writes store.WriteGroup
	c.changeMu.Lock()
	c.mu.Lock()
	changes := c.out.keepEndedLocked(c.out.handOverLocked(ending))
	c.mu.Unlock()
	for i := range changes {
		c.m.opts.Store.Change(&changes[i], writes.Add(), 0)
	}
	c.changeMu.Unlock()
	return writes.Wait()
}

// handOverLocked prepares the cursors for the end of the given subscriptions. It returns a record
// for each one that may have a pending message before the start of an heir. They are also heirs of
// each other, because a crash can keep any of them alive.
func (out *sender) handOverLocked(ending []*subscription) (records []*store.EndedFilter) {
	// Once the connection has ended, the subscriptions stay; see removeSubscriptionLocked.
	hasBacklog := func(s *subscription) bool { return s.hasBacklog(out.subs.queuing) }
	if out.hasEnded() || !slices.ContainsFunc(ending, hasBacklog) {
		return nil
	}

	// A live message may be on its way only to an ending subscription, because the router matched
	// it before the heir existed. Each queue therefore leaves live delivery before its position is
	// read, so that catch-up finds such a message for the heir.
	sorted := out.subs.sorted()
	finishedBelow := oncePerQueue(func(q store.Queue) int64 {
		if !sorted.reread[q] {
			out.cursors.leaveLiveDelivery(q, out.subs.all)
			sorted.reread[q] = out.cursors.Find(q) != nil
			out.schedule()
		}
		return out.finishedBelowLocked(q)
	})

	for _, s := range ending {
		if !hasBacklog(s) {
			continue
		}
		heirs, found := sorted.latestHeirOf(s, out.subs.queuing)
		if !found {
			continue
		}
		if spans := out.findSpansLocked(s, heirs, finishedBelow); len(spans) > 0 {
			records = append(records, &store.EndedFilter{
				Filter: s.Filter, QoS: s.QoS, NoLocal: s.NoLocal, Since: s.Since, Until: heirs.since, Spans: spans,
			})
		}
	}
	return records
}

// findSpansLocked returns a span for each queue in which s may have a pending message before the
// latest start of its heirs. The heirs get any later message without a record.
func (out *sender) findSpansLocked(s *subscription, heirs latestStart, finishedBelow func(store.Queue) int64) map[store.Queue]store.Span {
	spans := map[store.Queue]store.Span{}
	backlog, _ := out.subs.ended.BacklogStart(s.Start, s.Since) // s may be an heir itself
	for _, q := range out.env.opts.Store.Queues(s.Filter) {
		firstPending := max(startIn(backlog, q), finishedBelow(q))
		if firstPending < heirs.offsets[q] {
			spans[q] = store.Span{From: startIn(s.Start, q), To: heirs.offsets[q]}
		}
	}
	return spans
}

// keepEndedLocked adds the records to the session, and returns the changes that store them. Those
// for which there is no room are merged into one for all topics.
func (out *sender) keepEndedLocked(records []*store.EndedFilter) []store.Change {
	if len(records) == 0 {
		return nil
	}
	changes := out.retireEndedLocked()
	limit, key := out.env.opts.Limits.Subscriptions, "maxSubscriptions"
	if limit > fewSubscriptions && out.lacksMemoryFor(records) { // a shortage never raises it
		limit, key = fewSubscriptions, "memoryLimit"
	}

	var kept []*store.EndedFilter
	var merged *store.EndedFilter
	for _, e := range records {
		if out.subs.ended.Fits(e.Filter, limit) {
			kept = append(kept, e)
		} else {
			e.Filter, merged = store.AnyTopic, e
		}
		out.subs.putEnded(e)
	}
	out.owner.recountMemoryLocked()
	if merged != nil {
		kept = append(kept, merged)
		out.env.log.Warn("a client has too many ended subscriptions with a backlog", "client", out.id, "limit", limit,
			"key", key, "hint", "nothing is lost, but it can receive messages from before its new subscriptions")
	}
	if out.expiry == 0 {
		return nil
	}

	// After a crash, an heir with QoS 1 would repeat the completed QoS 2 deliveries.
	changes = append(changes, *out.progress.buildChangeLocked())
	for _, e := range kept {
		changes = append(changes, subscribing(out.id, e.Subscription()))
	}
	return changes
}

func (out *sender) lacksMemoryFor(records []*store.EndedFilter) bool {
	var size int64
	for _, e := range records {
		size += subscriptionSize(e.Filter)
	}
	return out.policy.memory.Level() >= memory.Refuse || out.policy.memory.CheckShare(out.principal, size) != nil
}

// oncePerQueue caches the results of find.
func oncePerQueue(find func(store.Queue) int64) func(store.Queue) int64 {
	offsets := map[store.Queue]int64{}
	return func(q store.Queue) int64 {
		if _, found := offsets[q]; !found {
			offsets[q] = find(q)
		}
		return offsets[q]
	}
}

// hasBacklog reports whether s is a filter whose messages wait in the log for this session. Those
// of a shared subscription belong to its group, and an heir would get them a second time.
func (s *subscription) hasBacklog(q queuing) bool {
	return q.hasBacklog(&s.Subscription) && s.share == "" && !s.p2p()
}

func startIn(start []store.Position, q store.Queue) int64 {
	return cursor.OffsetIn(start, q, store.NoStart)
}

// finishedBelowLocked returns the offset below which the session needs no message of q any more.
func (out *sender) finishedBelowLocked(q store.Queue) int64 {
	offset := out.cursors.nextIn(q)

	// After a crash, a message that was in flight is read again, so a filter has to select it.
	// Counting the other messages too would only keep the ended filters for longer.
	for e := range out.window.All() {
		isFromCursor := e.Group == "" && !e.Retained
		if isFromCursor && e.At.Queue == q {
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
	for _, e := range out.subs.removeEnded(oncePerQueue(out.finishedBelowLocked)) {
		if out.expiry != 0 {
			changes = append(changes, unsubscribing(out.id, e.Subscription().Filter))
		}
	}
	out.owner.recountMemoryLocked()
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
	set.forgetOrder() // the starts of the subscriptions move too
	for _, e := range set.ended.All() {
		if span, found := e.Spans[at.Queue]; found {
			e.Spans[at.Queue] = store.Span{From: max(span.From, at.Offset), To: span.To}
		}
	}
}
