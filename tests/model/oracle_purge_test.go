package model

import (
	"slices"
	"time"
)

// The rules in this file follow "Bans" in docs/guides/revoking.md.

// purgeRepeats is when every node has repeated a purge, counted from the ban or from its startup.
const purgeRepeats = 2*time.Second + timerSlack

// mayPurge reports whether a purge of the device may have been in effect at some time in a span.
func (d *device) mayPurge(during span) bool {
	return slices.ContainsFunc(d.purges, func(p purge) bool { return p.widen(d.site.lag()).overlaps(during) })
}

// purgedBetween reports whether a purge of the device began and succeeded within a span.
func (d *device) purgedBetween(s span) bool {
	return slices.ContainsFunc(d.purges, func(p purge) bool {
		// In a cluster, the ban has to last until the other nodes know of it.
		return s.surrounds(span{p.from, p.confirmed}) && p.to >= p.confirmed+d.site.lag() &&
			!d.site.disturbed(at(p.from).widen(d.site.lag()))
	})
}

// applyPurges decides the fate of a will or a delayed message whose publisher was purged.
func (o *oracle) applyPurges(m *message) {
	d := m.from
	if (m.willOf == nil && !m.delayed()) || !d.mayPurge(span{m.sent.from, m.published.to}) {
		return
	}
	m.accepted = false
	if c := m.willOf; c == nil {
		m.rejected = m.rejected || d.purgedBetween(span{m.arrived.to + d.site.lag(), m.published.from})
	} else if c.session != nil {
		// The end of the connection is concurrent with a ban that causes it.
		isPlainBan := func(ban span) bool { return ban.from > c.opened.from && ban.from <= c.ended.to && !d.isPurge(ban) }
		causedEnd := c.ending == closed && !d.kicks.overlaps(c.ended.widen(time.Second)) && c.ended.from == c.ended.to &&
			!o.mayBeRevoked(c) && !slices.ContainsFunc(d.bans, isPlainBan) &&
			d.purgedBetween(span{c.opened.to, c.ended.to + 1}) && !d.site.disturbed(c.ended)
		m.rejected = m.rejected || causedEnd || d.purgedBetween(span{c.opened.to + d.site.lag(), m.published.from})
	}
}

// isPurge reports whether a ban certainly was a purge from its beginning.
func (d *device) isPurge(ban span) bool {
	return slices.ContainsFunc(d.purges, func(p purge) bool { return p.from == ban.from })
}

// isPurgedAt reports whether a purge had certainly cleared the retained message m before t.
func (m *message) isPurgedAt(s *site, t instant) bool {
	return m.from.site == s && m.from.purgedBetween(span{m.publishedAt(s).to, t})
}

// mayBePurged reports whether a purge may have cleared the retained message m by t. That includes
// a message that replaces the purged one while a node is clearing the topic.
func (o *oracle) mayBePurged(m *message, t instant) bool {
	return slices.ContainsFunc(o.messages, func(n *message) bool {
		if !n.retain || n.rejected || n.topic != m.topic || !n.from.mayPurge(span{n.published.from, t}) {
			return false
		}
		site := n.from.site
		return n == m || site != m.from.site || slices.ContainsFunc(n.from.purges, func(p purge) bool {
			return m.published.overlaps(span{p.from - site.lag(), o.settled(site, p.from+purgeRepeats)})
		})
	})
}
