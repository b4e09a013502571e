package bridge

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A retained message that is missing from a snapshot has probably been deleted on the remote
// broker. But mosquitto truncates a large snapshot, and AWS IoT Core sends none for a wildcard. The
// relay therefore subscribes to the exact topic, and deletes its own copy only if that brings
// nothing either.

const (
	maxProbes = 32 // subscriptions at a time
	// probeTime is how long the remote broker gets to send a retained message.
	probeTime = time.Second
	// maxProbeFailures is the number of consecutive connections that may end before a probe is
	// granted. After that, the remote broker may be forbidding the subscriptions, so the pause
	// between two attempts doubles from minProbePause to about an hour.
	maxProbeFailures = 3
	minProbePause    = 15 * time.Second
)

type probe struct {
	name, source string // the local and the remote topic
	sum          uint64 // of the local value, or 0 once the remote broker has answered
}

type probes struct {
	waiting  []probe // at most one page of retained messages
	active   []probe
	granted  time.Time // when the last attempt began, or its last SUBACK arrived
	attempts int       // since one was granted
}

// pausedUntil returns the earliest time for another attempt.
func (p *probes) pausedUntil() time.Time {
	if p.attempts < maxProbeFailures {
		return time.Time{}
	}
	const maxDoublings = 8
	return p.granted.Add(minProbePause << min(p.attempts-maxProbeFailures, maxDoublings))
}

func (p *probes) awaits(source string) bool {
	return slices.ContainsFunc(p.active, func(one probe) bool { return one.source == source && one.sum != 0 })
}

// cancel keeps the retained message of a topic.
func (p *probes) cancel(name string) {
	for i := range p.active {
		if p.active[i].name == name {
			p.active[i].sum = 0
		}
	}
}

// mayProbe reports whether the absence of a message from the snapshot means anything.
func (r *relay) mayProbe() bool {
	y := &r.resync
	return y.seen != nil && len(y.seen) < maxValues && len(r.setup.refused) == 0 &&
		r.findsDeletions() && r.now.After(y.probes.pausedUntil())
}

// findsDeletions reports whether the bridge probes at all.
func (r *relay) findsDeletions() bool {
	return r.config.AttemptUnsubscribe && r.sessions.hasOneBroker()
}

// continueProbes reports whether any probes are unfinished.
func (r *relay) continueProbes() bool {
	p := &r.resync.probes
	if len(p.active) > 0 {
		if r.setup.awaits(requestProbe) {
			return true
		}
		if p.attempts = 0; !r.wasCalm(p.granted.Add(probeTime)) && !r.hasAnswered(p.granted.Add(maxSnapshotGap)) {
			return true
		}
		r.finishProbes()
	}
	if len(p.waiting) == 0 {
		return false
	}
	n := min(len(p.waiting), maxProbes)
	p.active, p.waiting, p.granted = p.waiting[:n], p.waiting[n:], r.now
	p.attempts++
	for _, one := range p.active {
		// Subscribing to the filter of a rule would replace its subscription.
		if _, subscribed := r.sessions.current.filters[one.source]; !subscribed {
			r.sessions.current.filters[one.source], r.saveNow = 0, true
			filters := []mqtt.SubscribeFilter{{Filter: []byte(one.source), NoLocal: r.remote.version == mqtt.V5}}
			r.send(&mqtt.Subscribe{PacketID: r.newRequest(requestProbe, one.source), Filters: filters})
		}
	}
	r.wakeAt(r.now.Add(probeTime))
	return true
}

func (r *relay) finishProbes() {
	p, wanted := &r.resync.probes, r.in.subscriptions()
	for _, one := range p.active {
		if _, keep := wanted[one.source]; !keep {
			r.unsubscribe(one.source)
		}
		rec, err := r.findRetained(one.name)
		if err != nil || sumOf(one.name, rec.Payload) != one.sum || r.isChangedHere(one.name) {
			continue
		}
		r.withdrawValue(one.name)
	}
	p.active = nil
}
