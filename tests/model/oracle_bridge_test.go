package model

import (
	"cmp"
	"slices"
	"time"
)

// destinations returns the sites on the other side of the bridge.
func (o *oracle) destinations(m *message) []*site {
	if m.from.site == o.sites[0] {
		return o.sites[1:]
	}
	return o.sites[:1]
}

func (o *oracle) directionOf(m *message) string {
	if m.from.site == o.sites[0] {
		return "out"
	}
	return "in"
}

// bridgeRevisions returns the rules that the bridge has run with under either name, in order.
func (o *oracle) bridgeRevisions() (all []*revision) {
	for _, c := range o.consumersOf(bridgeKind) {
		all = append(all, where(c.revisions, func(r *revision) bool { return r.rules != nil && r.done.at != never })...)
	}
	slices.SortStableFunc(all, func(a, b *revision) int { return cmp.Compare(a.serial, b.serial) })
	return all
}

// hadRule reports whether some rule has ever forwarded a topic in a direction.
func (o *oracle) hadRule(topic, direction string) bool {
	return slices.ContainsFunc(o.bridgeRevisions(), func(r *revision) bool { return r.rules.qos(topic, direction) != unmatched })
}

func (o *oracle) isTwoWay(topic string) bool {
	return o.hadRule(topic, "in") && o.hadRule(topic, "out")
}

// carriers returns the names under which the bridge may have collected m.
func (o *oracle) carriers(m *message) []*consumer {
	return where(o.consumersOf(bridgeKind), func(c *consumer) bool { return o.mayCollect(c, m) })
}

// crossing returns when m may have been waiting for the bridge, or for its acknowledgment.
func (o *oracle) crossing(m *message) span {
	s := span{m.published.from, o.caughtUp(bridgeKind, m.published.to)}
	for _, c := range o.consumersOf(bridgeKind) {
		if _, qos := o.ruleQoS(c, m, m.published.to); qos != unmatched && m.from.site == o.sites[0] {
			if end := o.pendingFor(c, m).to; end < never || !c.isRemoved() {
				s.to = max(s.to, end)
			} else {
				s.to = max(s.to, c.removals[len(c.removals)-1].from)
			}
		}
	}
	return s
}

// lowestRuleQoS returns the lowest QoS that the bridge's rules may have had for m, between its
// publication and t. The remote broker learns of an edit only once the bridge has connected.
func (o *oracle) lowestRuleQoS(m *message, t instant) int {
	qos := 2
	for _, r := range slices.Backward(o.bridgeRevisions()) {
		if r.began > t {
			continue
		}
		qos = min(qos, r.rules.qos(m.topic, o.directionOf(m)))
		if o.caughtUp(bridgeKind, r.done.at) < m.published.from {
			break
		}
	}
	return qos
}

// crossingQoS returns the lowest QoS at which m may have crossed, or unmatched.
func (o *oracle) crossingQoS(m *message) int {
	rule := o.lowestRuleQoS(m, o.crossing(m).to)
	if m.qos == 0 && m.mustQueue {
		return rule
	}
	return min(int(m.qos), rule)
}

// mustCross reports whether the bridge has to forward m. It ends up on its first address, so it
// need not fetch messages from the second.
func (o *oracle) mustCross(m *message) bool {
	if m.from.site == o.sites[0] {
		return slices.ContainsFunc(o.consumersOf(bridgeKind), func(c *consumer) bool { return o.mustDeliver(c, m) })
	}
	crossing := o.crossing(m)
	return m.from.site == o.sites[1] && m.accepted && m.qos > 0 && o.lowestRuleQoS(m, m.published.to) > 0 &&
		o.crossingQoS(m) != unmatched && !m.mayHaveExpired(crossing.to) &&
		(!o.bridge.has("cleanSession=true") || !o.stalls[bridgeKind].overlaps(crossing))
}

// mayExceedBridgeQueue reports whether m was pending behind a full queue while the bridge was down
// or lagging.
func (o *oracle) mayExceedBridgeQueue(c *consumer, m *message, pending span) bool {
	limit, stalls := o.queueLimit(bridgeKind, pending), slices.Concat(o.stalls[bridgeKind], c.removals)
	if limit == 0 || (!stalls.overlaps(pending) && pending.to-pending.from < time.Minute) {
		return false
	}
	queued := 0
	for _, n := range o.messages {
		if (n.qos > 0 || n.mayQueue) && !n.rejected && n.published.from <= pending.to && o.mayCollect(c, n) &&
			(o.pendingFor(c, n).to+checkpointDelay >= pending.from || o.bridgeResets.overlaps(span{n.sent.from, pending.to})) {
			queued += max(n.copies, 1)
			if queued > limit {
				return true
			}
		}
	}
	return o.bridge.text("notificationTopic") != "" // the notifications are queued too
}

// mayReturn reports whether the bridge may bring m back to the broker that it came from. To a new
// name, the messages that came in under the old one are local messages.
func (o *oracle) mayReturn(m *message) bool {
	if len(o.sites) == 1 || len(o.bridgeResets) == 0 || !o.isTwoWay(m.topic) {
		return false
	}
	return (m.retain && o.mayBeStale(since(m.sent.from))) || (m.from.site != o.sites[0] && len(o.carriers(m)) > 1)
}

// witnessed returns the deliveries of m to the witness of a site.
func (o *oracle) witnessed(m *message, s *site) (got []*delivery) {
	for _, d := range where(o.devices, func(d *device) bool { return d.name == witnessOf(s) }) {
		for _, session := range d.sessions {
			got = append(got, where(session.deliveriesOf(m), func(d *delivery) bool { return !d.repeat })...)
		}
	}
	return got
}

func (o *oracle) bridgeDisturbed(during span) bool {
	return o.linkFaults.overlaps(during) || o.bridgeResets.overlaps(during) ||
		slices.ContainsFunc(o.sites, func(s *site) bool { return o.impaired(s, during) })
}

// mayResend reports whether docs/reference/guarantees.md allows the bridge to forward a message
// again.
func (o *oracle) mayResend(first *delivery) bool {
	m := first.message
	// The acknowledgment may wait behind a large message, or be lost.
	inDoubt := o.setup.number("rate")+o.remote.number("maxPacketSizeInByte") > 0 || o.bridgeDisturbed(first.sent.widen(2*timerSlack))
	qos := o.crossingQoS(m)
	return qos <= 0 || (qos == 1 && (m.copies > 1 || inDoubt)) || o.bridge.has("cleanSession=true") ||
		o.operatorMayRepeat(m) || o.mayRepeatValue(first)
}

// operatorMayRepeat reports whether an operator's action may have made the bridge repeat m.
func (o *oracle) operatorMayRepeat(m *message) bool {
	local, crossing := o.sites[0], o.crossing(m)
	unrecorded := span{crossing.from, crossing.to + checkpointDelay}
	if m.recurs || slices.Concat(local.relapses, local.recoveries(), local.migrations).overlaps(unrecorded) {
		return true
	}
	// The old and the new filter overlap, and a new name lacks the packet IDs.
	if m.from.site != local {
		return slices.ContainsFunc(o.bridgeRevisions()[1:], func(r *revision) bool {
			return crossing.overlaps(span{r.began, o.caughtUp(bridgeKind, r.done.at)})
		})
	}
	carriers := o.carriers(m)
	return len(carriers) > 1 || slices.ContainsFunc(carriers, func(c *consumer) bool {
		// The other name ends the exchanges that this one has left open.
		return local.rewindsOf(c.String()).mayRepeat(m, local) || c.removals.overlaps(crossing)
	})
}

// crossedAt returns when m was published on the other side of the bridge for the last time.
func (o *oracle) crossedAt(m *message, s *site) instant {
	if got := o.witnessed(m, s); len(got) > 0 && !o.mayResend(got[0]) {
		return got[0].sent.to
	}
	return never
}

// bridgeKeepsOrder excludes a delivery whose message may have been refused, rerouted or retained,
// or may be a duplicate whose original the subscriber has missed.
func (o *oracle) bridgeKeepsOrder(d *delivery) bool {
	m, to := d.message, d.session.device.site
	onItsWay := span{m.sent.from, d.sent.to}
	if m.retain || (len(o.sites) > 2 && o.stalls[bridgeKind].overlaps(onItsWay)) || o.impaired(to, onItsWay) {
		return false
	}
	got := o.witnessed(m, to)
	return !o.operatorMayRepeat(m) && (len(got) == 1 || (len(got) > 1 && got[0] == d)) && ((m.qos == 0 && !m.mayQueue) || o.mustCross(m))
}

// witnessMayMiss reports whether a remote message may have come in without reaching the witness.
func (o *oracle) witnessMayMiss(m *message) bool {
	crossing := o.crossing(m)
	isAway := func(d *device) bool { return d.name == witnessOf(o.sites[0]) && d.absences.overlaps(crossing) }
	return o.unwitnessed.overlaps(crossing) ||
		(slices.ContainsFunc(o.devices, isAway) && (o.queueLimit("broker", crossing) > 0 || o.retentionMayDelete(m, crossing)))
}

func (h *history) exceedsRemoteLimit(m *message) bool {
	limit := h.remote.number("maxPacketSizeInByte")
	return limit > 0 && m.size > limit
}

// checkBridgeDials requires a cause for each reconnect. A message on which the remote broker closes
// the connection is such a cause, but it is retried slowly.
func (o *oracle) checkBridgeDials() {
	const maxRetries = 3
	late := 0
	for _, t := range o.bridgeDials {
		switch {
		case t == o.sites[0].starts[0].from || o.bridgeDisturbed(span{t - 2*bridgeKeepAlive, t}):
		case o.mayRecall(t):
		case !slices.ContainsFunc(o.messages, o.exceedsRemoteLimit):
			o.report("bridge reconnected without cause", "at %v", t)
		case t > o.drained-bridgeKeepAlive:
			late++
			if late > maxRetries {
				o.report("bridge keeps reconnecting", "%d connections, one of them at %v", len(o.bridgeDials), t)
			}
		}
	}
}

func (o *oracle) checkBridge() {
	if len(o.sites) == 1 {
		return
	}
	arrived := map[*message]bool{}
	for _, m := range o.messages {
		for _, s := range o.destinations(m) {
			if got := o.witnessed(m, s); len(got) > 0 {
				arrived[m] = true
				o.checkCrossings(m, s, got)
			}
		}
		if m.from.site != o.sites[0] && !arrived[m] && m.size > 0 && o.mustCross(m) && !o.witnessMayMiss(m) && !o.losesFirstSync(m) {
			o.report("message not fetched", "%v", m)
		}
	}
	for _, c := range o.consumersOf(bridgeKind) {
		o.checkDuties(c, "message not forwarded", func(m *message) bool { return arrived[m] })
		o.checkBridgeRewinds(c)
	}
	o.checkBridgeDials()
	o.checkMirror()
}

// checkCrossings checks the deliveries of m to the witness on the other side.
func (o *oracle) checkCrossings(m *message, s *site, got []*delivery) {
	if !o.hadRule(m.topic, o.directionOf(m)) || (m.from.site == o.sites[0] && o.carriers(m) == nil) {
		o.report("forwarded without a rule", "%v reached %s at %v", m, s.name, got[0].sent.to)
	}
	got = where(got, func(d *delivery) bool { return !d.retained })
	for _, d := range got {
		o.checkForwardedQoS(d)
	}
	if len(got) < 2 {
		return
	}
	if (m.qos == 2 || (m.qos == 0 && m.mustQueue && !m.retain && o.crossingQoS(m) == 2)) && !o.mayResend(got[0]) {
		o.report("QoS 2 forwarded twice", "%v reached %s at %v and %v", m, s.name, got[0].sent.to, got[1].sent.to)
	}
	if last := got[len(got)-1]; o.replaced(m, s, last.sent.from) {
		o.report("replaced retained message forwarded again", "%v reached %s at %v", m, s.name, last.sent.to)
	}
}

// checkBridgeRewinds requires that a rewind repeats the messages that had already crossed. To the
// remote broker, one that was still in flight can be a duplicate.
func (o *oracle) checkBridgeRewinds(c *consumer) {
	for _, m := range where(o.messages, func(m *message) bool { return m.from.site == o.sites[0] }) {
		r := o.mustRepeatFor(c, m)
		if r != nil && o.crossing(m).to < r.from && !slices.ContainsFunc(o.sites[1:], func(s *site) bool {
			return slices.ContainsFunc(o.witnessed(m, s), func(d *delivery) bool { return d.sent.to >= r.from })
		}) {
			o.report("rewound message not repeated", "%v did not forward %v after %v", c, m, r.from)
		}
	}
}
