package model

import (
	"slices"
	"strings"
)

// The rules in this file follow "QoS 0 messages" in docs/guides/devices.md.

const unqueuedCounter = "rocketmqtt_store_unqueued_messages_total"

// queuing says whether a message waits in the local log even if its delivery has QoS 0.
type queuing struct {
	mustQueue, mayQueue bool
	// The broker took this QoS 0 message, and had to queue it unless there was no space.
	needsSpace bool
}

// decideQueuing applies the values that queueQos0 may have had when m was published.
func (o *oracle) decideQueuing(m *message) {
	local := o.sites[0]
	isListed := func(s *setting) bool {
		return slices.ContainsFunc(strings.Split(s.text("queueQos0"), ";"), func(filter string) bool { return matches(filter, m.topic) })
	}
	m.mayQueue = slices.ContainsFunc(o.valuesOf("broker", "queueQos0", m.publishedAt(local)), isListed)
	values := o.valuesOf("broker", "queueQos0", m.published)
	if m.from.site != local || len(values) == 0 || len(where(values, isListed)) < len(values) {
		return
	}
	if m.qos > 0 {
		m.mustQueue = true
		return
	}

	// A delayed message is published at most once, and can then be lost like any other.
	mayBeLostWhenDue := m.delayed() && (local.crashed(m.published) || local.logFaults().overlaps(m.published))
	isTaken := (m.accepted && !mayBeLostWhenDue) || o.outlastsFaults(m)
	if !local.clustered && o.mayBeFull(m.published) {
		m.needsSpace = isTaken && !m.delayed() && m.willOf == nil
		return
	}
	m.accepted, m.mustQueue = isTaken, true
}

// outlastsFaults reports whether the local broker has certainly taken a QoS 0 message during a
// fault, and has not lost it in a crash.
func (o *oracle) outlastsFaults(m *message) bool {
	local := o.sites[0]
	if m.delayed() || m.willOf != nil || m.damaged || local.rollbacks.overlaps(m.published) || !o.mayWrite(m, m.arrived).always {
		return false
	}

	// Nothing acknowledges the message, but a subscriber may have seen it. On RocketMQ, every
	// delivery comes from the log. A later message proves nothing there, because a RocketMQ broker
	// can refuse one message and accept the next.
	takenBy := never
	for _, d := range where(o.devices, func(d *device) bool { return d.site == local }) {
		for _, s := range d.sessions {
			if got := where(s.deliveriesOf(m), func(d *delivery) bool { return !d.retained }); got != nil {
				takenBy = min(takenBy, got[0].sent.to)
			}
		}
	}
	if local.clustered {
		return takenBy != never
	}

	// A broker reads a connection in order, so the answer to a later message will do too. It skips
	// a message only if it cannot authorize or validate it.
	if local.faultsExcept(slices.Concat(local.fills, local.slowSyncs, local.shortages, local.outages)).overlaps(m.arrived) {
		return takenBy != never && local.keeps(m, takenBy)
	}
	if m.via == nil {
		takenBy = min(takenBy, m.answered)
	}
	for _, n := range o.messages {
		if m.via != nil && n.via == m.via && n.id > m.id && n.copies == 1 {
			takenBy = min(takenBy, n.answered)
		}
	}
	isReading := !local.faultsExcept(slices.Concat(local.fills, local.slowSyncs)).overlaps(m.arrived)
	if isReading && m.via != nil && m.arrived.to < m.via.ended.from {
		takenBy = min(takenBy, m.arrived.to)
	}
	return takenBy != never && local.keeps(m, takenBy)
}

// keeps reports whether a QoS 0 message that the broker had taken by t was synced before any crash.
func (s *site) keeps(m *message, t instant) bool {
	return !s.crashed(span{m.sent.from, s.slowSyncs.afterGap(t, 0)})
}

// crashed reports whether a node may have lost power or its disk during a span.
func (s *site) crashed(during span) bool {
	return slices.ContainsFunc(s.outages, func(outage span) bool { return outage.overlaps(during) && s.crashes.overlaps(outage) })
}

// mayWaitAtQoS0 and mustWaitAtQoS0 report whether a QoS 0 delivery of m waits in the log for s. A
// group has a backlog even if its members have clean sessions.
func (s *subscription) mayWaitAtQoS0(m *message) bool { return m.mayQueue && s.keepsQueued() }

func (s *subscription) mustWaitAtQoS0(m *message) bool { return m.mustQueue && s.keepsQueued() }

func (s *subscription) keepsQueued() bool {
	return s.session.device.site.queuesQoS0 && (s.shared() || s.session.expiry > 0)
}

// mayLoseAtEnd reports whether m may have been written to c, but not read before c ended.
func (c *connection) mayLoseAtEnd(m *message) bool {
	// The clock advances only when the client has read everything. So if it was reading, and c
	// ended between two steps, only a message that was just being published can be lost.
	if c.endedIdle && c.ended.from == c.ended.to {
		return c.ended.overlaps(m.sent) || ((m.willOf != nil || m.delayed()) && c.ended.overlaps(m.published))
	}
	return m.published.from <= c.ended.to
}

// mayBeLostInTransit reports whether a queued QoS 0 delivery may have been sent over a connection
// that broke. The end of a connection loses only the last messages.
func (s *session) mayBeLostInTransit(m *message, pending span) bool {
	return slices.ContainsFunc(s.device.connections, func(c *connection) bool {
		isOfSession := c.session == s || (c.session == nil && c.resumes == s)
		isLater := func(d *delivery) bool {
			return d.via == c && m.precedes(d.message) && d.message.mustQueue && d.isInTurn()
		}
		return isOfSession && c.ended.from <= pending.to && (c.mayLoseAtEnd(m) || s.maySendWithQoS2(m, c)) &&
			!slices.ContainsFunc(s.deliveries, isLater)
	})
}

// maySendWithQoS2 reports whether c may have ended while a QoS 0 copy of m was waiting for a QoS 2
// copy to be recorded. The delivery had begun by then, and only the QoS 2 copy is sent again.
func (s *session) maySendWithQoS2(m *message, c *connection) bool {
	return s.device.site.disturbed(c.ended) && m.published.from <= c.ended.to &&
		slices.ContainsFunc(s.deliveriesOf(m), func(d *delivery) bool { return d.qos == 2 && d.dup && d.via != c })
}

// isInTurn reports whether d came in the order of the log, through its session's own subscriptions.
func (d *delivery) isInTurn() bool {
	return !d.retained && !d.message.recurs && len(d.routes) > 0 && !slices.ContainsFunc(d.routes, func(sub *subscription) bool {
		return sub.shared() || sub.replay > 0 || len(sub.rewinds()) > 0
	})
}

// mayOvertakeQueued reports whether n may have been delivered live while m was waiting in the log,
// because the key was edited or the disk was full.
func mayOvertakeQueued(n, m *message) bool { return m.mayQueue && !n.mustQueue }

func (o *oracle) checkQueued() {
	local := o.sites[0]
	if !local.queuesQoS0 {
		return
	}
	byRecipient := map[string][]*delivery{}
	for _, d := range where(o.devices, func(d *device) bool { return d.site == local }) {
		o.checkQoS0Publisher(d)
		for _, s := range d.sessions {
			o.checkQueueLimit(s)
			o.checkQoS0Repeats(where(s.deliveries, (*delivery).isInTurn))
			for _, got := range where(s.deliveries, func(d *delivery) bool { return d.qos == 0 && !d.retained && len(d.routes) > 0 }) {
				o.checkNotQueued(got)
				o.checkNoWait(got)
				if sub := got.routes[0]; sub.shared() && len(sub.rewinds()) == 0 &&
					!slices.ContainsFunc(got.routes, func(other *subscription) bool { return other.name != sub.name }) {
					byRecipient[sub.name] = append(byRecipient[sub.name], got)
				}
			}
		}
	}
	for _, got := range byRecipient {
		slices.SortStableFunc(got, func(a, b *delivery) int { return int(a.sent.from - b.sent.from) })
		o.checkQoS0Repeats(got)
	}
	o.checkUnqueued()
}

// checkQoS0Repeats requires that only a crash repeats a QoS 0 delivery to a session or a group.
func (o *oracle) checkQoS0Repeats(all []*delivery) {
	local := o.sites[0]
	first, repeats := map[copyOf]*delivery{}, map[copyOf]int{}
	for _, d := range all {
		m, key := d.message, copyOf{d.message, d.copyID()}
		earlier := first[key]
		if earlier == nil && d.qos == 0 {
			first[key] = d
		}
		// An unqueued message that has overtaken a backlog can be found there with a higher QoS.
		if earlier == nil || d.dup || (d.qos > 0 && !m.mustQueue) {
			continue
		}
		// A bridge, or a node that gets no answer from RocketMQ, may store a message twice.
		if m.recurs || m.from.site != local || (local.clustered && local.disturbed(m.arrived)) {
			continue
		}

		// A node that cannot store its progress loses it as it would in a crash, and an export of a
		// running broker has the stored progress; see docs/operate/export.md.
		between := span{earlier.sent.from, d.sent.to}
		if m.qos > 0 && d.routes[0].shared() { // both the group and a member may then have kept it
			between.from = m.published.from
		}
		if local.crashed(between) || slices.Concat(local.relapses, local.migrations).overlaps(between) ||
			(earlier.via != d.via && local.logFaults().overlaps(between)) {
			first[key], repeats[key] = d, 0
			continue
		}
		repeats[key]++
		if repeats[key] >= max(m.copies, 1) { // each transmission may have been stored
			o.report("QoS 0 delivery repeated", "%s received %v at %v and %v", d.session.device.name, m, earlier.sent.to, d.sent.to)
		}
	}
}

// checkNotQueued requires that a message that does not match the key reaches only the subscribers
// that were connected.
func (o *oracle) checkNotQueued(d *delivery) {
	m, site := d.message, d.session.device.site
	if m.mayQueue || m.recurs || m.from.site != site || d.withQoSOfOtherCopies().qos > 0 {
		return
	}
	// A node that could not read RocketMQ delivers the message late, but still as a live one.
	live := span{m.published.from, o.settled(site, m.published.to)}
	for _, sub := range d.routes {
		// A group keeps QoS 1 and 2 messages whatever the QoS of its members is, and a message that
		// has waited can be sent after its subscription has been lowered to QoS 0.
		if min(m.qos, sub.qos) > 0 || (sub.shared() && m.qos > 0) || sub.replay > 0 || len(sub.rewinds()) > 0 {
			return
		}
		isPresent := func(member *subscription) bool { return member.session.device.mayBeConnected(live) }
		if sub.shared() && slices.ContainsFunc(o.membersOf(sub.name), isPresent) {
			return
		}
	}
	if !d.session.device.mayBeConnected(live) {
		o.report("unlisted message queued", "%s received %v at %v", d.session.device.name, m, d.sent.to)
	}
}

func (d *device) mayBeConnected(during span) bool {
	return slices.ContainsFunc(d.connections, func(c *connection) bool { return span{c.opened.from, c.ended.to}.overlaps(during) })
}

// checkNoWait requires that a subscriber that keeps up gets a QoS 0 message before its sync.
func (o *oracle) checkNoWait(d *delivery) {
	m, s, site := d.message, d.session, d.session.device.site
	isPlain := func(n *message) bool { return n.qos == 0 && !n.retain && n.size < kb && n.via != nil && !n.delayed() }
	if !isPlain(m) || m.from.site != site || !site.slowSyncs.overlaps(m.sent) || !d.isInTurn() || s.deliveriesOf(m)[0] != d {
		return
	}

	// Other kinds of messages wait for the disk, and hold up those that follow them. So does a
	// request. An authorization server is asked about each new topic.
	recent := span{site.slowSyncs.gapBefore(m.sent.from, 0), m.sent.from}
	hasRequest := func(sub *subscription) bool {
		return sub.requested.overlaps(recent) || at(sub.certain.to).overlaps(recent)
	}
	hasCause := s.device.absences.overlaps(recent) || site.faultsExcept(site.slowSyncs).overlaps(recent) || o.mayBeFull(recent) ||
		o.setup.text("acl") != "" || len(o.sites) > 1 || slices.ContainsFunc(o.subscriptionsAt(site), hasRequest) ||
		m.via.opened.overlaps(recent) || m.from.absences.overlaps(recent) ||
		slices.ContainsFunc(o.messages, func(n *message) bool { return !isPlain(n) && n.published.overlaps(recent) })
	if !hasCause && d.sent.from > m.sent.from {
		o.report("QoS 0 waited for a sync", "%s received %v only at %v", s.device.name, m, d.sent.to)
	}
}

// checkQueueLimit requires that a connection gets at most maxQueuedMessages from the time before.
func (o *oracle) checkQueueLimit(s *session) {
	site := s.device.site
	limit := o.settings.number("maxQueuedMessages")
	if limit == 0 || len(o.valuesOf("broker", "maxQueuedMessages", since(0))) > 1 || site.migrations != nil {
		return
	}
	for _, c := range s.connections {
		queued := map[*message]bool{}
		for _, d := range s.deliveries {
			m := d.message
			if d.via == c && d.isInTurn() && !d.dup && m.from.site == site && o.settled(site, m.published.to) < c.opened.from &&
				!s.device.mayBeConnected(span{m.published.from, c.opened.from - 1}) {
				queued[m] = true
			}
		}
		if len(queued) > limit {
			o.report("queue limit exceeded", "%s received %d queued messages after %v", s.device.name, len(queued), c.opened.to)
		}
	}
}

// checkQoS0Publisher requires that a lack of space ends no connection that sent only QoS 0
// messages. checkConnections accepts any disconnect during a fault.
func (o *oracle) checkQoS0Publisher(d *device) {
	site := d.site
	for _, c := range d.connections {
		if c.session == nil || c.ending != closed || site.faultsExcept(site.fills).overlaps(c.ended) || o.hasOtherCauseToEnd(d, c) {
			continue
		}
		open := span{c.opened.from, c.ended.to}
		sent := where(o.messages, func(m *message) bool { return m.from == d && m.via != nil && m.sent.overlaps(open) })
		needsAnswer := func(m *message) bool { return m.qos > 0 && m.answered >= c.ended.from }
		if slices.ContainsFunc(sent, func(m *message) bool { return m.mayQueue }) && !slices.ContainsFunc(sent, needsAnswer) {
			o.report("QoS 0 publisher disconnected", "%s at %v", d.name, c.ended.to)
		}
	}
}

// checkUnqueued requires that the messages that found no space are counted, and no others. The
// counter is per message, not per recipient.
func (o *oracle) checkUnqueued() {
	local := o.sites[0]
	certain, possible := 0, 0
	for _, m := range o.messages {
		if o.unqueued[m] && !local.uncounted.overlaps(m.published) {
			certain++
		}
		if m.mayQueue && o.mayBeFull(m.publishedAt(local)) && m.qos == 0 {
			possible++
		}
		isRefused := m.via == nil && m.willOf == nil && m.answered == never && !m.delayed() && !m.retain
		if isRefused && m.qos == 0 && m.mayQueue && m.from.site == local && !local.faultsExcept(local.fills).overlaps(m.arrived) &&
			!local.clustered && o.mayWrite(m, m.arrived).always {
			o.report("QoS 0 message refused", "%v", m)
		}
	}

	counted := local.dropped[unqueuedCounter]
	hasOtherMessages := len(o.sites) > 1 || o.setup.has("events") || len(o.programs) > 0 || len(o.visits()) > 0
	switch {
	case !*compareCounters:
	case counted < certain:
		o.report("unqueued message not counted", "%d counted, but %d were not stored", counted, certain)
	// A store that has failed or is closing has no room either.
	case counted > possible && !hasOtherMessages && local.crashes == nil:
		o.report("unqueued message counted without cause", "%d counted, but at most %d found no space", counted, possible)
	}
}

// checkForwardedQoS requires that a queued QoS 0 message crosses the bridge at its rule's QoS.
func (o *oracle) checkForwardedQoS(d *delivery) {
	m := d.message
	if m.qos == 0 && m.mustQueue && !m.retain && int(d.qos) < o.lowestRuleQoS(m, d.sent.to) {
		o.report("forwarded below its rule's QoS", "%v arrived with QoS %d", m, d.qos)
	}
}

// highestRuleQoS returns the highest QoS at which the bridge may have forwarded m by t.
func (o *oracle) highestRuleQoS(m *message, t instant) (qos int) {
	for _, r := range where(o.bridgeRevisions(), func(r *revision) bool { return r.began <= t }) {
		qos = max(qos, r.rules.qos(m.topic, "out"))
	}
	return qos
}
