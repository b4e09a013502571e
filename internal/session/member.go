package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// member is the part of a Client that shared subscription groups deliver to.
type member struct {
	*link
	out *sender
}

var _ share.Member = (*member)(nil)

// ID implements share.Member.
func (m *member) ID() string { return m.id }

// IsPersistent implements share.Member. It needs no lock, because only the reader goroutine joins
// groups.
func (m *member) IsPersistent() bool { return m.expiry != 0 }

// Joined implements share.Member.
func (m *member) Joined(g *share.Group) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.out.groups, g) {
		m.out.groups = append(m.out.groups, g)
	}
}

// Room implements share.Member.
func (m *member) Room() (free, window int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hasRoomForGroupsLocked() {
		free = max(m.out.countFreeLocked(), 0)
	}
	return free, m.out.currentWindow()
}

// Offer implements share.Member.
func (m *member) Offer(rec *store.Record, s *router.Subscription, group string) share.Answer {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.hasEnded() || s.Ended:
		return share.Full
	case !s.MayRead(rec.Topic):
		return share.Denied
	}
	read := m.out.authz.checkReadLocked(rec.Topic)
	if read == readDenied {
		return share.Denied
	}
	d := m.out.sharedDeliveryLocked(rec, s, group)
	if m.clientMaxPacket != 0 && !m.out.checkSize(rec, &d) {
		return share.TooLarge
	}
	if d.qos == 0 {
		// a message that can wait in the log must not be taken and then dropped
		if rec.QoS > 0 && (m.conn.Full() || read == readPending || !m.out.affordsLocked(rec)) || rec.QoS == 0 && m.conn.Congested() {
			return share.Full
		}
		m.out.sendQoS0(rec, &d)
		m.out.releasePayloadsLocked()
		return share.Sent
	}
	if !m.hasRoomForGroupsLocked() || read == readPending || !m.out.affordsLocked(rec) {
		return share.Full
	}
	defer m.out.releasePayloadsLocked()
	before := m.out.window.Len()
	m.out.send(rec, &d)
	if m.out.window.Len() > before {
		return share.Pending
	}
	return share.Sent
}

// hasRoomForGroupsLocked is like hasRoomLocked, but also returns false while a message from a group
// is waiting for a deferred resend, so that newer messages cannot overtake it.
func (m *member) hasRoomForGroupsLocked() bool {
	return m.out.hasRoomLocked() && !slices.ContainsFunc(m.out.deferred, func(e inflight.Entry) bool { return e.Group != "" })
}

// Adopt implements share.Member.
func (m *member) Adopt(group string) (adopted []store.Position) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for e := range m.out.window.All() {
		if e.Group == group && e.QoS == 1 {
			e.Group = ""
			adopted = append(adopted, e.At)
		}
	}
	return adopted
}

// joinGroup makes the client a connected member of the group that s subscribes to.
func (m *member) joinGroup(s *subscription) *share.Group {
	return m.env.groups.Join(m, s.share, &s.Subscription, s.since)
}

// leaveGroup removes the client from the group that s subscribes to. Deliveries that are in flight
// are still completed [MQTT-3.10.4-3].
func (m *member) leaveGroup(s *subscription) {
	g := m.env.groups.Leave(m, s.share)
	if g == nil {
		return
	}
	m.mu.Lock()
	m.out.groups = slices.DeleteFunc(slices.Clone(m.out.groups), func(o *share.Group) bool { return o == g })
	m.mu.Unlock()
}

// leaveGroups leaves all groups at the end of the connection. A client with a persistent session
// remains an offline member.
func (m *member) leaveGroups() {
	m.mu.Lock()
	groups := m.out.groups
	back := m.takeSharedLocked()
	stays := m.expiry != 0
	m.mu.Unlock()
	for _, g := range groups {
		g.Leave(m, !stays)
		g.Requeue(positionsOf(back[g.Name()]))
		delete(back, g.Name())
		m.releaseShared(g, !stays)
	}
	m.env.groups.EndUnused(groups)
	for name, entries := range back {
		if !m.env.groups.Requeue(name, positionsOf(entries)) {
			m.keepShared(entries)
		}
	}
}

// takeSharedLocked removes the messages that another member can receive instead from the send
// window, and returns them by group. These are all QoS 1 messages, and the QoS 2 messages that have
// not been sent yet. Deliveries must have stopped.
func (m *member) takeSharedLocked() map[string][]inflight.Entry {
	var back map[string][]inflight.Entry
	for _, e := range m.out.window.InOrder() {
		if e.Group != "" && (e.QoS == 1 || m.expiry != 0 && !e.Recorded) {
			if back == nil {
				back = map[string][]inflight.Entry{}
			}
			m.out.window.Remove(e.PacketID)
			back[e.Group] = append(back[e.Group], e)
		}
	}
	return back
}

func positionsOf(entries []inflight.Entry) []store.Position {
	all := make([]store.Position, len(entries))
	for i := range entries {
		all[i] = entries[i].At
	}
	return all
}

// keepShared puts QoS 1 messages back into the send window if their group no longer exists. From
// then on they belong to the session, because a delivery that started before UNSUBSCRIBE has to be
// completed [MQTT-3.10.4-3].
func (m *member) keepShared(entries []inflight.Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range entries {
		if e.QoS == 1 {
			e.Group = ""
			m.out.window.Restore(e)
		}
	}
}

// releaseShared marks the session's in-flight QoS 2 messages as done in g. They have belonged to
// the session since their delivery started [MQTT-4.8.2-4], so the group must not send them to
// another member. If the session ends, they are counted as dropped [MQTT-4.8.2-5].
func (m *member) releaseShared(g *share.Group, ends bool) {
	m.mu.Lock()
	entries := m.out.window.InOrder()
	m.mu.Unlock()
	for _, e := range entries {
		if e.Group != g.Name() {
			continue
		}
		if ends && !e.Released { // after PUBREC, the member has the message
			m.env.stats.Dropped.DropUnread(e.Group, e.At, 1, drop.SharedGone)
		}
		g.Acked(e.At)
	}
}

// adoptShared is called after the client has unsubscribed from s. If the client was the group's
// last member, the group's unacknowledged messages are transferred to the session. It returns the
// change that records the transfer, or nil if there were no such messages.
func (m *member) adoptShared(s *subscription) *store.Change {
	if s.share == "" || !m.env.groups.Adopt(m, s.share) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.out.progressLocked()
}
