package bridge

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
)

// MQTT marks neither the end of a session's backlog nor the end of the retained messages that a
// SUBSCRIBE brings. This file learns both from markers or infers them from pings, and moves the
// mirror through its phases.

const (
	// A session that was kept is subscribed to again once it is calm, but within these limits.
	// maxSnapshotDelay and maxSnapshotGap do not end the wait for a marker.
	minSnapshotDelay, maxSnapshotDelay = time.Second, time.Minute
	// A snapshot is complete after snapshotGap without another message if the remote broker is
	// calm, and otherwise once it has answered a ping after maxSnapshotGap.
	snapshotGap, maxSnapshotGap = 300 * time.Millisecond, 10 * time.Second
	// maxSnapshotWait is how long an outgoing change waits for the next message of a snapshot.
	maxSnapshotWait = 3 * time.Second
	// snapshotInterval is the minimum time between the snapshots that conflicts cause.
	snapshotInterval = 10 * time.Second
	// maxStaleWait is how long a stale bridge waits for a snapshot that may be behind a backlog.
	maxStaleWait = 10 * time.Minute
)

// resync holds the timers and the unfinished work of the mirror's phases.
type resync struct {
	inBacklog bool      // the remote session has not been calm on this connection
	due       time.Time // the earliest time for the next snapshot, or zero
	lastSeen  time.Time // when the snapshot last made progress
	confirmAt time.Time // when to test whether the remote broker is calm, or zero

	scan       *scan    // nil unless a scan is in progress
	differing  []string // the topics that the scan has yet to compare; about one page
	prune      scan
	checkNeeds bool
	probes     probes
	displaced  displaced
}

// beginResync is called for each connection.
func (r *relay) beginResync(otherBroker bool) {
	y, c := &r.resync, r.remote
	if otherBroker {
		r.mirror.Distrust(mirror.Lost | mirror.Moved)
	} else if !c.present && !r.provoked { // a session that a limit has ended says nothing
		r.mirror.Distrust(mirror.Lost)
	}
	switch {
	case c.hasResumed():
		r.mirror.Connect(mirror.Resumed)
	case c.present:
		r.mirror.Connect(mirror.MaybeResumed)
	default:
		r.mirror.Connect(mirror.NewSession)
	}
	y.inBacklog, y.due, y.checkNeeds = c.present && len(r.in) > 0, r.now.Add(minSnapshotDelay), true
	if until := y.probes.pausedUntil(); until.After(r.now) {
		r.setup.retryAt = until
	}
}

// continueResync does the next step that is possible.
func (r *relay) continueResync() {
	y := &r.resync
	r.confirmChanges()
	if r.sweepHoldsRetained() && r.mirror.Phase() != mirror.Snapshot {
		return
	}
	switch r.mirror.Phase() {
	case mirror.Draining:
		if y.due.IsZero() {
			y.due = latest(r.now.Add(minSnapshotDelay), y.lastSeen.Add(snapshotInterval))
		}
		if len(r.in) == 0 || (r.hasDrained(y.due) && !r.hasUnreleasedChange()) {
			y.inBacklog = false
			r.requestSnapshot(true)
		}
	case mirror.Snapshot:
		since := y.lastSeen
		if r.remote.isRocketmqtt { // one marker covers the whole snapshot
			since = r.setup.subscribedAt
		}
		if !r.setup.awaits(requestSubscribe) && r.hasSentRetained(since, snapshotGap) {
			r.mirror.EndSnapshot()
		}
	}
	if r.mirror.Phase() <= mirror.Snapshot && r.subscribesBeforeMarker() {
		r.requestSnapshot(false)
	}
	if r.mirror.Phase() == mirror.Comparing && !r.mayAwaitValues() {
		r.continueScan()
	}
	if r.mirror.WantsPrune() {
		r.continuePrune()
	}
	if y.checkNeeds {
		r.compareNeeds()
	}
}

// mayAwaitValues reports whether remote values may still be hidden, or queued behind a long
// backlog. A stale bridge would take them for missing, and replace them with older ones.
func (r *relay) mayAwaitValues() bool {
	return r.awaitsRecall() || (r.mirror.Doubts(mirror.Stale) && r.remote.present && len(r.in) > 0 &&
		r.now.Sub(r.setup.began) < maxStaleWait && !r.wasCalm(r.resync.lastSeen))
}

// hasDrained reports whether the wait for the remote backlog, which began at the given time, is
// over.
func (r *relay) hasDrained(since time.Time) bool {
	if r.remote.isRocketmqtt {
		// The marker does not cover the backlog of a shared subscription.
		if calm := r.wasCalm(since); !calm || !r.sessions.current.hasSharedFilter() {
			return calm
		}
	}
	return r.wasQuiet(since) || r.now.Sub(since) >= maxSnapshotDelay
}

// hasSentRetained reports whether the retained messages of a subscription have come in. They have
// had at least gap to follow the last sign of them.
func (r *relay) hasSentRetained(lastSign time.Time, gap time.Duration) bool {
	return r.wasCalm(lastSign.Add(gap)) || (!r.remote.isRocketmqtt && r.hasAnswered(lastSign.Add(maxSnapshotGap)))
}

// subscribesBeforeMarker reports whether to request the snapshot although the backlog may not have
// ended. A marker waits for as long as one of RocketMQ's brokers is unavailable, and a subscription
// that was lost or refused must not stay missing for that long.
func (r *relay) subscribesBeforeMarker() bool {
	s, m := &r.setup, &r.remote.marker
	switch {
	case !m.isSlow(r.now) || s.awaits(requestSubscribe) || r.hasUnreleasedChange():
		return false
	case r.mirror.Doubts(mirror.Stale) && slices.ContainsFunc(r.in, func(one route) bool { return one.qos == 0 }):
		return false // an edit may have lowered the QoS, so subscribing would drop the backlog
	case len(s.refused) > 0:
		return s.retryAt.IsZero() // it is cleared when it is due
	}
	return r.mirror.Phase() == mirror.Draining && r.wasQuiet(m.askedAt.Add(slowMarker))
}

func (r *relay) requestSnapshot(drained bool) {
	r.setup.refused = nil
	r.subscribe(r.in.subscriptions(), true)
	r.resync.due, r.resync.lastSeen = time.Time{}, r.now
	r.mirror.Subscribe(drained)
	if len(r.in) == 0 {
		r.mirror.EndSnapshot()
	}
}

// confirmChanges tells the mirror when no older remote value can follow the accepted changes.
func (r *relay) confirmChanges() {
	y := &r.resync
	if y.inBacklog {
		// A broker may answer the first pings while it is still loading the backlog.
		if !r.wasCalm(r.setup.began.Add(snapshotGap)) {
			return
		}
		y.inBacklog = false
		r.mirror.Calm(r.remote.calmAt())
	}
	for ; r.mirror.AwaitsCalm(); y.confirmAt = (time.Time{}) {
		if y.confirmAt.IsZero() {
			y.confirmAt = r.now.Add(calmInterval)
		}
		if !r.wasCalm(y.confirmAt) {
			return
		}
		r.mirror.Calm(r.remote.calmAt())
	}
}

// waitsForSnapshot reports whether m has to wait. Once the remote broker has accepted a change, the
// old value in a snapshot would look like a newer change.
func (r *relay) waitsForSnapshot(m *message) bool {
	y := &r.resync
	if m.change == "" || r.mirror.Phase() > mirror.Snapshot || r.in.countRetaining(m.topic) == 0 {
		return false
	}
	if r.mirror.Phase() == mirror.Draining { // a stream of changes must not put the snapshot off
		return len(r.outbox.flight) > 0 && !y.due.IsZero() && r.hasDrained(y.due)
	}
	limit := y.lastSeen.Add(maxSnapshotWait)
	// After a refusal, the snapshot cannot end, and only sending the backlog may free up space.
	if !r.now.Before(limit) || r.inbox.refusal != nil {
		r.mirror.Resync()
		return false
	}
	r.wakeAt(limit)
	return true
}

// hasUnreleasedChange reports whether the QoS 2 exchange of a two-way change is unfinished. A
// snapshot has to wait for it, because mosquitto and NATS show the old value until they get PUBREL.
func (r *relay) hasUnreleasedChange() bool {
	isOpen := func(m *message) bool {
		return m.change != "" && m.QoS == 2 && r.sessions.current.outgoing[m.PacketID] != 0 && r.in.countRetaining(m.topic) > 0
	}
	return slices.ContainsFunc(r.outbox.flight, isOpen) || slices.ContainsFunc(r.outbox.queued, isOpen)
}
