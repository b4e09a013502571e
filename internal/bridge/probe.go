package bridge

import (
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
	answered     bool
}

type probes struct {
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

// answer ends the probe of a remote topic, and reports whether there was one.
func (p *probes) answer(source string) (found bool) {
	for i := range p.active {
		if one := &p.active[i]; one.source == source && !one.answered {
			one.answered, found = true, true
		}
	}
	return found
}

// mayProbe reports whether the absence of a message from the snapshot can be checked now.
func (r *relay) mayProbe() bool {
	return len(r.setup.refused) == 0 && r.findsDeletions() && r.now.After(r.resync.probes.pausedUntil())
}

// findsDeletions reports whether the bridge probes at all.
func (r *relay) findsDeletions() bool {
	return r.config.AttemptUnsubscribe && r.sessions.hasOneBroker()
}

// awaitsProbes reports whether any probes are unfinished.
func (r *relay) awaitsProbes() bool {
	p := &r.resync.probes
	if len(p.active) > 0 && !r.setup.awaits(requestProbe) {
		p.attempts = 0
		if r.hasSentRetained(p.granted, probeTime) {
			r.finishProbes()
		}
	}
	return len(p.active) > 0
}

func (r *relay) sendProbes() {
	p := &r.resync.probes
	p.granted = r.now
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
}

func (r *relay) finishProbes() {
	p, wanted := &r.resync.probes, r.in.subscriptions()
	for _, one := range p.active {
		if _, keep := wanted[one.source]; !keep {
			r.unsubscribe(one.source)
		}
		if one.answered {
			continue
		}
		t, _ := r.topicOf(one.name)
		if rec, here, err := r.inspect(t); err != nil {
			r.mirror.Retry()
		} else {
			r.execute(r.mirror.Absent(t, here), rec)
		}
	}
	p.active = nil
}
