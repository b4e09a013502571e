package admin

import (
	"slices"
	"time"
)

// recoveryTime is how much later than this node another one may be ready after an outage. It may
// need a route refresh, which happens every 5 s, and then a write.
const recoveryTime = 10 * time.Second

// drainEvidence is the result of one check of the other nodes.
type drainEvidence struct {
	at     time.Time // when the last answer had arrived
	others []drainPeer
	// interrupted means that during the check, this node was paused, behind in the session log, or
	// unable to hear the others. workedFor is the time since that, or since its store last failed.
	workedFor   time.Duration
	interrupted bool
}

// drainPeer is another node that has not been declared dead.
type drainPeer struct {
	node     NodeRef
	standing      // from its announcement, unless it has answered
	answered bool // during this check
	refusal  *Event
}

type drainVerdict int

const (
	drainPauses drainVerdict = iota
	drainContinues
	drainEnds
)

// judge decides about a drain. Both moving a device and ending the drain need current evidence, so
// the drain pauses when in doubt. refuser is the node whose refusal ends it, if any.
func (e *drainEvidence) judge() (_ drainVerdict, refuser *drainPeer) {
	// The load balancer keeps sending devices to a ready node, even if another one has more room.
	if p := e.find(func(p drainPeer) bool { return p.answered && p.isReady() && p.refusal != nil }); p != nil {
		return drainEnds, p
	}
	if !e.interrupted && e.find(func(p drainPeer) bool { return p.answered && p.isReady() }) != nil {
		return drainContinues, nil
	}
	if e.find(drainPeer.isReady) != nil {
		return drainPauses, nil
	}

	// No node seems ready. If one is refusing clients, it is full, and not just recovering.
	if p := e.find(func(p drainPeer) bool { return p.answered && !p.isLeaving() && p.refusal != nil }); p != nil {
		return drainEnds, p
	}

	if e.workedFor < e.timeToRecover() {
		return drainPauses, nil
	}
	return drainEnds, nil
}

// timeToRecover returns how long after an outage of this node the others may still be unready for
// the same reason. That includes nodes that were declared dead in it.
func (e *drainEvidence) timeToRecover() time.Duration {
	switch {
	case e.find(func(p drainPeer) bool { return !p.answered }) != nil:
		return reconnectTime
	case len(e.others) == 0 || e.find(func(p drainPeer) bool { return !p.Working }) != nil:
		return recoveryTime
	}
	return 0 // they are all being drained too
}

func (e *drainEvidence) find(match func(drainPeer) bool) *drainPeer {
	if i := slices.IndexFunc(e.others, match); i >= 0 {
		return &e.others[i]
	}
	return nil
}
