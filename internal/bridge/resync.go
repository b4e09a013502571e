package bridge

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A session does not queue the changes of retained messages that have QoS 0, and a session that is
// lost queues none. After each connect, the relay therefore compares the two sides:
//
//  1. It subscribes, which makes the remote broker send a snapshot of its retained messages. These
//     look like live messages, so a session that was kept first gets time to send its backlog.
//  2. It scans the local retained messages. It sends those that the remote broker may lack, and
//     asks for those that were missing from the snapshot (probe.go).
//  3. It sends the current value of each topic whose change it has dropped.

const (
	// A session that was kept is subscribed to again once it is calm, but within these limits.
	minSnapshotDelay, maxSnapshotDelay = time.Second, time.Minute
	// A snapshot is complete after snapshotGap without another message if the remote broker is
	// calm, and otherwise once it has answered a ping after maxSnapshotGap.
	snapshotGap, maxSnapshotGap = 300 * time.Millisecond, 10 * time.Second
	// maxSnapshotWait is how long an outgoing change waits for the next message of a snapshot.
	maxSnapshotWait = 3 * time.Second
	// snapshotInterval is the minimum time between the snapshots that conflicts cause.
	snapshotInterval = 10 * time.Second
	// changesPerStep is the number of changed topics that are examined at a time.
	changesPerStep = 256
)

// resync is the progress of the comparison.
type resync struct {
	draining bool      // the remote session is sending its backlog
	due      time.Time // when to subscribe again, or zero
	again    bool      // another snapshot is needed

	// seen counts the messages of the snapshot, by the hash of the topic. It is nil if there is
	// none.
	seen     map[uint64]uint8
	reading  bool
	earlier  int // the interrupted snapshots that the remote session may still be sending
	lastSeen time.Time
	// The remote broker has not lost its retained messages: it has kept the session, or still shows
	// a value that was published here. Other values prove nothing, because devices repeat them.
	hasData bool

	scan    *scan // nil unless a scan is in progress
	rescan  bool
	probes  probes
	copies  []string // the topics to send next
	changes bool     // changed topics may be ready to be sent
}

// scan is a position in the local retained messages.
type scan struct {
	rule   int
	after  string
	resend bool
}

// beginResync is called for each connection. kept means that the remote session and its
// subscriptions still exist.
func (r *relay) beginResync(kept, otherBroker, provoked bool) {
	y, s := &r.resync, &r.retained
	present := r.remote.present
	// A session that the relay has ended by exceeding a limit says nothing about the broker's data.
	if lost := !present && !provoked || otherBroker; lost && !s.isNew && r.config.OutgoingRetain {
		s.resend, y.scan = true, nil
	}
	if otherBroker {
		s.otherBroker = true
		clear(s.values)
		clear(s.pinned)
	}
	s.isNew, s.unsaved = false, true
	y.draining, y.due = present, time.Time{}
	y.probes.waiting, y.probes.active = nil, nil
	if until := y.probes.pausedUntil(); until.After(r.now) {
		r.setup.retryAt = until
	}
	if y.rescan, y.changes = true, true; kept && len(r.in) > 0 {
		y.due = r.now.Add(minSnapshotDelay)
	}
}

// beginSnapshot is called when the relay subscribes.
func (r *relay) beginSnapshot() {
	y := &r.resync
	if y.earlier++; !y.reading || !y.draining {
		y.earlier = 0
	}
	y.seen, y.reading, y.lastSeen = map[uint64]uint8{}, true, r.now
	// The session may be present only because an interrupted connection has created it.
	y.hasData = r.remote.hasResumed() && !r.retained.resend
	y.due, y.again, y.rescan = time.Time{}, false, true
	if slices.Contains(slices.Collect(maps.Values(r.in.subscriptions())), 2) && !r.retained.inSnapshot {
		r.retained.inSnapshot, r.saveNow = true, true
	}
}

// endSnapshot is called when the snapshot is complete. If the remote broker may have lost its data,
// the missing values no longer count as shown, so that no scan takes them for deleted.
func (r *relay) endSnapshot() {
	y, s := &r.resync, &r.retained
	y.reading, s.inSnapshot, r.saveNow = false, false, r.saveNow || s.inSnapshot
	if r.wakeAt(r.now); y.hasData {
		return
	}
	for key, v := range s.values {
		if _, seen := y.seen[key]; !seen && v.basis == basisShown {
			s.values[key] = value{v.sum, basisDoubtful}
		}
	}
}

// mayBeSnapshot reports whether a retained message may be one that a SUBSCRIBE has caused. Each
// subscription causes at most one, but at QoS 1 that one can arrive again after a reconnect.
func (r *relay) mayBeSnapshot(p *mqtt.Publish, key uint64) bool {
	y, source := &r.resync, string(p.Topic)
	if y.probes.awaits(source) {
		return true
	} else if !y.reading {
		return false
	}
	expected := r.in.countRetaining(source) * (1 + y.earlier)
	return int(y.seen[key]) < expected || expected > 0 && p.Dup && p.QoS == 1
}

// noteSeen notes that the remote broker has sent a retained message.
func (r *relay) noteSeen(name string, key uint64, repeated bool) {
	y := &r.resync
	y.probes.cancel(name)
	count, seen := y.seen[key]
	if y.seen == nil || !seen && len(y.seen) >= maxValues {
		return
	}
	// Before SUBACK, a new value is a live message, so its copy is still to come.
	if repeated || !r.remote.present || !r.setup.awaits(requestSubscribe) {
		count = min(count, 254) + 1
	}
	y.seen[key] = count
	if _, known := r.retained.values[key]; !seen && (repeated || known) {
		y.lastSeen = r.now
	}
}

// waitsForSnapshot reports whether m has to wait. Once the remote broker has accepted a change, the
// old value in a snapshot would look like a newer change.
func (r *relay) waitsForSnapshot(m *message) bool {
	y := &r.resync
	if m.change == "" || !y.reading && y.due.IsZero() || r.in.countRetaining(m.topic) == 0 {
		return false
	}
	if !y.due.IsZero() { // a stream of changes must not put the snapshot off forever
		return len(r.outbox.flight) > 0 && r.isSnapshotDue()
	}
	limit := y.lastSeen.Add(maxSnapshotWait)
	if !r.now.Before(limit) {
		y.again = true
		return false
	}
	r.wakeAt(limit)
	return true
}

func (r *relay) isSnapshotDue() bool {
	due := r.resync.due
	return r.wasCalm(due) || r.now.Sub(due) >= maxSnapshotDelay
}

// hasUnreleasedChange reports whether the QoS 2 exchange of a two-way change is unfinished. A
// snapshot has to wait for it, because mosquitto and NATS show the old value until they get PUBREL.
func (r *relay) hasUnreleasedChange() bool {
	isOpen := func(m *message) bool {
		return m.change != "" && m.QoS == 2 && r.sessions.current.outgoing[m.PacketID] != 0 && r.in.countRetaining(m.topic) > 0
	}
	return slices.ContainsFunc(r.outbox.flight, isOpen) || slices.ContainsFunc(r.outbox.queued, isOpen)
}

// continueResync does the next step that is possible.
func (r *relay) continueResync() {
	y := &r.resync
	// A broker may answer the first pings while it is still loading the backlog.
	if y.draining && (len(r.in) == 0 || r.wasCalm(r.setup.began.Add(snapshotGap))) || !r.remote.present {
		y.draining = false
		clear(r.retained.ahead)
	}
	switch {
	case !y.due.IsZero():
		if r.isSnapshotDue() && !r.hasUnreleasedChange() {
			y.draining = false
			clear(r.retained.ahead)
			r.subscribe()
		}
	case y.reading:
		if !r.setup.awaits(requestSubscribe) && (r.wasCalm(y.lastSeen.Add(snapshotGap)) || r.hasAnswered(y.lastSeen.Add(maxSnapshotGap))) {
			r.endSnapshot()
		}
	case r.continueProbes() || len(y.copies) > 0:
	case y.scan != nil || y.rescan || r.retained.resend:
		r.continueScan()
	case y.again:
		y.due = latest(r.now.Add(minSnapshotDelay), y.lastSeen.Add(snapshotInterval))
	default:
		y.seen = nil
	}
	r.sendCopies()
}

// continueScan examines one page of the local retained messages.
func (r *relay) continueScan() {
	y, s := &r.resync, &r.retained
	if y.scan == nil {
		y.scan, y.rescan = &scan{resend: s.resend}, false
	}
	sc := y.scan
	if sc.rule == len(r.config.Rules) {
		if sc.resend && slices.ContainsFunc(slices.Concat(r.outbox.queued, r.outbox.flight), func(m *message) bool { return m.own }) {
			return
		}
		s.unsaved = s.unsaved || sc.resend || s.otherBroker
		s.resend, s.otherBroker, y.scan = s.resend && !sc.resend, false, nil
		return
	}
	var recs []store.Record
	rule, next := &r.config.Rules[sc.rule], ""
	if rule.Out && sc.resend || rule.In && r.mayProbe() && !strings.HasPrefix(rule.remoteFilter(), "$share/") {
		var err error
		if recs, next, err = r.Session.FindRetained(rule.localFilter(), sc.after); err != nil {
			return // the next tick tries again
		}
	}
	for i := range recs {
		r.examine(&recs[i], sc)
	}
	if sc.after = next; next == "" {
		sc.rule++
	}
	r.wakeAt(r.now)
}

// examine compares a local retained message with the snapshot.
func (r *relay) examine(rec *store.Record, sc *scan) {
	y, rule, key := &r.resync, &r.config.Rules[sc.rule], xxhash.Sum64String(rec.Topic)
	_, seen := y.seen[key]
	last, sum := r.retained.values[key], sumOf(rec.Topic, rec.Payload)
	source := rule.RemotePrefix + strings.TrimPrefix(rec.Topic, rule.LocalPrefix)
	name, comesIn := r.in.translate(source)
	incoming := r.Session.IsIncoming(rec)
	// A value that was published here is missing for many reasons, such as permissions. It counts
	// as deleted only if the remote broker has shown it before.
	if !seen && comesIn && name == rec.Topic && rule.In && r.mayProbe() && (incoming || last == value{sum, basisShown}) {
		y.probes.waiting = append(y.probes.waiting, probe{name: strings.Clone(name), source: strings.Clone(source), sum: sum})
		return
	}
	isEarlier := func(other Rule) bool { return other.Out && topic.Match(other.localFilter(), rec.Topic) }
	if sc.resend && rule.Out && !incoming && (!seen || r.retained.otherBroker && last.sum != sum) &&
		!slices.ContainsFunc(r.config.Rules[:sc.rule], isEarlier) {
		y.copies = append(y.copies, strings.Clone(rec.Topic))
	}
}

// sendCopies queues the current values of the topics that the remote broker may lack.
func (r *relay) sendCopies() {
	y, s := &r.resync, &r.retained
	if len(y.copies) == 0 && y.changes {
		y.changes = false
		for name, state := range s.changed {
			if state != changeSent && len(y.copies) < changesPerStep {
				y.copies = append(y.copies, name)
			}
		}
	}
	for len(y.copies) > 0 && r.outbox.copyBytes < r.Session.Share()/4 {
		name := y.copies[0]
		if y.copies = y.copies[1:]; r.sendCopy(name) {
			y.changes = true
			r.wakeAt(r.now)
		}
	}
}

// sendCopy queues the current value of a topic, unless that is needless. It returns false if the
// topic has to be examined again later, because an older change is still on its way.
func (r *relay) sendCopy(name string) (done bool) {
	s := &r.retained
	unsent := r.Session.HasUnsentRetained(name)
	rec, err := r.findRetained(name)
	if r.takeLocal(); err != nil {
		s.markChanged(name, changeMissed)
	}
	if unsent || s.busy[name] > 0 || err != nil {
		return false
	}
	source, mapped := r.out.translate(name)
	state, sum := s.changed[name], sumOf(name, rec.Payload)
	last, known := s.values[xxhash.Sum64String(name)]
	if !mapped || !r.remote.retain || r.Session.IsIncoming(rec) || s.refused[sum] ||
		state == changeReordered && known && last.sum == sum {
		delete(s.changed, name)
		s.unsaved = s.unsaved || state != 0
		return true
	}
	if state != 0 {
		s.changed[name] = changeSent
	}
	m := &message{QoS: r.qosOfCopy(rec), Retain: true, own: true, topic: source}
	r.outbox.add(m, r.now)
	r.Session.Fill(&m.Delivery, rec)
	m.size = m.Length + session.DeliveryOverhead
	r.outbox.copyBytes += m.size
	r.beginChange(m)
	return true
}

// qosOfCopy returns at most 1, because QoS 2 would need a stored packet ID, and a value that
// arrives twice is still the same value.
func (r *relay) qosOfCopy(rec *store.Record) byte { return min(1, rec.QoS, r.out.qosOf(rec.Topic)) }

// findUnseenChanges marks the QoS 0 changes that were made while no node ran the bridge, or just
// before a crash. since is the position that the session had reached, or nil if that is unknown.
func (r *relay) findUnseenChanges(since []store.Position) {
	mark := func(rec *store.Record) {
		unseen := since == nil || !cursor.Below(rec.Position, since)
		// The embedded store gives a QoS 0 message no offset. After a crash, it is sent again only
		// if that cannot undo a change on the remote broker.
		if stopped := r.retained.stoppedAt; since != nil && rec.Offset < 0 {
			source, _ := r.out.translate(rec.Topic)
			unseen = stopped > 0 && rec.Order.Time >= stopped || stopped == 0 && r.in.countRetaining(source) == 0
		}
		if unseen && min(rec.QoS, r.out.qosOf(rec.Topic)) == 0 && !r.Session.IsIncoming(rec) {
			r.retained.markChanged(strings.Clone(rec.Topic), changeMissed)
		}
	}
	filters := slices.Collect(maps.Keys(r.out.subscriptions()))
	r.Session.EachUnseenDeletion(filters, mark)
	for _, filter := range filters {
		for after := ""; ; {
			recs, next, err := r.Session.FindRetained(filter, after)
			r.retained.resend = r.retained.resend || err != nil
			for i := range recs {
				mark(&recs[i])
			}
			if after = next; next == "" {
				break
			}
		}
	}
}
