package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A client that migrates from a Java proxy on the same RocketMQ cluster has left consumer offsets
// in RocketMQ (Options.Missed). When it starts a persistent session on this broker, its
// subscriptions start at those offsets instead of at the end of the log. The messages in between
// are delivered by normal catch-up, in order and before new messages.
//
// The offsets must apply only to the first SUBSCRIBE for a filter, so migration ends at the first
// UNSUBSCRIBE or when the connection ends. The exception is a client whose connection broke before
// it could subscribe.

// migrateWithin limits how long migration stays possible. A session that is younger than this and
// has no subscriptions is assumed to belong to a client that lost its connection before it could
// subscribe.
const migrateWithin = time.Minute

// mayMigrate reports whether the session is persistent and has never had a subscription. old is the
// resumed session, if any. It returns false for a session older than migrateWithin, because there
// is no way to tell whether that session once had subscriptions.
func (c *Client) mayMigrate(old *store.Session) bool {
	switch {
	case c.m.opts.Missed == nil || c.expiry == 0:
		return false
	case old == nil:
		return true
	}
	subscribed := slices.ContainsFunc(old.Subscriptions, func(s store.Subscription) bool {
		return s.Filter != store.P2P && s.Kind() != store.KindOwner
	})
	return !subscribed && c.m.now()-old.Created < migrateWithin.Milliseconds()
}

// migrateUnacknowledged takes over the messages that a Java proxy sent but the client did not
// acknowledge. It adds them to the send window of the new session and stores them. They are sent
// first, with DUP set. Only the reader goroutine calls it.
func (c *Client) migrateUnacknowledged(old *store.Session) error {
	if !c.migrates || old != nil {
		return nil
	}
	list := c.m.opts.Unacknowledged(c.id)
	if len(list) == 0 {
		return nil
	}
	c.mu.Lock()
	c.out.resend.adoptLocked(list)
	ch := c.out.progress.buildChangeLocked()
	c.mu.Unlock()
	return c.m.change(ch)
}

// migrateSubscription returns the start positions of s, moved back to the first messages that the
// client did not receive from the Java proxy. s must not have been added to the router yet. Only
// the reader goroutine calls migrateSubscription, which may block on the network.
func (c *Client) migrateSubscription(s *subscription, start []store.Position) []store.Position {
	if !c.migrates || s.share != "" || c.subscription(s.name()) != nil {
		return start
	}
	return s.beginBefore(start, c.m.opts.Missed(c.id, s.Filter))
}

// beginBefore merges two lists of positions, start and earlier, and returns the result. It keeps
// the lower position for each queue, and includes the queues that appear in only one list. The
// positions that it takes from the second list are also added to s.rewindTo.
func (s *subscription) beginBefore(start, earlier []store.Position) []store.Position {
	for _, at := range earlier {
		switch i := slices.IndexFunc(start, func(p store.Position) bool { return p.Queue == at.Queue }); {
		case i < 0:
			start = append(start, at)
		case at.Offset < start[i].Offset:
			start[i] = at
		default:
			continue
		}
		s.rewindTo = append(s.rewindTo, at)
	}
	return start
}

// rewindLocked moves the session's cursors back to s.rewindTo. The other subscriptions have already
// received the messages in that range, so their start positions are advanced to prevent duplicates.
// Those subscriptions are listed in s.moved.
//
// The store keeps only the highest position at which a QoS 2 delivery has started
// (store.Session.Sent2), so earlier messages would wrongly count as started. If the rewind goes
// back past such a position, s is therefore downgraded to QoS 1 [MQTT-3.8.4-7].
//
// The caller must ensure that no QoS 2 delivery is waiting to be recorded, because the subscription
// of such a delivery still needs that position. The caller must also schedule the client's task.
func (c *Client) rewindLocked(s *subscription) {
	for _, at := range s.rewindTo {
		if c.out.qos2.hasStartedFromLocked(at) {
			s.QoS = min(s.QoS, 1)
		}
		was, moved := c.out.cursors.rewind(at)
		if !moved {
			continue
		}
		c.subs.beginEndedAt(store.Position{Queue: at.Queue, Offset: was})
		for _, other := range c.subs.all {
			if other != s && other.share == "" && other.beginAtLocked(store.Position{Queue: at.Queue, Offset: was}) {
				s.moved = append(s.moved, other)
			}
		}
	}
	if len(s.rewindTo) > 0 {
		c.out.progress.leaveCheckpointsLocked()
	}
}

// flushQoS2Locked records the pending QoS 2 deliveries if s is about to move the session's cursors
// back. It releases c.mu while doing so.
func (c *Client) flushQoS2Locked(s *subscription) {
	for len(s.rewindTo) > 0 && c.out.qos2.hasUnrecordedLocked() && !c.hasEnded() {
		c.mu.Unlock()
		c.out.qos2.recordAll()
		c.mu.Lock()
	}
}

// beginAtLocked advances the start of s in one queue to the given position, and reports whether the
// start changed.
func (s *subscription) beginAtLocked(at store.Position) bool {
	i := slices.IndexFunc(s.Start, func(p store.Position) bool { return p.Queue == at.Queue })
	if i >= 0 && s.Start[i].Offset >= at.Offset {
		return false
	}
	s.Start = slices.Clone(s.Start) // the store may still be reading the slice
	if i < 0 {
		s.Start = append(s.Start, at)
	} else {
		s.Start[i] = at
	}
	return true
}

// storeRewind stores the cursors and subscriptions that rewindLocked has changed for s. c.changeMu
// must be held.
func (c *Client) storeRewind(s *subscription) {
	if len(s.rewindTo) == 0 {
		return
	}
	c.mu.Lock()
	changes := []*store.Change{c.out.progress.buildChangeLocked()}
	for _, other := range s.moved {
		changes = append(changes, &store.Change{Kind: store.Subscribe, Client: c.id, Subscription: other.stored()})
	}
	for _, e := range c.subs.ended.All() {
		changes = append(changes, new(subscribing(c.id, e.Subscription())))
	}
	s.moved, s.rewindTo = nil, nil
	c.mu.Unlock()
	for _, ch := range changes {
		c.m.opts.Store.Change(ch, nil, 0)
	}
}
