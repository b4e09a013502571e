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
		until += time.Minute // see "New subscriptions" in docs/rocketmq/guarantees.md
	}
	// A bridge and a handler get the retained messages of a new filter.
	if (m.retain && c.kind != webhookKind) || local.rewindsOf(c.String()).mayRepeat(m, local) {
		until = never
	}
	_, highest := o.ruleQoS(c, m, until)
	return highest != unmatched
}

// dutyOf reports whether c has to deliver a local message, or else count it under one of the
// returned reasons.
func (o *oracle) dutyOf(c *consumer, m *message) (reasons reason, due bool) {
	local := o.sites[0]
	qos, _ := o.ruleQoS(c, m, m.publishedAt(local).to)
	if qos == unmatched || (min(qos, int(m.qos)) == 0 && !m.mustQueue) || !m.accepted || m.from.site != local {
		return 0, false
	}
	pending := o.pendingFor(c, m)
	removed := c.removals.overlaps(m.published)
	if (pending.to >= never && c.isRemoved()) || (m.beforeImport && removed) || local.rewindsOf(c.String()).maySkip(m, pending.to) {
		return 0, false
	}
	lowest, _ := o.ruleQoS(c, m, pending.to)
	// What a bridge forwards at QoS 0 is lost if its connection breaks.
	if (qos == 0 || (lowest == 0 && m.qos == 0)) && o.stalls[c.kind].overlaps(pending) {
		return 0, false
	}
	yields := removed && c.kind != handlerKind && !local.clustered && o.mayLackSpace(pending)
	return o.reasonsToDiscard(c, m, pending) | deleted.when(yields) | unmapped.when(lowest == unmatched), true
}

func (o *oracle) mustDeliver(c *consumer, m *message) bool {
	reasons, due := o.dutyOf(c, m)
	return due && reasons == 0
}

// reasonsToDiscard is reasonsToDrop for a consumer.
func (o *oracle) reasonsToDiscard(c *consumer, m *message, pending span) reason {
	return expired.when(m.mayHaveExpired(pending.to)) |
		deleted.when(o.retentionMayDelete(m, pending) || o.mayOutlastRetention(m, pending, c.reference())) |
		tooLarge.when(c.kind == bridgeKind && o.exceedsRemoteLimit(m)) |
		queueLimit.when(c.kind == bridgeKind && o.mayExceedBridgeQueue(c, m, pending)) |
		refused.when(slices.ContainsFunc(o.rejections, func(p *posting) bool { return p.message == m && p.consumer == c.String() }))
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
	local := o.sites[0]
	var misses []miss
	for _, m := range o.messages {
		if m.size == 0 || m.published.to+local.grace() > o.end || arrived(m) {
			continue
		}
		switch reasons, due := o.dutyOf(c, m); {
		case !due:
		case reasons == 0:
			o.report(finding, "%v by %v", m, c)
		case reasons&unmapped != 0 && (c.kind == handlerKind || local.rollbacks.overlaps(o.pendingFor(c, m))):
		// A handler only logs these messages, and a restore may bring back the other rules.
		default:
			misses = append(misses, miss{m, c, reasons, o.pendingFor(c, m).to})
		}
	}
	if misses != nil && *compareCounters {
		o.checkConsumerCounters(c, o.countable(local, misses))
	}
	if slices.Contains(o.unreported, c) {
		o.report("removed consumer not reported", "%v", c)
	}
}

// checkConsumerCounters is checkCounters for a consumer. What its session or the store drops is in
// the node's counters, which also have to cover the misses of the clients.
func (o *oracle) checkConsumerCounters(c *consumer, misses []miss) {
	const byNode, byConsumer = expired | queueLimit | deleted, expired | tooLarge | refused | unmapped
	local := o.sites[0]
	ofClients := o.countable(local, o.missing)
	for set := reason(1); set <= allReasons; set++ {
		if set&^(byNode|byConsumer) != 0 {
			continue
		}
		counted := max(local.counted(set&byNode)-len(explainedBy(set&byNode, ofClients)), 0)
		for _, label := range (set & byConsumer).labels() {
			counted += local.dropped[fmt.Sprintf("rocketmqtt_bridge_dropped_messages_total{bridge=%q,reason=%q}", c.label(), label)]
		}
		if set&tooLarge != 0 { // MQTT 3 does not tell the bridge why the message is refused
			counted += o.setAsideAtEnd(c)
		}
		if only := explainedBy(set, misses); counted < len(only) {
			o.report("consumer's drop not counted", "%v counted %d as %v, but dropped %d, such as %v",
				c, counted, set, len(only), only[0].message)
		}
	}
}

// setAsideAtEnd returns the number of messages that a bridge says it is still keeping.
func (o *oracle) setAsideAtEnd(c *consumer) (n int) {
	for _, p := range o.diagnoses[len(o.diagnoses)-1].problems {
		if _, err := fmt.Sscanf(p.Text, c.subject()+"has set messages aside (%d)", &n); err == nil {
			break
		}
	}
	return n
}
