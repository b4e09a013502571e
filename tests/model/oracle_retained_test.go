package model

import "slices"

// checkRetained checks that a new subscription gets the last acknowledged value of each topic.
func (o *oracle) checkRetained(sub *subscription) {
	s, d := sub.session, sub.session.device
	for _, got := range s.deliveries {
		// The first of the routes is the oldest, so it admits the most values.
		if got.retained && len(got.routes) > 0 && got.routes[0] == sub &&
			(o.replaced(got.message, d.site, sub.requested.from) || got.message.isPurgedAt(d.site, sub.requested.from)) {
			o.report("stale retained message", "%s received %v at %v", d.name, got.message, got.sent.to)
		}
	}
	pending := span{sub.requested.from, d.deadline(sub.certain.from)}
	// Imported values go only to later subscriptions.
	beforeImport := slices.ContainsFunc(d.site.migrations, func(s span) bool { return sub.requested.overlaps(span{s.from, s.to - 1}) })
	if sub.replay > 0 || beforeImport || pending.to >= min(sub.certain.to, o.end) {
		return
	}
	interrupted := d.absences.overlaps(span{pending.from + 1, pending.to}) || d.site.disturbed(pending)
	for _, m := range o.messages {
		if !sub.mayGetRetained(m) || !m.isRetainedBy(d.site, pending.from) || o.replaced(m, d.site, pending.from) {
			continue
		}
		// Any value that may be current will do, and so will a newer message that overtakes it.
		satisfied := slices.ContainsFunc(o.messages, func(n *message) bool {
			if n.topic != m.topic || n.rejected || n.published.from > pending.to || o.replaced(n, d.site, pending.from) {
				return false
			}
			if slices.ContainsFunc(s.deliveriesOf(n), func(got *delivery) bool { return got.sent.to >= pending.from }) {
				return true
			}
			mayDrop := o.reasonsToDrop(sub, n, pending)&^deleted != 0 || (interrupted && min(n.qos, sub.qos) == 0)
			clears := n.size == 0 || o.mayBeUnretained(n)
			return n.retain && (clears || !sub.covers(n) || mayDrop || o.mayBePurged(n, pending.to))
		})
		if !satisfied {
			o.report("retained message lost", "%s subscribed to %s at %v, but never received %v", d.name, sub.name, pending.from, m)
		}
	}
}

// mayBeUnretained reports whether m may have cleared its topic's value instead of replacing it,
// because a full disk does not retain a QoS 0 message.
func (o *oracle) mayBeUnretained(m *message) bool {
	return (m.qos == 0 && o.mayBeFull(m.published)) || (len(o.sites) > 1 && o.crossingQoS(m) == 0 && o.mayBeFull(o.crossing(m)))
}

// isRetainedBy reports whether a site had durably retained m before t.
func (m *message) isRetainedBy(s *site, t instant) bool {
	return m.retain && m.accepted && m.publishedAt(s).to < t && (m.qos > 0 || !s.outages.overlaps(span{m.sent.from, t}))
}

// replaced reports whether a later retained message had certainly replaced m before t.
func (o *oracle) replaced(m *message, s *site, t instant) bool {
	if !m.retain || m.recurs {
		return false
	}
	published := m.published.to
	if m.from.site != s {
		published = o.crossedAt(m, s)
	}
	return slices.ContainsFunc(o.messages, func(n *message) bool {
		return n.topic == m.topic && n.isRetainedBy(s, t) && (published < n.published.from || m.precedes(n))
	})
}
