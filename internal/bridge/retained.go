package bridge

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Both brokers end up with the same retained messages because the remote broker decides their
// order. A local change that it has not accepted yet will replace whatever it has, so until then
// its values are not retained here. Otherwise its value is the newer one. resync.go recovers the
// changes that neither session has queued.

const (
	// maxChanged limits retainedState.changed. At the limit, all retained messages are sent again,
	// and further deletions are lost.
	maxChanged = session.MaxMissed
	// maxValues limits the maps with an entry per topic. A topic without an entry is compared with
	// the local retained message.
	maxValues = 100_000
	// maxRefused limits retainedState.refused. At the limit, a random entry is replaced.
	maxRefused = 1000
	// maxPinned limits retainedState.pinned in the same way.
	maxPinned = 1000
)

// change is the state of a topic whose retained message has to be sent.
type change byte

const (
	changeSent      change = iota + 1 // a copy is in the outbox
	changeReordered                   // it was sent, but an older one in the backlog may follow it
	changeMissed                      // it was dropped, or may have been lost
)

// value is the remote broker's retained message on a topic, as far as the relay knows.
type value struct {
	sum   uint64
	basis basis
}

// basis is how the relay knows a value. The values are stored.
type basis byte

const (
	basisShown    basis = iota // the remote broker has sent it
	basisAccepted              // the remote broker has acknowledged it
	basisDoubtful              // it has lost to a local change, or is missing there
)

// retainedState compares the retained messages of the two brokers. Topics are local ones.
type retainedState struct {
	changed map[string]change
	values  map[uint64]value // by the hash of the topic; only for topics that come in
	refused map[uint64]bool  // the sums of the values that were dropped, and are not sent again
	// The keys of the values that are stored at once. They came with QoS 2 on a one-way topic,
	// where the local retained message may change and so cannot show that they were delivered.
	pinned    map[uint64]bool
	resend    bool // the remote broker may lack any retained message
	isNew     bool // the session is new, so it delivers all retained messages by itself
	unsaved   bool
	stoppedAt int64 // when the last relay stopped, in Unix milliseconds, or 0 after a crash
	// The remote session may hold QoS 2 messages of a snapshot. It resends them after a restart of
	// the relay, which must not take them for live messages.
	inSnapshot bool
	// The relay has moved to an independent broker, and has yet to send it the values from here.
	otherBroker bool

	busy map[string]int // the changes in the outbox or set aside
	// The changes from an outage that were accepted before the remote broker had sent its own
	// backlog, by the hash of the topic.
	ahead map[uint64]bool
}

func newRetainedState() retainedState {
	return retainedState{
		changed: map[string]change{}, values: map[uint64]value{}, refused: map[uint64]bool{},
		busy: map[string]int{}, ahead: map[uint64]bool{}, pinned: map[uint64]bool{},
	}
}

// markChanged notes that the retained message of a topic has to be sent. It ignores an empty name.
func (s *retainedState) markChanged(name string, how change) {
	switch was, known := s.changed[name]; {
	case name == "":
	case known || len(s.changed) < maxChanged:
		s.changed[name], s.unsaved = max(was, how), s.unsaved || !known
	case how == changeMissed:
		s.resend, s.unsaved = true, s.unsaved || !s.resend
	}
}

func (s *retainedState) setValue(name string, payload []byte, b basis) {
	key := xxhash.Sum64String(name)
	s.unsaved = s.unsaved || s.pinned[key]
	delete(s.pinned, key)
	if _, known := s.values[key]; len(payload) == 0 {
		delete(s.values, key)
	} else if known || len(s.values) < maxValues {
		s.values[key] = value{sumOf(name, payload), b}
	}
}

// findRetained returns the retained message of a topic, or the message that deletes it.
func (r *relay) findRetained(name string) (*store.Record, error) {
	rec, err := r.Session.Retained(name)
	if rec == nil {
		rec = &store.Record{Topic: name, QoS: 1, Retain: true}
	}
	return rec, err
}

// beginChange starts to track an outgoing message with the RETAIN flag.
func (r *relay) beginChange(m *message) {
	if !r.config.OutgoingRetain {
		return
	}
	m.change = m.Topic
	r.retained.busy[m.change]++
	if m.isDisposable() && r.isBehind() {
		r.retained.markChanged(m.change, changeReordered)
	}
}

func (r *relay) endChange(m *message) {
	s := &r.retained
	if m.change == "" {
		return
	}
	if s.busy[m.change]--; s.busy[m.change] == 0 {
		delete(s.busy, m.change)
	}
	if m.own && s.changed[m.change] == changeSent {
		delete(s.changed, m.change)
		s.unsaved = true
	}
}

func (r *relay) noteAcceptedChange(m *message) {
	s := &r.retained
	if m.change == "" || !m.Retain {
		return
	}
	// Older changes that are set aside will not be retained, so no remote value must lose to them.
	for i := 0; i < len(r.aside.messages) && s.busy[m.change] > 1; i++ {
		if old := r.aside.messages[i]; old.change == m.change && old.number < m.number && old != r.aside.trying {
			old.Retain = false
		}
	}
	// The backlog may hold a newer value than the one that was missed, so that no copy is needed.
	if s.changed[m.change] == changeMissed && !m.Unloaded {
		if current, err := r.findRetained(m.change); err == nil && bytes.Equal(current.Payload, m.Payload) {
			s.changed[m.change] = changeReordered
		}
	}
	_, returns := r.in.translate(m.topic)
	if returns || s.changed[m.change] == changeReordered {
		s.setValue(m.change, m.Payload, basisAccepted)
	}
	if returns && r.resync.draining && len(s.ahead) < maxValues && (m.own || m.arrived.Before(r.setup.began) || r.isBehind()) {
		s.ahead[xxhash.Sum64String(m.change)] = true
	}
	if returns {
		r.conflicts.noteAccepted(m.change, r.now)
	}
}

func (r *relay) noteRefusedChange(m *message) {
	s := &r.retained
	if m.change == "" {
		return
	}
	makeRoom(s.refused, maxRefused)
	s.refused[m.sum()], s.unsaved = true, true
}

func makeRoom(set map[uint64]bool, limit int) {
	for key := range set {
		if len(set) < limit {
			return
		}
		delete(set, key)
	}
}

// pinValue stores the value of an incoming QoS 2 message before the message is acknowledged, so
// that a snapshot does not deliver it again after a crash.
func (r *relay) pinValue(source string, payload []byte) {
	s := &r.retained
	name, mapped := r.in.translate(source)
	key := xxhash.Sum64String(name)
	stored := s.pinned[key] && s.values[key].sum == sumOf(name, payload)
	if _, twoWay := r.out.translate(name); mapped && !twoWay && len(payload) > 0 && !stored {
		s.setValue(name, payload, basisShown)
		makeRoom(s.pinned, maxPinned)
		s.pinned[key], r.saveNow = true, true
	}
}

// isChangedHere reports whether a local change of a retained message has yet to take effect on the
// remote broker.
func (r *relay) isChangedHere(name string) bool {
	s := &r.retained
	// The session is asked first, because a message moves from there to the outbox.
	unsent := r.Session.HasUnsentRetained(name)
	r.takeLocal()
	if unsent || s.changed[name] > changeReordered || s.ahead[xxhash.Sum64String(name)] {
		return true
	}
	pending := func(m *message) bool {
		// A QoS 2 message is published again if the session that has received it is gone.
		return m.change == name && m.Retain && (m.stage == stagePublishing || !r.sessions.isAt(m.PacketID, exchangeReceived))
	}
	return s.busy[name] > 0 && (slices.ContainsFunc(r.outbox.queued, pending) || slices.ContainsFunc(r.outbox.flight, pending) ||
		slices.ContainsFunc(r.aside.messages, pending))
}

// reconcile decides about an incoming message with the RETAIN flag, whose local topic is name. It
// clears the flag if a local change wins, and returns false for a value that is not news.
func (r *relay) reconcile(p *mqtt.Publish, name string) (deliver bool) {
	s, key, sum := &r.retained, xxhash.Sum64String(name), sumOf(name, p.Payload)
	_, twoWay := r.out.translate(name)
	twoWay = twoWay && r.config.OutgoingRetain && r.remote.retain
	changedHere := twoWay && r.isChangedHere(name)
	last, known := s.values[key]
	requested, repeated := len(p.Payload) > 0 && r.mayBeSnapshot(p, key), false
	if requested {
		here := &store.Record{}
		if recs, _, _ := r.Session.FindRetained(name, ""); len(recs) > 0 {
			here = &recs[0]
		}
		equal := bytes.Equal(here.Payload, p.Payload)
		// An accepted value can be replaced here by a change that the relay has yet to see.
		settled := last.basis == basisShown || last.basis == basisAccepted && !r.Session.IsIncoming(here)
		repeated = equal || known && last.sum == sum && (settled || changedHere)
		// The value of another broker is older than any that was published here in the meantime.
		changedHere = changedHere || twoWay && s.otherBroker && len(here.Payload) > 0 && !r.Session.IsIncoming(here)
		if equal {
			r.conflicts.forgetDisplaced(name)
		}
		if equal && last != (value{sum, basisShown}) {
			s.setValue(name, p.Payload, basisShown)
		} else if equal && !r.Session.IsIncoming(here) {
			r.resync.hasData = true
		}
	}
	r.noteSeen(name, key, repeated)
	// A session that was kept must not lose a live message, so a stale value is the lesser harm.
	if repeated || requested && changedHere && (!known && p.QoS == 0 || !r.remote.present) {
		return false
	}
	if r.mayBeOutdated(p, name) {
		p.Retain, r.resync.again = false, true
		return true
	}
	if changedHere || s.busy[name] > 0 {
		r.resync.again = true // the remote broker may have ordered the two changes differently
	}
	// No snapshot can show whether a deletion preceded an accepted change, because No Local hides
	// the bridge's own value. Sending the value again makes both sides agree either way.
	if changedHere && len(p.Payload) == 0 && s.ahead[key] && known {
		s.markChanged(name, changeMissed)
		r.resync.changes = true
	}
	if changedHere {
		p.Retain = false
		s.setValue(name, p.Payload, basisDoubtful) // a snapshot may repeat it
		return true
	}
	if twoWay {
		r.noteReplacing(name, key, p.Payload)
	}
	s.setValue(name, p.Payload, basisShown)
	return true
}
