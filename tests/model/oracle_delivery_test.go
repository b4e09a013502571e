package model

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func (o *oracle) subscriptionsAt(site *site) (all []*subscription) {
	for _, d := range where(o.devices, func(d *device) bool { return d.site == site }) {
		for _, s := range d.sessions {
			all = append(all, s.subscriptions...)
		}
	}
	return all
}

func (s *session) deliveriesOf(m *message) []*delivery {
	return where(s.deliveries, func(d *delivery) bool { return d.message == m })
}

// covers reports whether the filter matches m, and No Local does not exclude it [MQTT-3.8.3-3].
func (s *subscription) covers(m *message) bool {
	return matches(s.filter, m.topic) && (s.shared() || m.from != s.session.device || !m.from.noLocal)
}

// mayCover allows for a copy that has the bridge as its publisher.
func (s *subscription) mayCover(m *message) bool {
	return s.covers(m) || (m.recurs && matches(s.filter, m.topic))
}

// mayGet reports whether s can explain a delivery of m other than as a retained message.
func (s *subscription) mayGet(m *message) bool {
	return s.mayMatch(m) || (s.mayCover(m) && slices.ContainsFunc(s.inherits, func(ended *subscription) bool { return ended.mayMatch(m) }))
}

// mayMatch is like mayGet, without the backlogs that s has inherited.
func (s *subscription) mayMatch(m *message) bool {
	window := s.possible
	if s.shared() {
		window.from = 0 // the group may have a backlog
	} else if s.replay > 0 {
		window.from -= s.replay + timerSlack
	}
	site := s.session.device.site
	start := window.from
	for _, outage := range site.unreachable { // see docs/rocketmq/guarantees.md
		if outage.overlaps(span{s.requested.from - site.grace(), s.requested.to}) {
			window.from = min(window.from, min(start, outage.from)-time.Minute)
		}
	}
	return s.mayCover(m) && (window.overlaps(m.publishedAt(site)) || s.rewinds().mayRepeat(m, site))
}

func (s *subscription) mayGetRetained(m *message) bool {
	return m.retain && !s.shared() && s.mayCover(m)
}

// mustGet reports whether s was certainly entitled to m when m was published or replayed.
func (o *oracle) mustGet(s *subscription, m *message) bool { return m.accepted && o.isEntitled(s, m) }

// isEntitled is mustGet for a message that the broker may not have accepted.
func (o *oracle) isEntitled(s *subscription, m *message) bool {
	site := s.session.device.site
	if m.beforeImport || m.size == 0 || m.from.site != site || !s.covers(m) {
		return false
	}
	return s.certain.from < m.published.from ||
		(s.replay > 0 && !s.renews && m.qos > 0 && s.certain.from-s.replay < m.published.from &&
			!o.mayPredateHolder(s, m) && !o.mayBeReclaimed(m, s.certain.from) &&
			!site.migrations.overlaps(span{m.published.from, s.certain.from}))
}

// isNamedBy reports whether the identifiers include that of s, or of an heir to its backlog.
func (s *subscription) isNamedBy(ids []uint32) bool {
	return slices.ContainsFunc(s.session.subscriptions, func(named *subscription) bool {
		return slices.Contains(ids, named.id) && (named == s || slices.Contains(named.inherits, s))
	})
}

// checkDeliveries checks that the session was entitled to everything that it received.
func (o *oracle) checkDeliveries(s *session) {
	name, site := s.device.name, s.device.site
	for _, d := range s.deliveries {
		m := d.message
		o.checkIdentifiers(d)
		// An export does not say which of a session's subscriptions a pending message is for,
		// and neither does a renewal.
		isImportedCopy := d.copyID() != 0 && (site.migrations.overlaps(span{m.published.from, d.sent.to}) || o.mayBeOld(m, d.sent.to))
		d.routes = where(s.subscriptions, func(sub *subscription) bool {
			// A resent message loses the identifier of a subscription that has ended.
			identified := s.device.version != mqtt.V5 || d.dup || isImportedCopy || len(d.ids) == 0 || sub.isNamedBy(d.ids)
			return identified && sub.possible.from <= d.sent.to && ((d.retained && sub.mayGetRetained(m)) || (!d.retained && sub.mayGet(m)))
		})
		switch {
		case m.rejected:
			o.report("rejected message delivered", "%s received %v at %v", name, m, d.sent.to)
		case d.sent.to+time.Millisecond < m.published.from:
			o.report("delivered early", "%s received %v at %v", name, m, d.sent.to)
		case len(d.routes) == 0 || d.qos > o.maxQoS(m, site, d.sent.to):
			o.report("delivered without subscription", "%s received %v at %v", name, m, d.sent.to)
		case !o.mayRead(d.routes[0], m, d.sent).ever:
			o.report("delivered without permission", "%s received %v at %v", name, m, d.sent.to)
		case !d.dup && d.qos < 2 && m.from.site == site && !m.recurs && m.hasExpired(d.sent.from):
			o.report("expired message delivered", "%s received %v at %v", name, m, d.sent.to) // [MQTT-3.3.2-5]
		}
	}
	seen := map[copyOf]int{}
	for _, d := range s.deliveries {
		if d.qos != 2 || d.repeat || d.retained || d.message.from.site != site || slices.ContainsFunc(d.routes, (*subscription).shared) {
			continue
		}
		if d.message.recurs || d.mayForget(o.end) {
			continue
		}
		replays := where(s.subscriptions, func(sub *subscription) bool { return sub.replay > 0 && sub.mayGet(d.message) })
		key := copyOf{d.message, d.copyID()}
		seen[key]++
		if seen[key] > (1+len(replays))*(1+d.message.extraCopies()) && !site.rewindsOf("session "+name).mayRepeat(d.message, site) {
			o.report("QoS 2 delivered twice", "%s received %v again at %v", name, d.message, d.sent.to)
		}
	}
}

// checkResends checks that an unfinished QoS 2 delivery continues as soon as the session does, even
// if its subscription has ended [MQTT-4.4.0-1] [MQTT-3.10.4-3].
func (o *oracle) checkResends(s *session) {
	last := map[*message]instant{}
	for _, d := range s.deliveries {
		if before, sent := last[d.message]; sent && d.repeat && d.sent.from > o.settled(s.device.site, s.device.deadline(before)) {
			o.report("resend stalled", "%s received %v again only at %v", s.device.name, d.message, d.sent.to)
		}
		last[d.message] = d.sent.to
	}
}

// checkOrder checks the order of first deliveries [MQTT-4.6.0-5]. Groups, replays and retained
// messages bring older messages by design.
func (o *oracle) checkOrder(s *session) {
	var firsts []*delivery
	seen, seenCopies := map[*message]bool{}, map[copyOf]bool{}
	for _, d := range s.deliveries {
		m, key := d.message, copyOf{d.message, d.copyID()}
		isFurtherCopy := seen[m]
		again := seen[m] && (d.dup || key.id == 0 || seenCopies[key])
		seen[m], seenCopies[key] = true, true
		if again || d.retained || m.recurs || (m.from.site != s.device.site && m.retain) ||
			slices.ContainsFunc(d.routes, func(sub *subscription) bool {
				return sub.shared() || sub.replay > 0 || sub.rewinds().mayRepeat(m, s.device.site)
			}) {
			continue
		}
		for _, earlier := range firsts {
			if (!isFurtherCopy || earlier.copyID() == key.id) && o.mustPrecede(d, earlier) && !o.mayBeReread(d, earlier) &&
				(m.from.site == s.device.site || o.bridgeKeepsOrder(d)) {
				o.report(orderKind(m), "%s received %v after %v", s.device.name, m, earlier.message)
			}
		}
		firsts = append(firsts, d)
	}
}

// mayBeReread reports whether d may have been dropped in its turn, and then read again after a
// crash together with the message that had passed it.
func (o *oracle) mayBeReread(d, passed *delivery) bool {
	return d.session.device.site.outages.overlaps(span{passed.sent.from, d.sent.to}) &&
		slices.ContainsFunc(d.routes, func(sub *subscription) bool {
			before := span{d.message.published.from, passed.sent.to}
			return o.reasonsToDrop(sub, d.message, before)&(denied|queueLimit) != 0 ||
				(sub.mayWaitAtQoS0(d.message) && d.qos == 0 && d.session.mayBeLostInTransit(d.message, before))
		})
}

func orderKind(m *message) string {
	if m.delayed() {
		return "delayed messages out of order"
	}
	return "out of order"
}

// endOfBacklog returns when s may have lost its backlog. A renewal above QoS 0 takes it over.
func (s *subscription) endOfBacklog() span {
	ends, all := span{s.certain.to, s.possible.to}, s.session.subscriptions
	for _, next := range all[slices.Index(all, s)+1:] {
		switch {
		case next.name != s.name || next.certain.from > ends.to || next.certain.from == never:
		case next.qos == 0:
			return span{ends.from, next.certain.from}
		default:
			ends.from = max(ends.from, next.certain.to)
		}
	}
	return ends
}

// mayEndWithBacklog reports whether m may have been waiting for room in the send window when the
// subscription that gave it a QoS above 0 ended. A QoS 0 subscription has no backlog to take it.
func (o *oracle) mayEndWithBacklog(s *session, m *message, pending span) bool {
	return slices.ContainsFunc(s.subscriptions, func(sub *subscription) bool {
		ends := sub.endOfBacklog()
		return !sub.shared() && min(m.qos, sub.qos) > 0 && sub.mayGet(m) && ends.overlaps(pending) &&
			o.mayBeInBacklog(&delivery{session: s, message: m, qos: min(m.qos, sub.qos)}, max(ends.from, pending.from))
	})
}

// passesTo reports whether next certainly took over the pending message m when s ended. After an
// UNSUBSCRIBE, any matching subscription does. Otherwise, next has to be the renewal that ended s.
func (s *subscription) passesTo(next *subscription, m *message) bool {
	end := s.certain.to
	waits := func(sub *subscription) bool {
		return !sub.shared() && (min(m.qos, sub.qos) > 0 || sub.mustWaitAtQoS0(m))
	}
	switch {
	case !waits(s) || !waits(next) || !next.covers(m) || next.certain.to <= max(end, next.certain.from):
		return false
	case s.unsubscribed:
		return next.certain.from < end
	}
	all := s.session.subscriptions
	later := where(all[slices.Index(all, s)+1:], func(sub *subscription) bool { return sub.name == s.name && sub.qos != s.qos })
	return len(later) > 0 && next == later[0] && next.requested.from == end
}

// holders returns s and the subscriptions that kept m after it, until some time after t. It returns
// nil if the session may have had no subscription for m by then.
func (s *subscription) holders(m *message, t instant) []*subscription {
	if t < s.certain.to {
		return []*subscription{s}
	}
	heirs := where(s.session.subscriptions, func(next *subscription) bool { return s.passesTo(next, m) })
	if heirs == nil {
		return nil
	}
	longest := slices.MaxFunc(heirs, func(a, b *subscription) int { return cmp.Compare(a.certain.to, b.certain.to) })
	if rest := longest.holders(m, t); rest != nil {
		return append(rest, s)
	}
	return nil
}

// checkCompleteness checks that the session received every message that it was entitled to, as soon
// as both its client and the broker were able.
func (o *oracle) checkCompleteness(s *session) {
	d := s.device
	for _, m := range o.messages {
		if !m.accepted && !m.needsSpace {
			continue
		}
		for _, sub := range where(s.subscriptions, func(sub *subscription) bool { return !sub.shared() && o.isEntitled(sub, m) }) {
			pending := span{m.published.from, d.deadline(max(m.published.to, sub.certain.from))}
			qos, holders := min(m.qos, sub.qos), sub.holders(m, pending.to)
			waits := (m.mustQueue || m.needsSpace) && sub.keepsQueued()
			if holders == nil || pending.to >= o.end || m.published.to >= sub.certain.to ||
				(qos == 0 && !waits && (!m.accepted || d.absences.overlaps(pending) || d.site.disturbed(pending))) {
				continue
			}
			var reasons reason
			skipped := false
			for _, holder := range holders {
				qos = min(qos, holder.qos)
				reasons |= o.reasonsToDrop(holder, m, pending)
				skipped = skipped || holder.rewinds().maySkip(m, pending.to)
			}
			if waits && qos == 0 {
				reasons &^= full
				skipped = skipped || s.mayBeLostInTransit(m, pending)
			}
			got := where(s.deliveriesOf(m), func(d *delivery) bool {
				// A program that dispatches by identifier ignores the other subscriptions' copies.
				isForSub := len(d.ids) == 0 || sub.isNamedBy(d.ids)
				return (isForSub && d.qos >= qos) || sub.replay > 0 || d.retained
			})
			switch {
			case skipped:
			case m.needsSpace:
				o.unqueued[m] = o.unqueued[m] || (reasons == 0 && len(s.deliveriesOf(m)) == 0)
			case reasons != 0 && len(s.deliveriesOf(m)) == 0:
				o.noteMiss(miss{m, s, reasons, pending.to})
			case reasons != 0:
			case len(got) == 0 && qos == 0 && waits:
				o.report("queued message lost", "%s never received %v through %s", d.name, m, sub.name)
			case len(got) == 0 && qos == 0 && o.mayEndWithBacklog(s, m, pending):
			case len(got) == 0 && qos == 0:
				o.report("QoS 0 message lost", "%s kept up, but never received %v", d.name, m)
			case len(got) == 0:
				o.report("message lost", "%s never received %v through %s", d.name, m, sub.name)
			case got[0].sent.from > pending.to && !o.mayWaitForSpace(d, pending, got[0].sent.from):
				o.report("delivery stalled", "%s received %v only at %v", d.name, m, got[0].sent.to)
			}
		}
	}
}

func (o *oracle) checkGroups(site *site) {
	groups := map[string][]*subscription{}
	for _, sub := range where(o.subscriptionsAt(site), (*subscription).shared) {
		groups[sub.name] = append(groups[sub.name], sub)
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		o.checkOrderedGroup(site, name, groups[name])
		for _, m := range o.messages {
			if m.from.site == site && (m.qos > 0 || m.mustQueue) && m.size > 0 && !m.beforeImport && groups[name][0].covers(m) {
				o.checkGroup(name, groups[name], m)
			}
		}
	}
}

// checkGroup checks that some member received m, and at QoS 2 only one.
func (o *oracle) checkGroup(name string, members []*subscription, m *message) {
	var got []*delivery
	var exists, hasReader spans
	var ofAny, ofAssignee reason
	mayBeLost := false
	for _, sub := range members {
		for _, d := range sub.session.deliveriesOf(m) {
			if !d.repeat && slices.Contains(d.routes, sub) && !slices.Contains(got, d) {
				got = append(got, d)
			}
		}
		if !sub.mayGet(m) {
			continue
		}
		reasons := o.reasonsToDrop(sub, m, span{m.published.from, o.end}) &^ full.when(m.mustQueue)
		if sub.certain.from < sub.certain.to {
			exists = append(exists, sub.certain.widen(-1))
			if reasons&^sharedGone == 0 {
				hasReader = append(hasReader, sub.certain.widen(-1))
			}
		}
		ofAny |= reasons
		switch min(m.qos, sub.qos) {
		case 0:
			mayBeLost = mayBeLost || o.mayLoseInTransit(sub, members, m, m.published)
			ofAssignee |= reasons & full
		case 2:
			ofAssignee |= reasons & (sharedGone | denied) // [MQTT-4.8.2-5]
		}
	}
	if !members[0].rewinds().mayRepeat(m, m.from.site) {
		o.checkGroupOnce(name, members, got)
	}
	switch {
	case mayBeLost || members[0].rewinds().maySkip(m, o.end):
	case len(got) > 0 || !m.accepted || m.published.to+m.from.site.grace() > o.end || exists.afterGap(m.published.from, 0) < o.end:
	case hasReader.afterGap(m.published.from, 0) < o.end:
		o.noteMiss(miss{m, name, ofAny, o.end})
	case ofAssignee != 0:
		o.noteMiss(miss{m, name, ofAssignee, o.end})
	default:
		o.report("group message lost", "no member of %s received %v", name, m)
	}
}

// mayLoseInTransit reports whether a QoS 0 member lost its connection while its group may have been
// dispatching m, which had become due at the given time.
func (o *oracle) mayLoseInTransit(sub *subscription, members []*subscription, m *message, due span) bool {
	d, site := sub.session.device, m.from.site
	waits := slices.Concat(site.faults.extend(site.grace()), d.absences, spans{{0, sub.certain.from}})
	for _, other := range members { // a stalled member may hold m, and give it back later
		for _, c := range other.session.connections {
			waits = append(waits, other.session.device.absences.intersect(spans{{c.opened.to, c.ended.to}})...)
		}
	}
	dispatching := span{max(due.from, sub.possible.from), waits.afterGap(due.to, site.lag()+timerSlack)}
	if !o.mayRead(sub, m, dispatching).always { // m may wait for the permission
		dispatching.to = o.end
	}
	dispatching.end(sub.possible.to)
	return slices.ContainsFunc(d.connections, func(c *connection) bool {
		return dispatching.overlaps(span{c.ended.from, c.ended.to + site.lag()}) &&
			(!m.mustQueue || due != m.published || c.mayLoseAtEnd(m))
	})
}

// checkGroupOnce allows the exception in the page of guarantees: only persistent members keep a
// group's QoS 2 deliveries across the failure of a node.
func (o *oracle) checkGroupOnce(name string, members []*subscription, got []*delivery) {
	got = where(got, func(d *delivery) bool {
		return d.qos == 2 && !d.message.recurs && !d.mayForget(o.end) &&
			!slices.ContainsFunc(d.routes, func(sub *subscription) bool { return sub.name != name })
	})
	slices.SortFunc(got, func(a, b *delivery) int { return cmp.Compare(a.sent.from, b.sent.from) })
	repeats := 0
	for i := 1; i < len(got); i++ {
		first, between := got[i-1], span{got[i-1].sent.from, got[i].sent.to}
		site := first.session.device.site
		recorded := first.session.expiry > 0 && (!site.clustered || slices.ContainsFunc(members, func(sub *subscription) bool {
			return sub.session.expiry > 0 && sub.certain.surrounds(between)
		}))
		if recorded || !site.outages.overlaps(between) {
			repeats++
		}
		if repeats > first.message.extraCopies() {
			o.report("QoS 2 delivered twice in a group", "%s received %v at %v and %v", name, first.message, between.from, between.to)
		}
	}
}
