package model

import (
	"slices"
	"strings"
	"time"
)

// The rules in this file follow "Retention" in docs/rocketmq/storage.md. An offline session has no
// excuse for a loss, and any other recipient has one only if the operator was warned in time.

// deletedAt returns the earliest time at which RocketMQ may have deleted m, or never.
func (o *oracle) deletedAt(m *message) instant {
	for _, d := range o.sites[0].deletions {
		if m.published.from <= d.from {
			return d.to
		}
	}
	return never
}

// isResentAfterDeletion follows "Duplicates" in docs/rocketmq/guarantees.md. A node looks for the
// first copy of an interrupted publish in RocketMQ, which may no longer have it.
func (o *oracle) isResentAfterDeletion(m *message) bool {
	return m.qos == 2 && m.from.site == o.sites[0] && o.deletedAt(m) <= m.sent.to &&
		m.from.site.disturbed(at(m.sent.from).widen(time.Second))
}

// mayBeOld reports whether m may have been renewed by t, or be too old for a new recipient.
func (o *oracle) mayBeOld(m *message, t instant) bool {
	return o.setup.has("forgetful") && m.published.from+retentionPeriod/4 <= t
}

// mayOutlastRetention reports whether RocketMQ deleted m while it may have been pending, and a
// warning had named its recipient by then.
func (o *oracle) mayOutlastRetention(m *message, pending span, recipient string) bool {
	return o.deletedAt(m) <= pending.to && slices.ContainsFunc(o.warned, func(w warning) bool {
		return m.published.from < w.at && w.at < pending.to && strings.Contains(w.Text, recipient)
	})
}

// mayLoseToRetention is mayOutlastRetention for a subscription. A client has to stay connected
// without acknowledging for longer than the time between two attempts to renew its session.
func (o *oracle) mayLoseToRetention(sub *subscription, m *message, pending span) bool {
	d := sub.session.device
	if sub.shared() { // a QoS 2 delivery that has started waits in the member's session
		return o.mayOutlastRetention(m, pending, "group "+quoted(sub.name)) ||
			(min(m.qos, sub.qos) == 2 && o.mayOutlastRetention(m, pending, "client "+quoted(d.name)))
	}
	return o.mayOutlastRetention(m, pending, "client "+quoted(d.name)) &&
		slices.ContainsFunc(d.stalls().intersect(spans{pending}), func(s span) bool { return s.to-s.from >= retentionPeriod/8 })
}

func quoted(name string) string { return `"` + name + `"` }

// stalls returns when a device was connected, but did not read or acknowledge.
func (d *device) stalls() (all spans) {
	for _, c := range d.connections {
		all = append(all, d.absences.intersect(spans{{c.opened.to, c.ended.to}})...)
	}
	return all
}

// mayBeExpiring reports whether the problem BacklogExpiring had a cause at some time. It may last
// until the next round of the node that raised it.
func (o *oracle) mayBeExpiring(p problem, during span) bool {
	const round = retentionPeriod/8 + 2*time.Second
	local, lately := o.sites[0], span{during.from - round, during.to}
	// A broker whose queues are idle seems to have a shorter retention.
	aging := span{lately.from - retentionPeriod/4, lately.to}
	if !o.setup.has("forgetful") || local.disturbed(lately) {
		return o.setup.has("forgetful")
	}

	for _, c := range o.consumers {
		if strings.Contains(p.Text, c.reference()) {
			return slices.Concat(o.stalls[c.kind], c.removals).overlaps(aging) || local.rewindsOf(c.String()) != nil ||
				(c.kind == bridgeKind && o.setup.number("rate") > 0)
		}
	}
	return slices.ContainsFunc(o.subscriptionsAt(local), func(sub *subscription) bool {
		d := sub.session.device
		if sub.shared() && p.names(sub.name) {
			return d.absences.overlaps(aging) || !sub.certain.surrounds(aging) || o.setup.text("acl") != ""
		}
		holds := sub.shared() && sub.qos == 2 && d.absences.overlaps(lately) && strings.Contains(p.Text, "a group's")
		return p.names(d.name) && (holds || d.stalls().overlaps(lately))
	})
}

// mayHaveMissedOffsets reports whether RocketMQ may by t have deleted a part of the log that a
// recipient had not read. Without a renewal, a node cannot know whether that held any messages.
func (o *oracle) mayHaveMissedOffsets(t instant) bool {
	var behind spans
	for _, c := range o.consumers {
		behind = slices.Concat(behind, o.stalls[c.kind], c.removals)
	}
	for _, sub := range o.subscriptionsAt(o.sites[0]) {
		behind = append(behind, sub.session.device.stalls()...)
		if sub.shared() {
			behind = append(behind, sub.session.device.absences.intersect(spans{sub.possible})...)
		}
	}
	isLong := func(s span) bool { return min(s.to, t)-s.from >= retentionPeriod*3/4 }
	return o.setup.has("forgetful") && ((len(o.warned) > 0 && o.warned[0].at < t) || slices.ContainsFunc(behind, isLong))
}

// reference returns what a warning calls the consumer.
func (c *consumer) reference() string { return strings.TrimSpace(c.subject()) + ":" }

func (o *oracle) checkWarnings() {
	for _, w := range o.warned {
		if w.at <= o.end && !o.mayBeExpiring(w.problem, at(w.at)) {
			o.report(w.Name+" without cause", "%v at %v", w.problem, w.at)
		}
	}
}
