package bridge

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file turns the messages with the RETAIN flag into events for the mirror.

// topicOf describes a local topic. source is the remote topic that it comes in from, if any.
func (s *retainedSync) topicOf(name string) (t mirror.Topic, source string) {
	source, out := s.out.translate(name)
	t = mirror.Topic{Name: name, Out: out && s.config.OutgoingRetain && !s.link.status().dropsRetain}
	comesIn := func() bool {
		local, mapped := s.in.translate(source)
		return mapped && local == name
	}
	t.TwoWay = t.Out && comesIn()
	t.In = t.TwoWay
	for i := 0; i < len(s.in) && !t.In; i++ {
		source = s.in[i].from + strings.TrimPrefix(name, s.in[i].to)
		t.In = comesIn()
	}
	if t.In {
		t.Filters = s.in.countRetaining(source)
	}
	return t, source
}

// valueOf returns the mirror's sum for a payload.
func valueOf(name string, payload []byte) uint64 {
	if len(payload) == 0 {
		return 0
	}
	return sumOf(name, payload)
}

func (s *retainedSync) describe(rec *store.Record) mirror.Local {
	return mirror.Local{Sum: valueOf(rec.Topic, rec.Payload), Incoming: s.store.IsIncoming(rec), QoS2: rec.QoS == 2}
}

// findRetained returns the retained message of a topic, or the message that deletes it.
func (s *retainedSync) findRetained(name string) (*store.Record, error) {
	rec, err := s.store.Retained(name)
	if rec == nil {
		rec = &store.Record{Topic: name, QoS: 1, Retain: true}
	}
	return rec, err
}

// findChanges returns the Pending and Busy of mirror.Local. If the session cannot tell, it assumes
// a pending change, which keeps the local value, and also returns the error.
func (s *retainedSync) findChanges(t mirror.Topic) (pending, busy bool, err error) {
	if !t.Out {
		return false, false, nil
	}
	var from []store.Position
	if t.TwoWay {
		from = s.replayEnds
	}
	// The session is asked first, because a message moves from there to the outbox.
	unsent, err := s.session.HasUnsentRetained(t.Name, from)
	held := s.session.HoldsQoS0(t.Name)
	s.takeLocal()
	busy = held || s.changes[t.Name] > 0
	if err != nil {
		return true, busy, err
	}
	if unsent || !busy {
		return unsent, busy, nil
	}

	isPending := func(m *message) bool {
		if m.change != t.Name || !m.Retain || (m.own && !m.Dup) {
			return false
		}
		// A QoS 2 message is published again if the session that has received it is gone.
		_, received := s.link.findExchange(m.PacketID)
		return m.stage == stagePublishing || !received
	}
	o := s.outbox.contents()
	pending = slices.ContainsFunc(o.queued, isPending) || slices.ContainsFunc(o.flight, isPending) ||
		slices.ContainsFunc(o.aside, isPending)
	return pending, busy, nil
}

// incoming handles an incoming message, whose local topic is name. It may clear the RETAIN
// flag, and returns false if the message is to be ignored.
func (s *retainedSync) incoming(p *mqtt.Publish, name string) (deliver bool) {
	t, source := s.topicOf(name)
	if source != string(p.Topic) { // several remote topics lead here
		t.TwoWay, t.Filters = false, s.in.countRetaining(string(p.Topic))
	}
	in := mirror.Message{
		Sum: valueOf(name, p.Payload), QoS0: p.QoS == 0, Probed: s.resync.probes.answer(string(p.Topic)),
		Resent: p.Dup && p.QoS == 1 && t.Filters > 0 && (len(p.Payload) > 0 || s.findsDeletions()),
		Early:  s.link.status().subscribing,
	}
	var here mirror.Local
	if in.Resent {
		rec, _ := s.findRetained(name) // after an error, the message counts as news
		here = s.describe(rec)
	} else if s.mirror.NeedsValue(in) {
		if recs, _, _ := s.store.FindRetained(name, ""); len(recs) > 0 {
			here = s.describe(&recs[0])
		}
	}
	if t.TwoWay {
		var err error
		here.Pending, here.Busy, err = s.findChanges(t)
		// The remote value may lose to a change that does not exist, so it has to be shown again.
		if err != nil && in.Sum != here.Sum {
			s.mirror.Retry()
		}
	}
	seen, need := s.mirror.Seen(), s.mirror.Need(name)
	action := s.mirror.Receive(t, in, here)
	if s.mirror.Phase() == mirror.Snapshot && s.mirror.Seen() > seen {
		s.resync.lastSeen = s.now
	}
	if action == mirror.Displace {
		s.keepDisplaced(name)
	}
	s.resync.checkNeeds = s.resync.checkNeeds || s.mirror.Need(name) > need
	p.Retain = action != mirror.Deliver
	return action != mirror.Ignore
}

// dropped clears the local value that an incoming one would have replaced. Unless the mirror has
// decided that the incoming value wins, that is certain only for a value that came in too.
func (s *retainedSync) dropped(name string, wins bool) {
	rec, err := s.findRetained(name)
	if err == nil && (len(rec.Payload) == 0 || (!wins && !s.store.IsIncoming(rec))) {
		return
	}
	if err != nil || s.store.RestoreRetained(&store.Message{Topic: name, QoS: 1, Retain: true}) != nil {
		s.mirror.Forget(name) // the older value must not pass for a later change
	}
}

// notStored is called if the store has refused an incoming value.
func (s *retainedSync) notStored(name string) { s.mirror.Forget(name) }

// outgoing handles a message that the session has just delivered. It may clear the RETAIN flag.
func (s *retainedSync) outgoing(m *message) {
	m.Retain = m.Retain && s.keepsRetain(m)
	if m.Retain {
		s.beginChange(m)
	}
}

// keepsRetain reports whether a message that the session has just delivered is a change.
func (s *retainedSync) keepsRetain(m *message) bool {
	isBelow := func(ends []store.Position) bool {
		return m.QoS > 0 && len(ends) > 0 && s.session.Position(m.PacketID).Below(ends)
	}
	replayed := isBelow(s.replayEnds)
	// An export does not say which messages had been sent before.
	if !m.Dup && !replayed && !isBelow(s.importedEnds) {
		return true
	}
	t, _ := s.topicOf(m.Topic)
	current, err := s.findRetained(m.Topic)
	if err != nil {
		s.mirror.Mark(m.Topic, mirror.Unsure)
		return !replayed
	}
	return s.mirror.Repeat(t, m.value(), s.describe(current), replayed)
}

// reordered is called for a message that is sent out of order. It clears the RETAIN flag if the
// message would replace a newer value.
func (s *retainedSync) reordered(m *message) error {
	if !m.Retain {
		return nil
	}
	current, err := s.findRetained(m.Topic)
	if err == nil {
		m.Retain = s.mirror.Repeat(mirror.Topic{Name: m.Topic}, m.value(), s.describe(current), false)
	}
	return err
}

// skipped is called if the session or the store has dropped a change before its delivery.
func (s *retainedSync) skipped(name string) { s.mirror.Mark(name, s.needOfBacklog()) }

// needOfBacklog returns the need for a change in the backlog of which only the topic is known.
// During a replay, it may be an old message.
func (s *retainedSync) needOfBacklog() mirror.Need {
	if len(s.replayEnds) > 0 && s.isStale() {
		return mirror.Unsure
	}
	return mirror.Missed
}

// beginChange starts to track an outgoing message.
func (s *retainedSync) beginChange(m *message) {
	if !s.config.OutgoingRetain {
		return
	}
	m.change = m.Topic
	s.changes[m.change]++
	if m.isDisposable() && isBehind(s.session) { // an older change in the backlog may follow it
		s.mirror.Mark(m.change, mirror.Unsure)
	}
}

// endChange stops tracking a message, whatever has become of it.
func (s *retainedSync) endChange(m *message) {
	if m.change == "" {
		return
	}
	s.changes[m.change]--
	if s.changes[m.change] == 0 {
		delete(s.changes, m.change)
	}
}

// endReplacedChanges clears the RETAIN flag of a topic's messages that are set aside and no longer
// hold its value. They may never pass, so the current value must not wait for them.
func (s *retainedSync) endReplacedChanges(name string) {
	if s.changes[name] == 0 {
		return
	}
	o := s.outbox.contents()
	isAside := func(m *message) bool { return m.change == name && !m.own && m != o.trying }
	if !slices.ContainsFunc(o.aside, isAside) {
		return
	}
	current, err := s.findRetained(name)
	for _, m := range o.aside {
		if err == nil && isAside(m) && (!m.Retain || m.value() != valueOf(name, current.Payload)) {
			s.endChange(m)
			m.change, m.Retain = "", false
		}
	}
}

// resolveCrossing clears the RETAIN flag of m if a remote change has replaced it here. It returns
// false while the store has yet to decide their order. storing is inbox.retained.
func (s *retainedSync) resolveCrossing(m *message, storing map[uint16]string) (resolved bool) {
	if m.change == "" || !m.Retain || !s.mirror.MayCross(m.change) {
		return true
	}
	for _, name := range storing {
		if name == m.change {
			return false
		}
	}
	if current, err := s.findRetained(m.change); err != nil {
		s.mirror.Resync()
	} else {
		m.Retain = s.mirror.Cross(m.change, m.value(), s.describe(current))
	}
	return true
}

func (s *retainedSync) changeOf(m *message) mirror.Change {
	c := mirror.Change{Sum: m.value(), IsCopy: m.own, Resent: m.resent && m.sentQoS == 2}
	if s.mirror.Need(m.change) != 0 {
		current, err := s.findRetained(m.change)
		c.Current = err == nil && valueOf(m.change, current.Payload) == c.Sum
	}
	return c
}

// accepted is called when the remote broker has taken a message.
func (s *retainedSync) accepted(m *message) {
	if m.change == "" || !m.Retain {
		return
	}
	// Older changes that are set aside will not be retained, so no remote value must lose to them.
	o := s.outbox.contents()
	for i := 0; i < len(o.aside) && s.changes[m.change] > 1; i++ {
		if old := o.aside[i]; old.change == m.change && old.number < m.number && old != o.trying {
			old.Retain = false
		}
	}
	t, _ := s.topicOf(m.change)
	c := s.changeOf(m)
	// After a refusal, incoming messages wait for the next connection, as they do in an outage.
	c.Ahead = t.TwoWay && (s.link.status().blocked ||
		(s.resync.inBacklog && (m.own || m.arrived.Before(s.conn.began) || isBehind(s.session))))
	s.mirror.Accept(t, c, s.now)
	s.resync.displaced.take(m.change)
}

// lost is called for a message that may never arrive, so that the current value is sent instead.
func (s *retainedSync) lost(m *message) { s.mirror.Mark(m.change, mirror.Missed) }

// refused is called for a message that is dropped for good.
func (s *retainedSync) refused(m *message) {
	if m.change != "" {
		s.mirror.Refuse(m.change, s.changeOf(m))
	}
}
