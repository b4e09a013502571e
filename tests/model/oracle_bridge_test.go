package model

import (
	"slices"
	"time"
)

// destinations returns the sites to one of which bridgeRules must forward m. The bridge ends up on
// its first address, so it need not fetch messages from the second.
func (o *oracle) destinations(m *message) []*site {
	switch from := slices.Index(o.sites, m.from.site); {
	case from == 0 && covers("ac", m.topic):
		return o.sites[1:]
	case from == 1 && covers("bc", m.topic):
		return o.sites[:1]
	}
	return nil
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
	return o.linkFaults.overlaps(during) || slices.ContainsFunc(o.sites, func(s *site) bool { return o.impaired(s, during) })
}

// mayResend reports whether docs/guides/bridges.md allows the bridge to forward a message again.
func (o *oracle) mayResend(first *delivery) bool {
	m := first.message
	// The acknowledgment may wait behind a large message, or be lost.
	inDoubt := o.setup.number("rate")+o.remote.number("maxPacketSizeInByte") > 0 || o.bridgeDisturbed(first.sent.widen(2*timerSlack))
	// A restart can make the bridge forget which retained values it has delivered.
	if m.retain && m.from.site != o.sites[0] && o.sites[0].outages.overlaps(since(first.sent.from)) {
		return true
	}
	// If the bridge has dropped a retained message, it sends the value at QoS 1 instead.
	isCopy := m.retain && first.qos == 1 && m.from.site == o.sites[0] && o.limitMayDrop(m)
	return m.qos == 0 || (m.qos == 1 || isCopy) && (m.copies > 1 || inDoubt) ||
		o.bridge.has("cleanSession=true") || len(o.sites) > 2 && m.retain ||
		o.mayHaveLostWrongly(first) || o.mayOverruleDeletion(first) || o.mayBeRewound(m) || o.mayHaveReverted(m) || o.mayPassBacklog(first)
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

// mayHaveReverted reports whether a crash of the remote broker may have undone a QoS 0 change that
// had replaced m on both sides.
func (o *oracle) mayHaveReverted(m *message) bool {
	remote := m.from.site
	return m.retain && remote != o.sites[0] && slices.ContainsFunc(o.messages, func(n *message) bool {
		return n.retain && n.qos == 0 && n.topic == m.topic && n.from.site == remote && n.sent.from >= m.sent.from &&
			remote.outages.overlaps(span{n.sent.from, n.sent.to + time.Second})
	})
}

// mayBeRewound reports whether a rewind of the bridge may have gone back to m.
func (o *oracle) mayBeRewound(m *message) bool {
	return m.from.site.rewindsOf(bridgeTarget).mayRepeat(m, m.from.site)
}

// mayOverruleDeletion reports whether a local value from an outage may have crossed the bridge
// before a deletion in the remote broker's backlog came in.
func (o *oracle) mayOverruleDeletion(first *delivery) bool {
	m := first.message
	return m.retain && m.from.site == o.sites[0] && covers("c", m.topic) && o.bridgeDisturbed(span{m.sent.from, first.sent.to}) &&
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
	return m.retain && m.from.site != o.sites[0] && covers("c", m.topic) && slices.ContainsFunc(o.messages, func(n *message) bool {
		crossed := n.published
		if got := o.witnessed(n, m.from.site); len(got) > 0 {
			crossed = got[0].sent
		}
		return n.retain && n.topic == m.topic && n.from.site == o.sites[0] && crossed.from <= m.published.to &&
			o.bridgeDisturbed(crossed.widen(timerSlack))
	})
}

// crossedAt returns when m was published on the other side of the bridge for the last time.
func (o *oracle) crossedAt(m *message, s *site) instant {
	if got := o.witnessed(m, s); len(got) > 0 && !o.mayResend(got[0]) {
		return got[0].sent.to
	}
	return never
}

// bridgeKeepsOrder excludes the cases in which a message is refused, rerouted, rewound or retained.
func (o *oracle) bridgeKeepsOrder(m *message) bool {
	return len(o.sites) == 2 && !m.retain && !o.mayBeRewound(m) && len(o.sites[0].faults)+len(o.sites[1].faults)+len(o.crowded) == 0
}

// bridgeMayDrop reports whether docs/guides/bridges.md or a configured limit allows the loss of m.
func (o *oracle) bridgeMayDrop(m *message) bool { return o.bridgeMayMiss(m) || o.limitMayDrop(m) }

func (o *oracle) bridgeMayMiss(m *message) bool {
	return m.qos == 0 || m.expiry > 0 || o.exceedsRemoteLimit(m) || m.from.site.rewindsOf(bridgeTarget).maySkip(m, o.end) ||
		o.bridge.has("cleanSession=true") && (m.from.site != o.sites[0] || !o.bridge.has("localCleanSession=false"))
}

// limitMayDrop reports whether a limit on the backlog allows the loss of m.
func (o *oracle) limitMayDrop(m *message) bool {
	return o.isOverdueOnFullDisk(m, o.end) || o.settings.number("retentionBytes") > 0 ||
		o.bridge.number("maxQueuedMessages") > 0 && m.from.site == o.sites[0]
}

// witnessMayMiss reports whether the queue limit of the local witness can hide that m has come in.
func (o *oracle) witnessMayMiss(m *message) bool {
	local := o.sites[0]
	isAway := func(d *device) bool { return d.name == witnessOf(local) && d.absences.overlaps(m.published) }
	return m.from.site != local && o.settings.number("maxQueuedMessages") > 0 &&
		(local.outages.overlaps(since(m.sent.from)) || slices.ContainsFunc(o.devices, isAway))
}

// losesFirstSync reports whether m looks like a stored value to a bridge that has just subscribed
// for the first time, and conflicts with a local change.
func (o *oracle) losesFirstSync(m *message) bool {
	isEarlyChange := func(n *message) bool { return n.retain && n.topic == m.topic && n.sent.from < 500*time.Millisecond }
	return m.from.site != o.sites[0] && covers("c", m.topic) && isEarlyChange(m) &&
		slices.ContainsFunc(o.messages, func(n *message) bool { return n.from.site == o.sites[0] && isEarlyChange(n) })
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
		case t == 0 || o.bridgeDisturbed(span{t - 2*bridgeKeepAlive, t}):
		case !slices.ContainsFunc(o.messages, o.exceedsRemoteLimit):
			o.report("bridge reconnected without cause", "at %v", t)
		case t > o.drained-bridgeKeepAlive:
			if late++; late > maxRetries {
				o.report("bridge keeps reconnecting", "%d connections, one of them at %v", len(o.bridgeDials), t)
			}
		}
	}
}

func (o *oracle) checkBridge() {
	if len(o.sites) == 1 {
		return
	}
	for _, m := range o.messages {
		arrivals, to := 0, o.destinations(m)
		for _, s := range to {
			got := o.witnessed(m, s)
			if arrivals += len(got); len(got) > 1 && m.qos == 2 && !o.mayResend(got[0]) {
				o.report("QoS 2 forwarded twice", "%v reached %s at %v and %v", m, s.name, got[0].sent.to, got[1].sent.to)
			}
			if len(got) > 1 && !o.mayBeRewound(m) && o.replaced(m, s, got[len(got)-1].sent.from) {
				o.report("replaced retained message forwarded again", "%v reached %s at %v", m, s.name, got[len(got)-1].sent.to)
			}
		}
		if len(to) > 0 && arrivals == 0 && m.accepted && m.size > 0 && !o.bridgeMayDrop(m) && !o.witnessMayMiss(m) && !o.losesFirstSync(m) {
			o.report("message not forwarded", "%v", m)
		}
	}
	o.checkBridgeDials()
	for _, s := range o.sites {
		for topic := range s.retained {
			o.checkConvergence(topic)
		}
	}
}

// checkConvergence requires that both sides end up with the same retained message, unless a change
// may have been missed or was made where no rule forwards it.
func (o *oracle) checkConvergence(topic string) {
	inDoubt := slices.ContainsFunc(o.messages, func(m *message) bool {
		return m.topic == topic && m.retain && (len(o.destinations(m)) == 0 || o.bridgeMayMiss(m))
	})
	if here, there := o.sites[0].retained[topic], o.sites[1].retained[topic]; covers("abc", topic) && here != there && !inDoubt {
		o.report("retained messages differ", "%s is %q here and %q on the remote broker", topic, here, there)
	}
}
