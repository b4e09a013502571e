package model

import (
	"slices"
	"time"
)

// fate says whether and when a message was published. If neither accepted nor rejected is set, the
// clients cannot know, and the broker may do either.
type fate struct {
	accepted, rejected bool
	recurs             bool // a restore or the bridge may publish it again on its own broker
	arrived            span // when the broker took it from its publisher
	published          span // when it was matched against the subscriptions
	queuing
}

// timerSlack is how late the broker's timers may fire.
const timerSlack = 1100 * time.Millisecond

func (o *oracle) decideFates() {
	o.stalls = o.findStalls()
	for _, m := range o.messages {
		if m.willOf != nil {
			m.fate = o.fateOfWill(m)
		} else {
			m.fate = o.fateOfPublish(m)
			if m.delayed() {
				m.fate = o.fateOfDelayed(m)
			}
		}
		o.applyPurges(m)
		o.applyRollbacks(m)
		m.applyDamage()
		m.recurs = m.recurs || o.mayReturn(m) || o.isResentAfterDeletion(m)
		o.decideQueuing(m)
	}
}

func (o *oracle) fateOfPublish(m *message) (f fate) {
	site, wasRefused := m.from.site, isFailure(m.code)
	f.arrived = span{m.sent.from, m.answered}
	// RocketMQ may still store a copy whose publisher has given up on it.
	inDoubt := site.clustered && (wasRefused || m.copies > 1) && site.disturbed(f.arrived)
	if m.answered == never {
		f.arrived.to = o.settled(site, m.sent.to)
	} else if inDoubt {
		f.arrived.to = max(f.arrived.to, o.settled(site, m.sent.to))
	}
	// The API does not wait for RocketMQ to store a QoS 0 message.
	if m.qos == 0 && site.clustered && m.answered != never {
		f.arrived.to = o.settled(site, m.answered)
	}
	f.published = f.arrived
	f.accepted = m.answered != never && !wasRefused
	if m.qos == 0 {
		f.accepted = (m.via == nil || f.arrived.to < m.via.ended.from) && !o.impaired(site, f.arrived)
	}
	write := o.mayWrite(m, f.arrived) // MQTT 3 acknowledges a forbidden message
	f.accepted = f.accepted && write.always
	f.rejected = !write.ever || (wasRefused && m.copies == 1 && !inDoubt)
	return f
}

// fateOfDelayed follows docs/guides/delayed.md.
func (o *oracle) fateOfDelayed(m *message) fate {
	f, site, due := m.fate, m.from.site, m.due()
	f.published = span{due.from, o.settled(site, due.to+timerSlack)}
	if (m.expiry > 0 && m.mayHaveExpired(f.published.to)) || m.from.bans.overlaps(f.published.widen(site.lag())) ||
		site.cancels.overlaps(span{f.arrived.from, f.published.to}) {
		f.accepted = false
	}
	f.rejected = f.rejected || slices.ContainsFunc(site.cancels, func(cancel span) bool {
		return span{f.arrived.to + site.lag(), due.from}.surrounds(cancel) && !site.disturbed(cancel)
	})
	return f
}

// fateOfWill follows section 3.1.2.5 of the specification, and the description of willGrace.
func (o *oracle) fateOfWill(m *message) (f fate) {
	c, d := m.willOf, m.from
	if c.session == nil { // the broker may have accepted a CONNECT whose CONNACK was lost
		f.published, f.rejected = since(c.opened.from), c.connack != nil && !d.site.disturbed(c.opened)
		return f
	}
	// If the broker fails first, it misses a DISCONNECT and cannot blame the client for the end.
	blind := d.site.disturbed(c.ended.widen(d.site.lag()))
	delay := min(m.delay, c.session.expiry)
	f.published = span{c.earliestEnd() + delay, o.settled(d.site, c.ended.to)}
	if blind || delay > 0 || c.drained {
		f.published.to = o.settled(d.site, d.site.faults.afterGap(f.published.to+delay, willGrace+timerSlack))
	}
	kicked := slices.Concat(d.kicks, d.bans).overlaps(c.ended.widen(time.Second)) || o.mayBeRevoked(c)
	inGrace := c.drained && c.ending == closed && c.ended.from == c.ended.to && !blind && !kicked
	if inGrace {
		f.published.from = max(f.published.from, c.ended.from+willGrace-d.site.lag())
	}
	f.accepted = c.ending != disconnected && c.ended.to != never && !d.site.migrations.overlaps(span{c.ended.from, f.published.to})
	f.rejected = c.ending == disconnected && !blind && !kicked && c.ended.from == c.ended.to
	for _, next := range d.connections[slices.Index(d.connections, c)+1:] {
		if next.opened.from > f.published.to {
			break
		}
		f.accepted = f.accepted && !blind && delay == 0 && !c.drained
		f.rejected = f.rejected && next.opened.from > c.ended.to // or else it races with DISCONNECT
		// The end of the session ends the delay.
		if next.session != c.session && (!inGrace || m.delay > 0) {
			f.published.from = min(f.published.from, next.opened.from)
		}
		if next.session != nil { // the will is published before CONNACK, or not at all
			f.published.end(next.opened.to)
			break
		}
	}
	// A kick or a repair may have ended the session, and with it the delay.
	if d.kicks.overlaps(span{c.ended.from, f.published.to}) || c.session.mayBeWithdrawn(f.published.from) {
		f.published.from = c.earliestEnd()
	}
	f.rejected = f.rejected || f.published.to < f.published.from // [MQTT-3.1.3-9]
	f.accepted = f.accepted && o.mayWrite(m, span{c.opened.from, f.published.to}).always && (m.qos > 0 || !o.impaired(d.site, f.published))
	return f
}

func (m *message) due() span { return m.arrived.shift(m.delay) }

func (m *message) mayHaveExpired(t instant) bool {
	return (m.expiry > 0 && t >= m.sent.from+m.expiry) || (m.maxExpiry > 0 && t >= m.published.from+m.maxExpiry)
}

func (m *message) hasExpired(t instant) bool {
	t -= time.Second
	return (m.expiry > 0 && t > m.arrived.to+m.expiry) || (m.maxExpiry > 0 && t-m.maxExpiry > m.published.to)
}

// publishedAt returns when m may have been published at a site, which may be across the bridge.
func (m *message) publishedAt(s *site) span {
	if s != m.from.site || m.recurs {
		return since(m.published.from)
	}
	return span{m.published.from, m.published.to + s.lag()}
}

// precedes reports whether the broker promises to publish every copy of m before n.
func (m *message) precedes(n *message) bool { return m.qos == n.qos && m.precedesAtAnyQoS(n) }

func (m *message) precedesAtAnyQoS(n *message) bool {
	switch {
	case m.topic != n.topic || m.from.site != n.from.site || n.beforeImport || m.published.to == never:
		return false
	case m.delayed() && n.delayed() && m.due().to < n.due().from:
		return true
	case m.from != n.from:
		return false
	case m.willOf != nil: // a will precedes the messages of later connections
		return m.willOf.session != nil && n.via != nil &&
			slices.Index(m.from.connections, m.willOf) < slices.Index(m.from.connections, n.via)
	case n.willOf != nil || m.delay != n.delay || m.id >= n.id:
		return false
	}
	return m.arrived.to < n.arrived.from || (m.via == n.via && m.via != nil && m.copies == 1) ||
		(m.qos == 2 && m.accepted && !m.from.site.disturbed(m.arrived))
}
