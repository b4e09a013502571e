package model

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// The rules in this file follow "Retained messages" in docs/reference/bridges.md.

// checkMirror checks the values that both brokers hold at the end.
func (o *oracle) checkMirror() {
	if len(o.sites) != 2 {
		return
	}
	changes := map[string][]*message{}
	for _, m := range where(o.messages, func(m *message) bool { return m.retain && !m.rejected }) {
		changes[m.topic] = append(changes[m.topic], m)
	}
	if !slices.ContainsFunc(o.bridgeRevisions(), func(r *revision) bool { return r.rules[0] != bridgeRules[0] }) {
		changes[bridgeStateTopic] = nil
	}
	if o.sites[0].retained[bridgeStateTopic] == "0" {
		o.report("wrong bridge state", "%s says that the bridge is down", bridgeStateTopic)
	}
	for topic, all := range changes {
		last := where(all, func(m *message) bool {
			return !slices.ContainsFunc(all, func(n *message) bool { return o.supersedes(n, m) })
		})
		if slices.ContainsFunc(last, o.mayNotMirror) {
			continue
		}
		here, there := o.sites[0].retained[topic], o.sites[1].retained[topic]
		if (here == "" && o.mayStayCleared(last)) || o.mayBeHalfStored(last, there) || o.mayOutliveOriginal(last, here, there) {
			continue
		}
		if here != there {
			o.report("retained messages differ", "%s is %q here and %q on the remote broker", topic, here, there)
		} else if len(last) > 0 && !slices.ContainsFunc(last, func(m *message) bool { return o.mayLeave(m, here) }) {
			o.report("retained change undone", "both brokers have %q instead of %v", here, last[len(last)-1])
		}
	}
}

// supersedes reports whether the change n certainly came after m, without a conflict.
func (o *oracle) supersedes(n, m *message) bool {
	switch {
	case !n.accepted || (m.published.to >= n.published.from && !m.precedes(n)):
		return false
	case m.from.site == n.from.site:
		return true
	}
	// An arrival on a working link is acknowledged at once, also while the bridge is recovering.
	return o.crossing(m).to < n.published.from || slices.ContainsFunc(o.witnessed(m, n.from.site), func(d *delivery) bool {
		acknowledging := span{d.sent.from, d.sent.to + o.sites[0].lag() + 900*time.Millisecond}
		return acknowledging.to < n.published.from && !o.bridgeDisturbed(acknowledging) && m.copies == 1 && len(o.carriers(m)) < 2 &&
			o.setup.number("rate")+o.remote.number("maxPacketSizeInByte") == 0
	})
}

// mayStayCleared reports whether a remote deletion conflicts with a local value in an order that
// the bridge cannot know. No Local then keeps it from getting its value back.
func (o *oracle) mayStayCleared(last []*message) bool {
	local := o.sites[0]
	for _, deletion := range where(last, func(m *message) bool { return m.from.site != local && m.size == 0 }) {
		for _, value := range where(last, func(m *message) bool { return m.from.site == local }) {
			if o.crossingQoS(value) == 0 { // there is no acknowledgment
				return true
			}
			// The acknowledgment went to an earlier process than the deletion did.
			if got := o.witnessed(value, o.sites[1]); len(got) > 0 && deletion.published.from <= got[0].sent.to &&
				local.outages.overlaps(span{got[0].sent.from, o.crossing(deletion).to}) {
				return true
			}
		}
	}
	return false
}

// mayBeHalfStored reports whether the remote value is from a publish that failed here between its
// two writes to RocketMQ. Its publisher has to repeat it; see docs/rocketmq/guarantees.md.
func (o *oracle) mayBeHalfStored(last []*message, there string) bool {
	local := o.sites[0]
	return local.clustered && slices.ContainsFunc(last, func(m *message) bool {
		return m.from.site == local && !m.accepted && local.outages.overlaps(m.sent) && there == m.retainedValue()
	})
}

// mayOutliveOriginal reports whether a value has expired only where it was published. MQTT 3 does
// not carry the expiry interval.
func (o *oracle) mayOutliveOriginal(last []*message, here, there string) bool {
	return o.bridge.has("protocolVersion=3.1.1") && slices.ContainsFunc(last, func(m *message) bool {
		original, copied := here, there
		if m.from.site != o.sites[0] {
			original, copied = there, here
		}
		return m.mayHaveExpired(o.end) && original == "" && copied == m.retainedValue()
	})
}

func (m *message) retainedValue() string { return string(m.payload()[:min(m.size, idDigits)]) }

// mayLeave reports whether a topic can end up with a value, although m was its last change.
func (o *oracle) mayLeave(m *message, value string) bool {
	return value == m.retainedValue() || !m.accepted || m.mayHaveExpired(o.end) || o.mayBePurged(m, o.end) ||
		// While a rule had only the other direction, the other side's value was the valid one.
		o.crossingQoS(m) == unmatched ||
		(m.from.site == o.sites[0] && o.isTwoWay(m.topic) &&
			(o.mayBeRenamed(o.crossing(m)) || (value != "" && o.mayLoseAfterRemoval(m)))) ||
		// Only the backlog shows that a value is new, or that a missing value was deleted.
		(!o.mustCross(m) && (m.size == 0 || m.from.site == o.sites[0]) && o.bridgeResets.overlaps(since(m.sent.from))) ||
		(m.size == 0 && o.sites[0].rollbacks.overlaps(o.crossing(m).widen(checkpointDelay)))
}

// mayBeRenamed reports whether the bridge may have had a new name, and not yet compared its values.
// It cannot tell then which side has changed, and lets the remote value win.
func (o *oracle) mayBeRenamed(during span) bool {
	all, first := o.bridgeRevisions(), o.consumersOf(bridgeKind)[0]
	for i, r := range all[1:] {
		renames := slices.Contains(first.revisions, r) != slices.Contains(first.revisions, all[i])
		if renames && during.overlaps(span{r.began, o.caughtUp(bridgeKind, r.done.at)}) {
			return true
		}
	}
	return false
}

// mayLoseAfterRemoval reports whether m was in the backlog of a removed bridge that had lost its
// memory of the remote values. Another name may have sent that backlog, so the remote value wins.
func (o *oracle) mayLoseAfterRemoval(m *message) bool {
	local := o.sites[0]
	return slices.ContainsFunc(o.carriers(m), func(c *consumer) bool {
		return slices.ContainsFunc(c.removals, func(removed span) bool {
			crashed := slices.ContainsFunc(local.crashes, func(crash span) bool {
				return crash.from <= removed.from+timerSlack && removed.from <= o.caughtUp(bridgeKind, crash.to)
			})
			restored := slices.ContainsFunc(local.recoveries(), func(s span) bool {
				return removed.overlaps(span{s.from, o.caughtUp(bridgeKind, s.to)})
			})
			return removed.overlaps(o.crossing(m)) && (crashed || restored)
		})
	})
}

// mayNotMirror reports whether the brokers may differ if m was the last change of its topic.
func (o *oracle) mayNotMirror(m *message) bool {
	local, crossing, revisions := o.sites[0], o.crossing(m), o.bridgeRevisions()
	final := revisions[len(revisions)-1].rules
	isTwoWay := min(final.qos(m.topic, "in"), final.qos(m.topic, "out")) != unmatched
	atMostOnce := o.crossingQoS(m) <= 0
	switch {
	case final.qos(m.topic, o.directionOf(m)) == unmatched, o.exceedsRemoteLimit(m):
		return true
	case m.expiry > 0 && (m.mayHaveExpired(crossing.to) || !o.mustCross(m)):
		return true // the previous value stays
	case atMostOnce && m.from.site.outages.overlaps(span{m.published.from, m.published.to + 2*timerSlack}):
		return true
	case atMostOnce && o.mayBeFull(crossing): // a full disk does not retain a QoS 0 message
		return true
	case atMostOnce && m.from.site != local && o.mayOverflowLink(m):
		return true
	case m.from.site == local && local.rollbacks.overlaps(m.published) && (!isTwoWay || o.mayMissRecall(m)):
		return true // nothing brings the value back
	case !isTwoWay && m.size == 0 && local.rollbacks.overlaps(crossing):
		return true // the restored broker does not know that a value has to go
	case m.size > 0 && !o.mayBePurged(m, o.end):
		return false
	case m.size > 0: // the time of the deletion is unknown
		return o.bridgeResets.overlaps(since(m.sent.from)) || o.bridge.has("cleanSession=true")
	case o.mustCross(m):
		return false
	}
	// A deletion that no backlog holds is only an absence.
	return o.bridgeResets.overlaps(since(m.sent.from-local.grace())) || (m.from.site != local && o.stalls[bridgeKind].overlaps(crossing))
}

// mayOverflowLink reports whether the remote broker may have dropped m because a slow link was
// full, and the bridge has not connected since.
func (o *oracle) mayOverflowLink(m *message) bool {
	bytes := 0
	for _, n := range where(o.messages, func(n *message) bool { return n.from.site == m.from.site }) {
		wasQueued := func(d *delivery) bool { return span{n.published.from, d.sent.to}.overlaps(m.published) }
		if slices.ContainsFunc(o.witnessed(n, o.sites[0]), wasQueued) {
			bytes += n.size
		}
	}
	return o.setup.number("rate") > 0 && bytes > memnet.SocketBuffer && len(o.witnessed(m, o.sites[0])) == 0 &&
		!slices.ContainsFunc(o.bridgeDials, func(t instant) bool { return t > m.published.to })
}

// mayRepeatValue reports whether the bridge had a cause to deliver a retained message again. An
// ordinary reconnect is none.
func (o *oracle) mayRepeatValue(first *delivery) bool {
	m := first.message
	return m.retain && (o.mayBeStale(since(m.sent.from)) || len(o.sites) > 2 || !o.mustCross(m) ||
		o.mayHaveLostWrongly(first) || o.mayOverruleDeletion(first) || o.mayPassBacklog(first))
}

// mayBeStale reports whether the bridge may have doubted what it knew about the remote broker.
func (o *oracle) mayBeStale(during span) bool {
	return slices.ContainsFunc(slices.Concat(o.bridgeResets, o.sites[0].outages, o.sites[1].outages), func(s span) bool {
		return during.overlaps(span{s.from, o.caughtUp(bridgeKind, s.to)})
	})
}

// mayPassBacklog reports whether the bridge may have asked for the remote values on a slow link
// before the backlog had ended. It waits for that for one minute after connecting.
func (o *oracle) mayPassBacklog(first *delivery) bool {
	m := first.message
	if !m.retain || m.from.site == o.sites[0] || o.setup.number("rate") == 0 {
		return false
	}
	got := o.witnessed(m, o.sites[0])
	queued := span{m.sent.from, got[len(got)-1].sent.to}
	return slices.ContainsFunc(o.bridgeDials, func(t instant) bool { return queued.overlaps(span{t + time.Minute, t + 2*time.Minute}) })
}

// mayOverruleDeletion reports whether a local value from an outage may have crossed the bridge
// before a deletion in the remote broker's backlog came in.
func (o *oracle) mayOverruleDeletion(first *delivery) bool {
	m := first.message
	return m.retain && m.from.site == o.sites[0] && o.isTwoWay(m.topic) && o.bridgeDisturbed(span{m.sent.from, first.sent.to}) &&
		slices.ContainsFunc(o.messages, func(n *message) bool {
			// Only a slow link makes the backlog last long enough for a later deletion to join it.
			inBacklog := n.sent.from <= first.sent.to+timerSlack || o.setup.number("rate") > 0
			return n.retain && n.size == 0 && n.topic == m.topic && n.from.site != m.from.site && inBacklog
		})
}

// mayHaveLostWrongly reports whether a remote value may have come in while the bridge was waiting
// for the acknowledgment of a local change that the remote broker had stored earlier.
func (o *oracle) mayHaveLostWrongly(first *delivery) bool {
	m := first.message
	return m.retain && m.from.site != o.sites[0] && o.isTwoWay(m.topic) && slices.ContainsFunc(o.messages, func(n *message) bool {
		crossed := n.published
		if got := o.witnessed(n, m.from.site); len(got) > 0 {
			crossed = got[0].sent
		}
		return n.retain && n.topic == m.topic && n.from.site == o.sites[0] && crossed.from <= m.published.to &&
			o.bridgeDisturbed(crossed.widen(timerSlack))
	})
}

// losesFirstSync reports whether m looks like a stored value to a bridge that has just subscribed
// for the first time, and conflicts with a local change.
func (o *oracle) losesFirstSync(m *message) bool {
	isEarlyChange := func(n *message) bool { return n.retain && n.topic == m.topic && n.sent.from < 500*time.Millisecond }
	return m.from.site != o.sites[0] && o.isTwoWay(m.topic) && isEarlyChange(m) &&
		slices.ContainsFunc(o.messages, func(n *message) bool { return n.from.site == o.sites[0] && isEarlyChange(n) })
}
