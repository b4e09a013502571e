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

	groups []*share.Group // the groups that the client is a member of
}

var _ share.Member = (*member)(nil)

// ID implements share.Member.
func (m *member) ID() string { return m.id }

// IsPersistent implements share.Member.
func (m *member) IsPersistent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.expiry != 0
}

// Joined implements share.Member.
func (m *member) Joined(g *share.Group) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.groups, g) {
		m.groups = append(m.groups, g)
	}
}

// resumeGroupsLocked notifies the groups that the client may have room again.
func (m *member) resumeGroupsLocked() {
	for _, g := range m.groups {
		g.Resume()
	}
}

// reconsiderGroupsLocked notifies the groups that the client may read more topics than before.
func (m *member) reconsiderGroupsLocked() {
	for _, g := range m.groups {
		g.Reconsider()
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
func (m *member) Offer(rec *store.Record, s *router.Subscription, group string, holdQoS2 bool) (answer share.Answer, qos byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	qos = min(rec.QoS, s.QoS)
	if qos == 2 && holdQoS2 {
		return share.Full, qos
	}
	return m.offerLocked(rec.For(s.Filter, s.Only), s, group), qos
}

func (m *member) offerLocked(rec *store.Record, s *router.Subscription, group string) share.Answer {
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
	if m.clientMaxPacket != 0 && !m.out.writer.checkSize(rec, &d) {
		return share.TooLarge
	}
	if d.qos == 0 {
		// a message that can wait in the log must not be taken and then dropped
		mayWait := rec.QoS > 0 || rec.Queued
		if (mayWait && (m.conn.Full() || read == readPending || !m.out.affordsLocked(rec))) || (!mayWait && m.conn.Congested()) {
			return share.Full
		}
		switch {
		case !rec.Queued:
			m.out.sendQoS0(rec, &d)
		// It must not wait in memory either. See resumeQueuedLocked.
		case m.out.order.hasUnsentLocked(rec.Topic) || !m.out.retained.hasRoomToNoteLocked(rec):
			return share.Full
		default:
			m.out.send(rec, &d)
		}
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
	return m.out.hasRoomLocked() && !m.out.resend.defersSharedLocked()
}

// Adopt implements share.Member.
func (m *member) Adopt(group string) (adopted []store.Position) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.out.window.adopt(group)
}

// joinGroup makes the client a connected member of the group that s subscribes to.
func (m *member) joinGroup(s *subscription) *share.Group {
	m.env.suspensions.mu.Lock()
	defer m.env.suspensions.mu.Unlock()
	g := m.env.groups.Join(m, s.share, &s.Subscription, s.Since)
	if !m.out.authz.perms.Load().MayJoin(s.share).Allowed && m.IsPersistent() {
		m.suspend(s) // the rules have changed since SUBSCRIBE was checked
	}
	return g
}

// leaveGroup removes the client from the group that s subscribes to. Deliveries that are in flight
// are still completed [MQTT-3.10.4-3].
func (m *member) leaveGroup(s *subscription) {
	m.env.suspensions.mu.Lock()
	defer m.env.suspensions.mu.Unlock()
	m.forgetGroup(m.env.groups.Leave(m, s.share))
}

// forgetGroup removes a group that the client has left from m.groups. g may be nil.
func (m *member) forgetGroup(g *share.Group) {
	m.mu.Lock()
	if i := slices.Index(m.groups, g); i >= 0 {
		m.groups = slices.Delete(m.groups, i, i+1)
	}
	m.mu.Unlock()
}

// leaveGroups leaves all groups at the end of the connection. A client with a persistent session
// remains an offline member.
func (m *member) leaveGroups() {
	m.env.suspensions.mu.Lock() // waits for a change of rules that still took the client for live
	m.mu.Lock()
	groups := slices.Clone(m.groups)
	stays := m.expiry != 0
	back := m.out.window.takeShared(stays)
	_, suspended := m.sharedSubscriptionsLocked()
	m.mu.Unlock()
	m.env.suspensions.mu.Unlock()

	for _, s := range suspended {
		if !stays {
			m.env.groups.Leave(m, s.share)
		}
	}
	for _, g := range groups {
		g.Leave(m, !stays)
		g.Requeue(positionsOf(back[g.Name()]))
		delete(back, g.Name())
	}
	m.releaseShared(!stays)
	m.env.groups.EndUnused(groups)
	for name, entries := range back {
		if !m.env.groups.Requeue(name, positionsOf(entries)) {
			m.mu.Lock()
			m.out.window.keepShared(entries)
			m.mu.Unlock()
		}
	}
}

func positionsOf(entries []inflight.Entry) []store.Position {
	all := make([]store.Position, len(entries))
	for i := range entries {
		all[i] = entries[i].At
	}
	return all
}

// releaseShared reports the session's in-flight QoS 2 messages to their groups, including those
// that the client has left. They have belonged to the session since their delivery started
// [MQTT-4.8.2-4], so a group must not send them to another member. If the session ends, they are
// counted as dropped [MQTT-4.8.2-5].
func (m *member) releaseShared(ends bool) {
	m.mu.Lock()
	entries := m.out.window.InOrder()
	m.mu.Unlock()
	for _, e := range entries {
		switch {
		case e.Group == "" || !m.env.groups.Exists(e.Group):
		case e.Released: // after PUBREC, the member has the message
			m.env.groups.Acked(e.Group, e.At)
		case ends:
			m.env.stats.Dropped.DropUnread(e.Group, e.At, 1, drop.SharedGone)
			m.env.groups.Acked(e.Group, e.At)
		default:
			m.env.groups.Detach(e.Group, m.id, e.At)
		}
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
	return m.out.progress.buildChangeLocked()
}
