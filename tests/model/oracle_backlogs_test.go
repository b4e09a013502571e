package model

import (
	"slices"
	"time"
)

// sweepTime is how long a healthy broker may take to count and remove an expired session.
const sweepTime = 3 * time.Second

// checkLostBacklogs requires that the pending messages of the sessions that have expired are
// counted, and that no others are. This counter never excuses a missing delivery.
func (o *oracle) checkLostBacklogs(site *site) {
	if !*compareCounters {
		return
	}
	var certain []*message
	possible := 0
	for _, d := range where(o.devices, func(d *device) bool { return d.site == site }) {
		for _, s := range where(d.sessions, func(s *session) bool { return s.expiry > 0 && s.mayExpire() <= o.end+site.lag() }) {
			certain = append(certain, o.expiredWith(s)...)
			for _, sub := range s.subscriptions {
				mayWait := func(m *message) bool { return (m.qos > 0 || m.mayQueue) && (sub.mayGet(m) || sub.mayGetRetained(m)) }
				for _, m := range where(o.messages, mayWait) {
					possible += max(m.copies, 1)
				}
			}
		}
	}

	counted := site.dropped[`rocketmqtt_messages_dropped_total{reason="session_expired"}`]
	if counted < len(certain) {
		o.report("lost backlog not counted", "%d counted, but %d expired with their sessions, such as %v",
			counted, len(certain), certain[0])
	}
	// A restore brings an expired session back, and a bridge adds messages that the history lacks.
	possible *= 1 + len(site.rollbacks) + len(site.migrations)
	if counted > possible && len(o.sites) == 1 {
		o.report("lost backlog counted without cause", "%d counted, but at most %d expired with their sessions", counted, possible)
	}
}

// expiredWith returns the messages that were certainly pending when a session expired, unless a
// fault may have kept the broker from reading them or the world from reading its counter.
func (o *oracle) expiredWith(s *session) []*message {
	d, last := s.device, s.lastConnection()
	if last.ended.to == never {
		return nil
	}
	left := last.ended.to + d.site.lag()
	offline := span{last.ended.from, left + s.expiry + sweepTime}

	// The client or the operator may have ended the session, or the client may have renewed it.
	returned := slices.ContainsFunc(d.connections[slices.Index(d.connections, last)+1:], func(c *connection) bool {
		return c.opened.from <= left+s.expiry
	})
	removed := slices.Concat(d.kicks, d.bans).overlaps(offline) || s.mayBeWithdrawn(offline.to)
	if returned || removed || offline.to >= o.end || o.impaired(d.site, offline) || d.site.uncounted.overlaps(offline) {
		return nil
	}

	return where(o.messages, func(m *message) bool {
		return m.published.from > left && slices.ContainsFunc(s.subscriptions, func(sub *subscription) bool {
			pending := span{m.published.from, offline.to}
			waits := min(m.qos, sub.qos) > 0 || sub.mustWaitAtQoS0(m)
			return waits && !sub.shared() && o.mustGet(sub, m) && m.published.to+d.site.lag() < min(sub.certain.to, s.mayExpire()) &&
				o.reasonsToDrop(sub, m, pending)&^full == 0 && !sub.rewinds().maySkip(m, pending.to)
		})
	})
}
