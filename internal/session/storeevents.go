package session

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// readers is the store.Events.Readers callback. It lists the connected clients that are catching
// up, and the shared subscription groups.
func (m *Manager) readers() []store.Reader {
	var all []store.Reader
	for _, c := range m.ActiveClients() {
		all = c.appendReaders(all)
	}
	return m.groups.AppendReaders(all)
}

func (c *Client) appendReaders(all []store.Reader) []store.Reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The stored session of a bridge covers its backlog, and is subject to its queue limit.
	if c.hasEnded() || c.out.cursors.Live() || c.consumer().countKept() > 0 {
		return all
	}
	readers := []store.Reader{{}} // the first is for the subscriptions without a condition
	for _, s := range c.subs.all {
		if s.share != "" || !c.subs.queuing.hasBacklog(&s.Subscription) {
			continue
		}
		if filters, wants := s.narrow(c.origin, c.authz.perms.Load()); wants == nil {
			readers[0].Filters = append(readers[0].Filters, filters...)
		} else {
			readers = append(readers, store.Reader{Filters: filters, Wants: wants})
		}
	}
	for _, p := range c.out.cursors.List {
		for _, r := range readers {
			if !p.Live {
				r.Client, r.From = c.id, store.Position{Queue: p.Queue, Offset: p.Next}
				all = append(all, r)
			}
		}
	}
	return all
}

// narrow is the store.Events.Narrow callback.
func (m *Manager) narrow(s *store.Session, sub *store.Subscription) (filters []string, wants func(*store.Record) bool) {
	anyOf := m.possiblePermissions(s)
	return storedSubscription(s.Client, sub, anyOf).narrow(xxhash.Sum64String(s.Client), anyOf...)
}

// narrowGroup is the store.Events.NarrowGroup callback.
func (m *Manager) narrowGroup(group string) (wants func(*store.Record) bool, err error) {
	var connected []func(name string) bool
	for _, id := range m.groups.Members(group) {
		c := m.Client(id)
		if c == nil { // the store has it if it is still a member
			continue
		}
		for _, f := range c.Filters() {
			if f.Filter == group && f.Only == nil {
				return nil, nil
			} else if f.Filter == group {
				connected = append(connected, f.Only)
			}
		}
	}
	readerOf, err := m.storedReaders(group, func(string) bool { return false })
	return func(rec *store.Record) bool {
		return readerOf(rec.Topic) != "" || slices.ContainsFunc(connected, func(only func(string) bool) bool { return only(rec.Topic) })
	}, err
}

// queueLimits is the store.Events.QueueLimits callback. Messages that a session may not read do not
// count toward its limit, so the limit applies only if its permissions are known exactly.
func (m *Manager) queueLimits() func(*store.Session) int {
	m.mu.Lock()
	connected := maps.Clone(m.clients)
	m.mu.Unlock()
	return func(s *store.Session) int {
		if c := connected[s.Client]; c != nil && s.Kind().IsConsumer() {
			return c.consumer().countKept()
		}
		limit := m.opts.Limits.QueuedMessages
		if limit <= 0 || connected[s.Client] != nil || s.Kind().IsConsumer() || !m.knowsPermissions(s) {
			return 0
		}
		return limit
	}
}

// missedRetainedOf is the store.Events.MissedRetained callback.
func (m *Manager) missedRetainedOf(recipient string) func(string) {
	if c := m.Client(recipient); c != nil && c.consumer() != nil {
		return c.consumer().inbox.noteMissed
	}
	return nil
}

// dropUnread is the store.Events.Dropped callback.
func (m *Manager) dropUnread(recipient string, n int64, cause store.DropCause) {
	var why drop.Reason
	switch cause {
	case store.DropNoSpace:
		why = drop.NoSpace
	case store.DropRemoved:
		why = drop.BridgeRemoved
	case store.DropExpired:
		why = drop.Expired
	case store.DropBeyondLimit:
		why = drop.QueueLimit
		if c := m.Client(recipient); c != nil && c.consumer() != nil {
			c.consumer().noteExcess(n)
		}
	}
	m.stats.Dropped.DropUnread(recipient, noPosition, n, why)
}

// sendLateRetained is the store.Events.RetainedLate callback. It passes rec to each client with a
// matching subscription.
func (m *Manager) sendLateRetained(rec *store.Record) {
	if !m.opts.Capabilities.Retain {
		return
	}
	notified := map[*Client]bool{}
	m.opts.Router.Match(rec.Topic, func(s *router.Subscription) {
		if c, ok := s.Target.(*Client); ok && !notified[c] {
			notified[c] = true
			c.retained.sendLateRetained(rec)
		}
	})
}
