package bridge

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file turns the messages with the RETAIN flag into events for the mirror.

// topicOf describes a local topic. source is the remote topic that it comes in from, if any.
func (r *relay) topicOf(name string) (t mirror.Topic, source string) {
	source, out := r.out.translate(name)
	t = mirror.Topic{Name: name, Out: out && r.config.OutgoingRetain && (r.remote == nil || r.remote.retain)}
	comesIn := func() bool {
		local, mapped := r.in.translate(source)
		return mapped && local == name
	}
	t.TwoWay = t.Out && comesIn()
	t.In = t.TwoWay
	for i := 0; i < len(r.in) && !t.In; i++ {
		source = r.in[i].from + strings.TrimPrefix(name, r.in[i].to)
		t.In = comesIn()
	}
	if t.In {
		t.Filters = r.in.countRetaining(source)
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

func (r *relay) describe(rec *store.Record) mirror.Local {
	return mirror.Local{Sum: valueOf(rec.Topic, rec.Payload), Incoming: r.Session.IsIncoming(rec), QoS2: rec.QoS == 2}
}

// findRetained returns the retained message of a topic, or the message that deletes it.
func (r *relay) findRetained(name string) (*store.Record, error) {
	rec, err := r.Session.Retained(name)
	if rec == nil {
		rec = &store.Record{Topic: name, QoS: 1, Retain: true}
	}
	return rec, err
}

// findChanges returns the Pending and Busy of mirror.Local.
func (r *relay) findChanges(t mirror.Topic) (pending, busy bool) {
	if !t.Out {
		return false, false
	}
	var from []store.Position
	if t.TwoWay {
		from = r.replayEnds
	}
	// The session is asked first, because a message moves from there to the outbox.
	unsent, held := r.Session.HasUnsentRetained(t.Name, from), r.Session.HoldsQoS0(t.Name)
	r.takeLocal()
	isPending := func(m *message) bool {
		// A QoS 2 message is published again if the session that has received it is gone.
		return m.change == t.Name && m.Retain && (!m.own || m.Dup) &&
			(m.stage == stagePublishing || !r.sessions.isAt(m.PacketID, exchangeReceived))
	}
	busy = held || r.outbox.changes[t.Name] > 0
	return unsent || (busy && (slices.ContainsFunc(r.outbox.queued, isPending) || slices.ContainsFunc(r.outbox.flight, isPending) ||
		slices.ContainsFunc(r.aside.messages, isPending))), busy
}

// receiveChange handles an incoming message, whose local topic is name. It may clear the RETAIN
// flag, and returns false if the message is to be ignored.
func (r *relay) receiveChange(p *mqtt.Publish, name string) (deliver bool) {
	t, source := r.topicOf(name)
	if source != string(p.Topic) { // several remote topics lead here
		t.TwoWay, t.Filters = false, r.in.countRetaining(string(p.Topic))
	}
	in := mirror.Message{
		Sum: valueOf(name, p.Payload), QoS0: p.QoS == 0, Probed: r.resync.probes.answer(string(p.Topic)),
		Resent: p.Dup && p.QoS == 1 && t.Filters > 0 && (len(p.Payload) > 0 || r.findsDeletions()),
		Early:  r.setup.awaits(requestSubscribe),
	}
	var here mirror.Local
	if in.Resent {
		rec, _ := r.findRetained(name) // after an error, the message counts as news
		here = r.describe(rec)
	} else if r.mirror.NeedsValue(in) { // this lookup needs no request to RocketMQ
		if recs, _, _ := r.Session.FindRetained(name, ""); len(recs) > 0 {
			here = r.describe(&recs[0])
		}
	}
	if t.TwoWay {
		here.Pending, here.Busy = r.findChanges(t)
	}
	seen, need := r.mirror.Seen(), r.mirror.Need(name)
	action := r.mirror.Receive(t, in, here)
	if r.mirror.Phase() == mirror.Snapshot && r.mirror.Seen() > seen {
		r.resync.lastSeen = r.now
	}
	if action == mirror.Displace {
		r.keepDisplaced(name)
	}
	r.resync.checkNeeds = r.resync.checkNeeds || r.mirror.Need(name) > need
	p.Retain = action != mirror.Deliver
	return action != mirror.Ignore
}

// noteUnretained is called if this broker cannot retain an incoming value. The older value that it
// keeps must not pass for a later change.
func (r *relay) noteUnretained(name string) {
	if rec, err := r.findRetained(name); err != nil || len(rec.Payload) > 0 {
		r.mirror.Forget(name)
	}
}

// keepsRetain reports whether a message that the session has just delivered is a change.
func (r *relay) keepsRetain(m *message) bool {
	isBelow := func(ends []store.Position) bool {
		return m.QoS > 0 && len(ends) > 0 && cursor.Below(r.Session.Position(m.PacketID), ends)
	}
	replayed := isBelow(r.replayEnds)
	// An export does not say which messages had been sent before.
	if !m.Dup && !replayed && !isBelow(r.importedEnds) {
		return true
	}
	t, _ := r.topicOf(m.Topic)
	current, err := r.findRetained(m.Topic)
	if err != nil {
		r.mirror.Mark(m.Topic, mirror.Unsure)
		return !replayed
	}
	return r.mirror.Repeat(t, m.value(), r.describe(current), replayed)
}

// needOfBacklog returns the need for a change in the backlog of which only the topic is known.
// During a replay, it may be an old message.
func (r *relay) needOfBacklog() mirror.Need {
	if len(r.replayEnds) > 0 && r.mirror.Doubts(mirror.Stale) {
		return mirror.Unsure
	}
	return mirror.Missed
}

// beginChange starts to track an outgoing message.
func (r *relay) beginChange(m *message) {
	if !r.config.OutgoingRetain {
		return
	}
	m.change = m.Topic
	r.outbox.changes[m.change]++
	if m.isDisposable() && r.isBehind() { // an older change in the backlog may follow it
		r.mirror.Mark(m.change, mirror.Unsure)
	}
}

func (r *relay) endChange(m *message) {
	if m.change == "" {
		return
	}
	r.outbox.changes[m.change]--
	if r.outbox.changes[m.change] == 0 {
		delete(r.outbox.changes, m.change)
	}
}

// endReplacedChanges clears the RETAIN flag of a topic's messages that are set aside and no longer
// hold its value. They may never pass, so the current value must not wait for them.
func (r *relay) endReplacedChanges(name string) {
	if r.outbox.changes[name] == 0 {
		return
	}
	isAside := func(m *message) bool { return m.change == name && !m.own && m != r.aside.trying }
	if !slices.ContainsFunc(r.aside.messages, isAside) {
		return
	}
	current, err := r.findRetained(name)
	for _, m := range r.aside.messages {
		if err == nil && isAside(m) && (!m.Retain || m.value() != valueOf(name, current.Payload)) {
			r.endChange(m)
			m.change, m.Retain = "", false
		}
	}
}

// resolveCrossing clears the RETAIN flag of m if a remote change has replaced it here. It returns
// false while the store has yet to decide their order.
func (r *relay) resolveCrossing(m *message) (resolved bool) {
	if m.change == "" || !m.Retain || !r.mirror.MayCross(m.change) {
		return true
	}
	for _, name := range r.inbox.retained {
		if name == m.change {
			return false
		}
	}
	if current, err := r.findRetained(m.change); err != nil {
		r.mirror.Resync()
	} else {
		m.Retain = r.mirror.Cross(m.change, m.value(), r.describe(current))
	}
	return true
}

func (r *relay) changeOf(m *message) mirror.Change {
	c := mirror.Change{Sum: m.value(), IsCopy: m.own, Resent: m.resent && m.sentQoS == 2}
	if r.mirror.Need(m.change) != 0 {
		current, err := r.findRetained(m.change)
		c.Current = err == nil && valueOf(m.change, current.Payload) == c.Sum
	}
	return c
}

func (r *relay) acceptChange(m *message) {
	if m.change == "" || !m.Retain {
		return
	}
	// Older changes that are set aside will not be retained, so no remote value must lose to them.
	for i := 0; i < len(r.aside.messages) && r.outbox.changes[m.change] > 1; i++ {
		if old := r.aside.messages[i]; old.change == m.change && old.number < m.number && old != r.aside.trying {
			old.Retain = false
		}
	}
	t, _ := r.topicOf(m.change)
	c := r.changeOf(m)
	// After a refusal, incoming messages wait for the next connection, as they do in an outage.
	c.Ahead = t.TwoWay && (r.inbox.refusal != nil || (r.resync.inBacklog && (m.own || m.arrived.Before(r.setup.began) || r.isBehind())))
	r.mirror.Accept(t, c, r.now)
	r.resync.displaced.take(m.change)
}
