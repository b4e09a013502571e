package bridge

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
)

// MQTT marks neither the end of a session's backlog nor the end of the retained messages that a
// SUBSCRIBE brings. The link learns both from markers or infers them from pings, and this file
// moves the mirror through its phases accordingly.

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
	retryAt   time.Time // when to subscribe again because of a refused filter or a probe, or zero

	scan       *scan    // nil unless a scan is in progress
	differing  []string // the topics that the scan has yet to compare; about one page
	prune      scan
	checkNeeds bool
	probes     probes
	displaced  displaced
}

// connection is what is known about a connection from its start.
type connection struct {
	began            time.Time
	present, resumed bool // see remote.hasResumed
	noLocal          bool
	provoked         bool // the last connection ended because the relay tested a limit
	otherBroker      bool // the last connection led to a different broker
	oneBroker        bool // all addresses lead to the same session
}

// connected is called for each connection, before its first packet.
func (s *retainedSync) connected(c connection) {
	y := &s.resync
	s.conn = c
	if c.otherBroker {
		s.mirror.Distrust(mirror.Lost | mirror.Moved)
	} else if !c.present && !c.provoked { // a session that a limit has ended says nothing
		s.mirror.Distrust(mirror.Lost)
	}
	switch {
	case c.resumed:
		s.mirror.Connect(mirror.Resumed)
	case c.present:
		s.mirror.Connect(mirror.MaybeResumed)
	default:
		s.mirror.Connect(mirror.NewSession)
	}
	y.inBacklog, y.due, y.checkNeeds = c.present && len(s.in) > 0, s.now.Add(minSnapshotDelay), true
	y.retryAt = time.Time{}
	if until := y.probes.pausedUntil(); until.After(s.now) {
		y.retryAt = until
	}
}

// subscribed handles the SUBACK for the filter of a rule.
func (s *retainedSync) subscribed(refused bool) {
	s.resync.lastSeen = s.now
	if refused {
		// The cause may be temporary. The interval doubles, because each attempt is a snapshot.
		const maxInterval = 15 * time.Minute
		s.resync.retryAt = s.now.Add(min(s.now.Sub(s.conn.began), maxInterval))
	}
}

// tick is called once per tickInterval.
func (s *retainedSync) tick() {
	y := &s.resync
	y.checkNeeds = true
	if !y.retryAt.IsZero() && s.now.After(y.retryAt) {
		y.retryAt = time.Time{}
		s.mirror.Resync()
	}
}

// advance does the next step that is possible on a connection that is ready. It reports whether the
// state has to be saved before more is written to the remote broker.
func (s *retainedSync) advance() (mustSave bool) {
	s.confirmChanges()
	// The sweep may still make the remote broker publish an old value, which would outdate a
	// snapshot or a comparison. Only a snapshot that has already begun continues.
	if s.link.status().sweeping && s.mirror.Phase() != mirror.Snapshot {
		return false
	}

	s.advanceSnapshot()
	if s.mirror.Phase() == mirror.Comparing && !s.mayAwaitValues() {
		// A finished scan may have ended a doubt, which a crash would otherwise bring back.
		finished := s.continueScan()
		mustSave = finished && s.isUnsaved()
	}

	if s.mirror.WantsPrune() {
		s.continuePrune()
	}
	if s.resync.checkNeeds {
		s.compareNeeds()
	}
	return mustSave
}

// advanceSnapshot requests the snapshot when the remote backlog has ended, and ends it when it is
// complete. Without the first wait, old changes in the backlog would pass for the current values.
func (s *retainedSync) advanceSnapshot() {
	y := &s.resync
	switch s.mirror.Phase() {
	case mirror.Draining:
		if y.due.IsZero() { // this connection has had a snapshot, and the mirror asks for another
			y.due = latest(s.now.Add(minSnapshotDelay), y.lastSeen.Add(snapshotInterval))
		}
		receivesNothing := len(s.in) == 0
		if receivesNothing || (s.link.hasDrained(y.due) && !s.hasUnreleasedChange()) {
			y.inBacklog = false
			s.requestSnapshot(true)
		}
	case mirror.Snapshot:
		if s.link.hasSentSnapshot(y.lastSeen) {
			s.mirror.EndSnapshot()
		}
	}

	if s.mirror.Phase() <= mirror.Snapshot && s.subscribesBeforeMarker() {
		s.requestSnapshot(false)
	}
}

// mayAwaitValues reports whether remote values may still be hidden, or queued behind a long
// backlog. A stale bridge would take them for missing, and replace them with older ones.
func (s *retainedSync) mayAwaitValues() bool {
	return s.awaitsRecall() || (s.isStale() && s.conn.present && len(s.in) > 0 &&
		s.now.Sub(s.conn.began) < maxStaleWait && !s.link.wasCalm(s.resync.lastSeen))
}

// subscribesBeforeMarker reports whether to request the snapshot although the backlog may not have
// ended. A marker waits for as long as one of RocketMQ's brokers is unavailable, and a subscription
// that was lost or refused must not stay missing for that long.
func (s *retainedSync) subscribesBeforeMarker() bool {
	status := s.link.status()
	switch {
	case !status.markerIsSlow || status.subscribing || s.hasUnreleasedChange():
		return false
	case s.isStale() && slices.ContainsFunc(s.in, func(one route) bool { return one.qos == 0 }):
		return false // an edit may have lowered the QoS, so subscribing would drop the backlog
	case status.lacksFilter:
		return s.resync.retryAt.IsZero() // it is cleared when it is due
	}
	return s.mirror.Phase() == mirror.Draining && s.link.wasQuietWithoutMarker()
}

// requestSnapshot subscribes. drained means that the remote backlog has ended.
func (s *retainedSync) requestSnapshot(drained bool) {
	s.link.subscribeAll()
	s.resync.due, s.resync.lastSeen = time.Time{}, s.now
	s.mirror.Subscribe(drained)
	if len(s.in) == 0 {
		s.mirror.EndSnapshot()
	}
}

// confirmChanges tells the mirror when no older remote value can follow the accepted changes.
func (s *retainedSync) confirmChanges() {
	y := &s.resync
	if y.inBacklog {
		// A broker may answer the first pings while it is still loading the backlog.
		if !s.link.wasCalm(s.conn.began.Add(snapshotGap)) {
			return
		}
		y.inBacklog = false
		s.mirror.Calm(s.link.calmAt())
	}
	for ; s.mirror.AwaitsCalm(); y.confirmAt = (time.Time{}) {
		if y.confirmAt.IsZero() {
			y.confirmAt = s.now.Add(calmInterval)
		}
		if !s.link.wasCalm(y.confirmAt) {
			return
		}
		s.mirror.Calm(s.link.calmAt())
	}
}

// waitsForSnapshot reports whether m has to wait. Once the remote broker has accepted a change, the
// old value in a snapshot would look like a newer change.
func (s *retainedSync) waitsForSnapshot(m *message) bool {
	y := &s.resync
	if m.change == "" || s.mirror.Phase() > mirror.Snapshot || s.in.countRetaining(m.topic) == 0 {
		return false
	}
	if s.mirror.Phase() == mirror.Draining { // a stream of changes must not put the snapshot off
		return len(s.outbox.contents().flight) > 0 && !y.due.IsZero() && s.link.hasDrained(y.due)
	}
	limit := y.lastSeen.Add(maxSnapshotWait)
	// After a refusal, the snapshot cannot end, and only sending the backlog may free up space.
	if !s.now.Before(limit) || s.link.status().blocked {
		s.mirror.Resync()
		return false
	}
	s.wakeAt(limit)
	return true
}

// hasUnreleasedChange reports whether the QoS 2 exchange of a two-way change is unfinished. A
// snapshot has to wait for it, because mosquitto and NATS show the old value until they get PUBREL.
func (s *retainedSync) hasUnreleasedChange() bool {
	isOpen := func(m *message) bool {
		if m.change == "" || m.QoS != 2 {
			return false
		}
		open, _ := s.link.findExchange(m.PacketID)
		return open && s.in.countRetaining(m.topic) > 0
	}
	o := s.outbox.contents()
	return slices.ContainsFunc(o.flight, isOpen) || slices.ContainsFunc(o.queued, isOpen)
}
