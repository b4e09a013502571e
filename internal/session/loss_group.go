package session

import (
	"iter"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A group ends with its last member, so its backlog is part of that member's loss. Members often
// expire together, and several nodes sweep them at once. For exactly one of them to be the last,
// the sweep keeps the member that expires last until it finds the others gone.

// addGroup adds the backlog of the group of a shared subscription, if s is its only member.
func (c *backlogCount) addGroup(s *store.Session, sub *store.Subscription) error {
	members, err := c.m.opts.Store.GroupMembers(sub.Filter, "", 2)
	if err != nil || slices.ContainsFunc(members, func(id string) bool { return id != s.Client }) {
		return err
	}
	if idle, err := c.m.groups.IsIdle(sub.Filter); !idle {
		return err
	}
	group, err := c.m.groups.Progress(sub.Filter)
	if err != nil || group == nil {
		return err
	}

	// The group reads like a session of its member that has only the group's filter.
	start := (*store.UnitCursors)(&group.At).Lowest()
	reader := &store.Session{Client: s.Client, Principal: s.Principal, Subscriptions: []store.Subscription{
		{Filter: subscriptionOf(sub).Filter, QoS: 1, Start: start, Since: group.Since},
	}}

	// A delivery that has started belongs to a member's session [MQTT-4.8.2-4].
	handled := map[store.Position]bool{}
	for _, at := range group.QoS2Started {
		handled[at] = true
	}
	for _, in := range s.Inflight {
		handled[in.At] = handled[in.At] || in.Group == sub.Filter
	}
	var returned []store.Inflight
	for _, at := range group.Redo {
		if !handled[at] {
			handled[at], returned = true, append(returned, store.Inflight{At: at})
		}
	}

	c.addReader(sub.Filter, reader, returned, func(rec *store.Record) bool { return !handled[rec.Position] && !group.HasDispatched(rec) })
	return nil
}

// outlivesExpiredMembers reports whether an expired session has to wait for the removal of the
// other members of one of its groups, all of which have expired before it.
func (m *Manager) outlivesExpiredMembers(s *store.Session) bool {
	return slices.ContainsFunc(slices.Collect(s.Filters()), func(sub *store.Subscription) (waits bool) {
		if subscriptionOf(sub).share == "" {
			return false
		}
		// After an error, the session is removed, because its expiry matters more than the count.
		for id, err := range m.otherMembers(sub.Filter, s.Client) {
			if err != nil {
				return false
			}
			other, err := m.opts.Store.Load(id)
			if err != nil || (other != nil && outlives(other, s)) {
				return false
			}
			waits = true
		}
		return waits
	})
}

// outlives reports whether a expires after b, which has expired. In a tie, the first client ID
// wins, because a search of the members finds it at once.
func outlives(a, b *store.Session) bool {
	return a.ExpiresAt == 0 || a.ExpiresAt > b.ExpiresAt || (a.ExpiresAt == b.ExpiresAt && a.Client < b.Client)
}

// otherMembers returns the client IDs of a group's stored members, apart from the given one.
func (m *Manager) otherMembers(group, client string) iter.Seq2[string, error] {
	const pageSize = 16 // most callers stop at one of the first
	return func(yield func(string, error) bool) {
		for after := ""; ; {
			page, err := m.opts.Store.GroupMembers(group, after, pageSize)
			if err != nil {
				yield("", err)
				return
			}
			for _, id := range page {
				if id != client && !yield(id, nil) {
					return
				}
			}
			if len(page) < pageSize {
				return
			}
			after = page[len(page)-1]
		}
	}
}
