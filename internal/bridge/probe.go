package bridge

import "time"

// A retained message that is missing from a snapshot has probably been deleted on the remote
// broker. But mosquitto truncates a large snapshot, and AWS IoT Core sends none for a wildcard. The
// bridge therefore subscribes to the exact topic, and deletes its own copy only if that brings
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
func (s *retainedSync) mayProbe() bool {
	return !s.link.status().lacksFilter && s.findsDeletions() && s.now.After(s.resync.probes.pausedUntil())
}

// findsDeletions reports whether the bridge probes at all.
func (s *retainedSync) findsDeletions() bool {
	return s.config.AttemptUnsubscribe && s.conn.oneBroker
}

// awaitsProbes reports whether any probes are unfinished.
func (s *retainedSync) awaitsProbes() bool {
	p := &s.resync.probes
	if len(p.active) > 0 && !s.link.status().probing {
		p.attempts = 0
		if s.link.hasSentRetained(p.granted, probeTime) {
			s.finishProbes()
		}
	}
	return len(p.active) > 0
}

func (s *retainedSync) sendProbes() {
	p := &s.resync.probes
	p.granted = s.now
	p.attempts++
	for _, one := range p.active {
		s.link.probe(one.source)
	}
	s.wakeAt(s.now.Add(probeTime))
}

// probeAcknowledged handles the SUBACK for a probe.
func (s *retainedSync) probeAcknowledged(source string, refused bool) {
	s.resync.probes.granted = s.now
	if refused {
		s.resync.probes.answer(source)
	}
}

func (s *retainedSync) finishProbes() {
	p := &s.resync.probes
	for _, one := range p.active {
		s.link.endProbe(one.source)
		if one.answered {
			continue
		}
		t, _ := s.topicOf(one.name)
		if rec, here, err := s.inspect(t); err != nil {
			s.mirror.Retry()
		} else {
			s.execute(s.mirror.Absent(t, here), rec)
		}
	}
	p.active = nil
}
