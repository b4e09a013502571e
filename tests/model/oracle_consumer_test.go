package model

import (
	"fmt"
	"slices"
	"time"
)

// The rules in this file say which messages a bridge, a webhook or a handler has to deliver. An
// excuse counts only if it applied while the message was pending.

// findStalls returns when each kind of consumer may have been unable to deliver, or was recovering.
func (o *oracle) findStalls() map[string]spans {
	local := o.sites[0]
	posts := slices.Concat(local.faults.extend(local.grace()), o.webhookFaults.extend(webhookRecovery),
		o.webhookResets.extend(local.grace()))
	bridge := slices.Concat(o.linkFaults.extend(3*bridgeKeepAlive), o.bridgeResets.extend(local.grace()),
		o.crowded.extend(o.bridgeDrain))
	for _, s := range o.sites {
		bridge = slices.Concat(bridge, s.faults.extend(s.grace()+3*bridgeKeepAlive), s.fills.extend(o.bridgeDrain))
	}
	for _, m := range where(o.messages, o.exceedsRemoteLimit) { // each attempt costs the connection
		bridge = append(bridge, since(m.sent.from))
	}
	if both := o.consumersOf(bridgeKind); both != nil {
		bridge = append(bridge, both[0].removals.intersect(both[1].removals)...)
	}
	return map[string]spans{bridgeKind: bridge, webhookKind: posts, handlerKind: posts}
}

// caughtUp returns when a kind of consumer must have finished the work that it had at t.
func (o *oracle) caughtUp(kind string, t instant, removals ...span) instant {
	needs := o.sites[0].lag() + 500*time.Millisecond
	if kind == bridgeKind && o.setup.number("rate") > 0 {
		needs += o.bridgeDrain - bridgeRecovery + bridgeKeepAlive
	}
	return slices.Concat(o.stalls[kind], removals).afterGap(t, needs)
}

// pendingFor returns when a local message may have been waiting for c, apart from rewinds.
func (o *oracle) pendingFor(c *consumer, m *message) span {
	return span{m.published.from, o.caughtUp(c.kind, m.published.to, c.removals...)}
}

// appliedAt returns when a revision was certainly in effect. In a cluster, the session may first
// have to move to another node.
func (o *oracle) appliedAt(r *revision) moment {
	if local := o.sites[0]; local.clustered && r.began > 0 {
		return moment{at: o.settled(local, r.done.at+2*timerSlack)}
	}
	return r.done
}

// ruleQoS returns the range of the QoS that c's rules may have had for m, between its publication
// and t.
func (o *oracle) ruleQoS(c *consumer, m *message, t instant) (lowest, highest int) {
	lowest, highest = 2, unmatched
	for _, r := range slices.Backward(c.revisions) {
		if r.began > t {
			continue
		}
		qos := r.rules.qos(m.topic, "out")
		lowest, highest = min(lowest, qos), max(highest, qos)
		if o.appliedAt(r).precedes(m) {
			break
		}
	}
	return lowest, highest
}

// mayCollect reports whether a local message may have entered the backlog of c.
func (o *oracle) mayCollect(c *consumer, m *message) bool {
	local := o.sites[0]
	until := m.publishedAt(local).to
	if local.clustered && local.unreachable.overlaps(span{until - local.grace(), until + time.Minute}) {
		until += time.Minute // see "New subscriptions" in docs/reference/guarantees.md
	}
	// A bridge and a handler get the retained messages of a new filter.
	if (m.retain && c.kind != webhookKind) || local.rewindsOf(c.String()).mayRepeat(m, local) {
		until = never
	}
	_, highest := o.ruleQoS(c, m, until)
	return highest != unmatched
}

// A duty is what a consumer has to do with a local message.
type duty string

const (
	noDuty      duty = ""
	mustDeliver duty = "deliver"
	// With these duties, the consumer may count the message under that reason instead.
	mayUnmap  duty = "unmapped"
	mayRemove duty = "deleted"
)

func (o *oracle) dutyOf(c *consumer, m *message) duty {
	local := o.sites[0]
	if qos, _ := o.ruleQoS(c, m, m.publishedAt(local).to); qos <= 0 || m.qos == 0 || !m.accepted || m.from.site != local {
		return noDuty
	}
	pending := o.pendingFor(c, m)
	removed := c.removals.overlaps(m.published)
	switch lowest, _ := o.ruleQoS(c, m, pending.to); {
	case pending.to >= never && c.isRemoved(), m.beforeImport && removed:
		return noDuty
	case o.mayDiscard(c, m, pending), local.rewindsOf(c.String()).maySkip(m, pending.to):
		return noDuty
	case removed && c.kind != handlerKind && !local.clustered && o.mayLackSpace(pending):
		if lowest == unmatched {
			return noDuty // either counter may have it
		}
		return mayRemove
	case lowest == unmatched:
		return mayUnmap
	}
	return mustDeliver
}

// mayDiscard reports whether m may have expired or exceeded a limit while it was pending.
func (o *oracle) mayDiscard(c *consumer, m *message, pending span) bool {
	return m.mayHaveExpired(pending.to) || o.retentionMayDelete(m, pending) ||
		(c.kind == bridgeKind && (o.exceedsRemoteLimit(m) || o.mayExceedBridgeQueue(c, m, pending))) ||
		slices.ContainsFunc(o.rejections, func(p *posting) bool { return p.message == m && p.consumer == c.String() })
}

// mayLackSpace reports whether the local broker may have had to free space.
func (o *oracle) mayLackSpace(during span) bool {
	stored := 0
	for _, m := range o.messages {
		if m.sent.from <= during.to {
			stored += m.footprint()
		}
	}
	return o.sites[0].fills.extend(timerSlack).overlaps(during) || (o.room() > 0 && stored > o.usableRoom())
}

// checkDuties requires that c has delivered or counted its messages.
func (o *oracle) checkDuties(c *consumer, finding string, arrived func(*message) bool) {
	local, dropped := o.sites[0], map[duty][]*message{}
	for _, m := range o.messages {
		if m.size == 0 || m.published.to+local.grace() > o.end || arrived(m) {
			continue
		}
		switch duty := o.dutyOf(c, m); {
		case duty == mustDeliver:
			o.report(finding, "%v by %v", m, c)
		case duty != noDuty && !slices.Concat(local.uncounted, local.migrations, local.rollbacks).overlaps(o.pendingFor(c, m)):
			dropped[duty] = append(dropped[duty], m)
		}
	}
	for why, all := range dropped {
		counted := local.dropped[fmt.Sprintf("rocketmqtt_bridge_dropped_messages_total{bridge=%q,reason=%q}", c.label(), why)]
		if why == mayRemove {
			counted = local.counted(deleted)
		}
		if counted < len(all) && c.kind != handlerKind && *compareCounters { // it has no metrics
			o.report("consumer's drop not counted", "%v counted %d as %s, but dropped %d, such as %v", c, counted, why, len(all), all[0])
		}
	}
	if slices.Contains(o.unreported, c) {
		o.report("removed consumer not reported", "%v", c)
	}
}
