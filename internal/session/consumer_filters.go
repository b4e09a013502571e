package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A change of a consumer's filters keeps its position. For example, shop/+/orders is replaced by
// shop/7/#. The new filter starts at the end of the log, so it adds no old messages. The overlap of
// the two, shop/7/orders, becomes a subscription that starts where the old filter did, and ends
// once the backlog has been read. The other messages of the old filter are counted.
//
// The session reads nothing until the change is complete, and every subscription is added before
// any is removed. After a crash, the next Attach therefore completes the change without a loss.

// carryOver returns the subscriptions that deliver the pending messages of s that are still wanted.
// skips reports whether there may be others.
func carryOver(s *store.Session, wanted map[string]byte, q queuing) (kept map[string]store.Subscription, skips bool) {
	kept = map[string]store.Subscription{}
	for old := range s.Filters() {
		qos, stays := wanted[old.Filter]
		staysAtQoS0 := stays && qos == 0
		if old.QoS > 0 || (q.atQoS0 && !staysAtQoS0) {
			covered := keepOverlaps(kept, old, wanted)
			skips = skips || !covered
			continue
		}

		// A subscription without a backlog is a new filter if it gets a higher QoS. It must not
		// replace an overlap with the same filter, whose backlog would be lost.
		if _, isOverlap := kept[old.Filter]; staysAtQoS0 && !isOverlap {
			kept[old.Filter] = continued(old, old.Filter, 0)
		}
	}
	return kept, skips
}

// keepOverlaps adds to kept the overlaps of old with the wanted filters. It reports whether one of
// them covers the whole backlog of old.
func keepOverlaps(kept map[string]store.Subscription, old *store.Subscription, wanted map[string]byte) (covered bool) {
	// A filter that stays delivers its whole backlog itself, and needs no overlap with the others.
	heirs := wanted
	if qos, stays := wanted[old.Filter]; stays {
		heirs = map[string]byte{old.Filter: qos}
	}

	for filter, qos := range heirs {
		levels, ok := topic.Overlap(strings.Split(old.Filter, "/"), strings.Split(filter, "/"))
		overlap := strings.Join(levels, "/")
		if !ok || overlap == "" { // no message has an empty topic
			continue
		}

		// The overlap may be a wanted filter itself, and needs at least the QoS of that filter.
		// Only QoS 1 and 2 are read from the log, so QoS 0 has to wait for settleFilters.
		qos = max(qos, wanted[overlap], 1)
		kept[overlap] = union(continued(old, overlap, qos), kept[overlap])
		covered = covered || overlap == old.Filter
	}
	return covered
}

// continued returns a consumer's subscription that starts where another one does. No Local keeps
// the messages that came in over a bridge from going out again.
func continued(from *store.Subscription, filter string, qos byte) store.Subscription {
	s := *from
	s.Filter, s.QoS, s.NoLocal, s.RetainAsPublished = filter, qos, true, true
	return s
}

// union returns a subscription with the backlogs of two that have the same filter.
func union(a, b store.Subscription) store.Subscription {
	if b.Filter == "" {
		return a
	}
	// A queue that one of them does not list is newer than that one, and is read from Since.
	a.Start = slices.DeleteFunc(slices.Clone(a.Start), func(p store.Position) bool { return !cursor.Has(b.Start, p.Queue) })
	for _, p := range b.Start {
		lowerTo(a.Start, p)
	}
	a.QoS, a.Since, a.Replay = max(a.QoS, b.QoS), min(a.Since, b.Since), a.Replay || b.Replay
	return a
}

// resumeWithFilters resumes a stored session, which may be nil, with the consumer's filters.
func (c *Consumer) resumeWithFilters(ctx context.Context, old *store.Session) error {
	c.Before = *cmp.Or(old, &c.Before)
	kept, skips := carryOver(&c.Before, c.opts.Filters, queuingOf(c.m.opts.Store, c.id))
	if old != nil {
		var err error
		old, err = c.storeKept(kept)
		if err == nil {
			err = c.watchSubscriptions(old)
		}
		if err != nil {
			c.restoreSession(&c.Before)
			return err
		}
	}
	if !c.accept(&mqtt.Connect{ClientID: []byte(c.id), SessionExpiry: c.opts.Expiry}, old, nil) {
		return errors.New("the session was taken over, or the node is shutting down")
	}
	for _, filter := range slices.Sorted(maps.Keys(c.opts.Filters)) {
		if _, found := kept[filter]; found {
			continue
		}
		if err := c.addFilter(filter); err != nil {
			return fmt.Errorf("subscribe to %q: %w", filter, err)
		}
	}
	return c.removeFilters(ctx, skips)
}

// storeKept stores the result of carryOver, and returns the session to resume.
func (c *Consumer) storeKept(kept map[string]store.Subscription) (*store.Session, error) {
	var changes []store.Change
	var all []store.Subscription
	raised := false
	for _, filter := range slices.Sorted(maps.Keys(kept)) {
		sub := kept[filter]
		all = append(all, sub)
		if !reflect.DeepEqual(&sub, c.findBefore(filter)) {
			changes, raised = append(changes, subscribing(c.id, sub)), raised || (sub.QoS == 2 && c.hadQoS1())
		}
	}
	s := c.Before.WithFilters(all)
	// After a crash, the QoS 1 messages that were in flight are not recorded. With QoS 2 now, they
	// would pass for deliveries that have already started.
	if raised {
		changes, s.Sent2 = append(voidSent2From(s, s.Cursor), changes...), nil
	}
	return s, c.m.changeAll(changes)
}

func (c *Consumer) findBefore(filter string) *store.Subscription {
	for sub := range c.Before.Filters() {
		if sub.Filter == filter {
			return sub
		}
	}
	return nil
}

func (c *Consumer) hadQoS1() bool {
	return slices.ContainsFunc(slices.Collect(c.Before.Filters()), func(sub *store.Subscription) bool { return sub.QoS == 1 })
}

func subscribing(client string, sub store.Subscription) store.Change {
	return store.Change{Kind: store.Subscribe, Client: client, Subscription: sub}
}

func unsubscribing(client, filter string) store.Change {
	return store.Change{Kind: store.Unsubscribe, Client: client, Subscription: store.Subscription{Filter: filter}}
}

// addFilter starts a subscription at the end of the log.
func (c *Consumer) addFilter(filter string) error {
	f := mqtt.SubscribeFilter{Filter: []byte(filter), QoS: c.opts.Filters[filter], NoLocal: true, RetainAsPublished: true}
	f.RetainHandling = retainNever
	if c.opts.Replay && c.findBefore(filter) == nil {
		f.RetainHandling = retainIfNew
	}
	s, code, err := c.newSubscription(&mqtt.Subscribe{}, &f)
	if s != nil {
		code = c.route(s)
	}
	if err != nil || code != mqtt.Success {
		return cmp.Or(err, errors.New(code.String()))
	}
	c.mu.Lock()
	c.out.sendStatusLocked(s, c.env.sys.All())
	c.mu.Unlock()
	if c.opts.Expiry == 0 {
		return nil
	}
	w := store.NewWaiter()
	c.changeMu.Lock()
	c.mu.Lock()
	change := subscribing(c.id, s.stored())
	c.mu.Unlock()
	c.m.opts.Store.Change(&change, w, 0)
	c.changeMu.Unlock()
	return w.Wait()
}

// removeFilters deletes the stored subscriptions that were not resumed, and counts their messages.
func (c *Consumer) removeFilters(ctx context.Context, skips bool) error {
	var changes []store.Change
	for sub := range c.Before.Filters() {
		if c.subscription(sub.Filter) == nil {
			changes = append(changes, unsubscribing(c.id, sub.Filter))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	missed, err := c.m.Missed(&c.Before)
	if err != nil {
		return err
	}
	defer missed.Close()
	if skips {
		c.Skipped, err = missed.count(ctx, func(rec *store.Record) bool { return !c.Wants(rec.Topic) })
	}
	if ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil { // waiting for that queue would hold up the messages in all others
		c.m.log.Warn("failed to count all the messages that a changed filter skips", "client", c.id, "err", err)
	}
	if err := c.m.changeAll(changes); err != nil {
		return err
	}
	if c.Skipped > 0 {
		c.m.stats.Dropped.DropUnread(c.id, noPosition, c.Skipped, drop.BridgeUnmapped)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	removed := make([]*subscription, len(changes))
	for i := range changes {
		removed[i] = subscriptionOf(&changes[i].Subscription)
	}
	c.leaveQueuesLocked(removed...)
	return nil
}

// Wants reports whether a filter matches a topic. A message that was imported, or was in flight
// when the filters changed, is delivered in any case.
func (c *Consumer) Wants(name string) bool {
	for filter := range c.opts.Filters {
		if topic.Match(filter, name) {
			return true
		}
	}
	return false
}

// settleFilters removes the overlaps and lowers the QoS once the backlog has been read. It reports
// whether that is done. If the store loses a change, the next Attach leads here again.
func (c *Consumer) settleFilters() bool {
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	c.mu.Lock()
	isBehind := func(p store.Position) bool { return p.Below(c.ends) }
	if c.hasEnded() || !c.out.cursors.Live() || len(c.retained.replays) > 0 ||
		slices.ContainsFunc(c.out.cursors.Positions(c.m.opts.Router.Done), isBehind) {
		c.mu.Unlock()
		return false
	}
	var changes []store.Change
	var overlaps []*subscription
	for _, s := range c.subs.all {
		if qos, wanted := c.opts.Filters[s.Filter]; !wanted {
			overlaps, changes = append(overlaps, s), append(changes, unsubscribing(c.id, s.Filter))
		} else if qos < s.QoS {
			s.QoS, c.subs.index = qos, nil
			changes = append(changes, subscribing(c.id, s.stored()))
		}
	}
	if len(changes) > 0 { // the messages in flight need no subscription once they are recorded
		changes = slices.Insert(changes, 0, *c.out.progress.buildChangeLocked())
	}
	c.mu.Unlock()
	for _, s := range overlaps {
		c.unrouteOne(s)
	}
	for i := range changes {
		c.m.opts.Store.Change(&changes[i], nil, 0)
	}
	return true
}
