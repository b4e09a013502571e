package bridge

import (
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A broker may drop the queued messages of a subscription that ends, or whose QoS is lowered. After
// an edit, the relay therefore adds the new filters at once, and leaves the old ones as they are
// until the remote session has sent its backlog.

// resumeFilters sends the SUBSCRIBE and UNSUBSCRIBE packets that start a connection.
func (r *relay) resumeFilters() {
	c, s, current, wanted := r.link.remote, &r.link.setup, r.sessions.current, r.in.subscriptions()
	missing, isStale := map[string]byte{}, r.retained.isStale()
	renews := r.reviewEchoes()
	for filter, qos := range wanted {
		if renews || !r.sessions.hasFilter(filter, qos) {
			missing[filter] = max(qos, 1) // it may exist after all, and have a backlog
		}
		if !strings.HasPrefix(filter, "$share/") {
			s.echoable = append(s.echoable, filter)
		}
	}

	// MQTT 3.1 does not say whether the session is present, so it may or may not have a backlog.
	mayHaveBacklog := c.hasResumed() || (c.present && len(current.filters) > 0)
	switch {
	// A snapshot would subscribe to all filters, and so drop the backlog of one whose QoS an edit
	// has lowered.
	case isStale && mayHaveBacklog:
		for filter := range missing { // so that another edit finds it, even after a crash
			if _, found := current.filters[filter]; !found {
				current.filters[filter], r.saveNow = 0, true
			}
		}
		r.link.subscribe(missing, false)
	// The snapshot normally waits for the end of the backlog (advanceSnapshot). But messages are
	// lost for as long as a subscription is missing, and with MQTT 3.1 any of them may be.
	case len(missing) > 0 || !c.present || (!c.hasResumed() && !r.retained.hasUnreleasedChange()):
		r.retained.requestSnapshot(false)
	}

	if c.present && r.config.AttemptUnsubscribe {
		r.retireFilters(wanted, isStale)
	}
}

// retireFilters finds the remote subscriptions that are no longer wanted. It ends them now, or
// leaves them to endObsoleteFilters if they may have a backlog.
func (r *relay) retireFilters(wanted map[string]byte, isStale bool) {
	s, current := &r.link.setup, r.sessions.current
	filters := slices.Collect(maps.Keys(current.filters))
	if !s.isTidy { // a rule may have had the direction in before
		for i := range r.config.Rules {
			filters = append(filters, r.config.Rules[i].remoteFilter())
		}
	}
	slices.Sort(filters)

	for _, filter := range slices.Compact(filters) {
		_, keep := wanted[filter]
		// A stale bridge subscribes at QoS 1 or more even if it records QoS 0 (resumeFilters).
		qos, known := current.filters[filter]
		mayHaveBacklog := qos > 0 || (known && isStale)
		switch {
		case keep:
		case mayHaveBacklog:
			s.obsolete = append(s.obsolete, filter)
		default: // such as the filter of an unfinished probe
			r.link.unsubscribe(filter)
		}
	}
}

// endObsoleteFilters ends the subscriptions of earlier rules, once the new ones are granted and the
// backlog has come in.
func (l *link) endObsoleteFilters() {
	s := &l.setup
	if len(s.obsolete) == 0 || len(s.refused) > 0 || s.awaits(requestSubscribe) || l.inbox.refusal != nil {
		return
	}
	since := s.began.Add(minSnapshotDelay)
	isLate := l.now.Sub(since) >= maxSnapshotDelay
	if l.remote.isRocketmqtt { // until the new filters were granted, only the old ones collected
		since = latest(since, s.subscribedAt.Add(calmInterval))
	}
	drained := l.hasDrained(since)

	// A backlog that no rule can match would only be dropped here. It may be what fills the link.
	s.obsolete = slices.DeleteFunc(s.obsolete, func(filter string) bool {
		ends := drained || (isLate && !l.in.overlaps(filter))
		if ends {
			l.unsubscribe(filter)
		}
		return ends
	})
}

// subscribe sends one packet per filter, because some brokers limit the filters per packet. Only
// MQTT 5 can decline the retained messages.
func (l *link) subscribe(filters map[string]byte, withRetained bool) {
	const sendNoRetained = 2
	c := l.remote
	for _, filter := range slices.Sorted(maps.Keys(filters)) {
		f := mqtt.SubscribeFilter{Filter: []byte(filter), QoS: min(filters[filter], c.maxQoS)}
		if c.version == mqtt.V5 {
			f.NoLocal, f.RetainAsPublished = !strings.HasPrefix(filter, "$share/"), true // [MQTT-3.8.3-4]
			if !withRetained {
				f.RetainHandling = sendNoRetained
			}
		}
		c.send(&mqtt.Subscribe{PacketID: l.newRequest(requestSubscribe, filter), Filters: []mqtt.SubscribeFilter{f}})
	}
}

func (l *link) unsubscribe(filter string) {
	l.send(&mqtt.Unsubscribe{PacketID: l.newRequest(requestUnsubscribe, filter), Filters: [][]byte{[]byte(filter)}})
}
