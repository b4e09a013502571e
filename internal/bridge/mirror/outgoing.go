package mirror

import (
	"iter"
	"maps"
	"strings"
	"time"
)

// Mark notes that the current value of a topic has to be sent. It ignores an empty name.
func (m *Mirror) Mark(name string, n Need) {
	switch was := m.needs[name]; {
	case name == "" || was >= n:
	case was != 0 || len(m.needs) < m.Limits.Needs:
		m.needs[strings.Clone(name)] = n
		m.Unsaved = true
	case n == Missed: // The table is full, so only a scan of all topics can find the change.
		m.settle(name)
		m.addDoubt(Lost)
		m.Resync()
	}
}

// Need returns the reason to send the current value of a topic, or 0.
func (m *Mirror) Need(name string) Need { return m.needs[name] }

// Needs yields the topics that have a Need, in random order. They have to be passed to Compare.
func (m *Mirror) Needs() iter.Seq[string] { return maps.Keys(m.needs) }

func (m *Mirror) forgetNeed(name string) {
	m.Unsaved = m.Unsaved || m.needs[name] != 0
	delete(m.needs, name)
}

// settle notes that a local change has followed the last remote one.
func (m *Mirror) settle(name string) {
	if r := m.get(name); r.remoteChangedLast() {
		r.stage = settled
		m.put(name, r)
	}
}

// Repeat reports whether a change that is sent again or out of order keeps its RETAIN flag. It must
// not replace a later one. replayed means that an operator has put it into the backlog, so the
// remote value may be newer too, and only a comparison can tell.
func (m *Mirror) Repeat(t Topic, sum uint64, here Local, replayed bool) (retain bool) {
	current := sum == here.Sum && !here.Incoming
	if current && replayed && t.TwoWay {
		m.Mark(t.Name, Unsure)
		return false
	}
	return current
}

// MayCross reports whether a change has to be passed to Cross before it is sent.
func (m *Mirror) MayCross(name string) bool { return m.get(name).remoteChangedLast() }

// Cross reports whether a change keeps its RETAIN flag. It does not if a remote change has replaced
// it here before the bridge saw it, because the two sides would swap their values.
func (m *Mirror) Cross(name string, sum uint64, here Local) (retain bool) {
	if here.Incoming {
		return false
	}
	// A remote deletion leaves no value that could be marked as Incoming.
	wasCleared := m.get(name).stage == cleared && here.Sum == 0
	if wasCleared && sum != 0 {
		return false
	}

	m.settle(name)
	return true
}

// Change is an outgoing message with the RETAIN flag.
type Change struct {
	Sum     uint64 // as in Local
	IsCopy  bool
	Resent  bool // at QoS 2, so it may have taken effect on an earlier connection
	Current bool // it has the local value; only used if the topic has a Need
	Ahead   bool // it is from an outage, and the remote session is still sending its own backlog
}

// Accept notes that the remote broker has acknowledged a change.
func (m *Mirror) Accept(t Topic, c Change, now time.Time) {
	r := m.get(t.Name)
	need := m.needs[t.Name]
	if c.Current && c.IsCopy {
		m.forgetNeed(t.Name)
	} else if c.Current && need == Missed { // an older change in the backlog may still follow it
		m.needs[strings.Clone(t.Name)] = Unsure
		m.Unsaved = true
	}

	switch {
	case t.TwoWay:
		m.orderAccepted(t, &r, c, now)
	case t.In:
		// This local topic is sent to one remote topic and filled from another. Its record holds
		// the value of the incoming one, which this change has not affected.
		return
	case need == 0 && !m.isInDoubt() && r.basis == unknown:
		// The accepted value is recorded so that a comparison does not send it again. None is
		// pending, and there is no older value to replace, so a record would only take memory.
		return
	}

	r.sum, r.basis = c.Sum, Accepted
	r.outOnly = !t.TwoWay
	m.put(t.Name, r)
}

// orderAccepted records the order between an accepted change of a two-way topic and the remote
// changes. r must still describe the previous remote value.
func (m *Mirror) orderAccepted(t Topic, r *record, c Change, now time.Time) {
	// If the change took effect on an earlier connection, the overruled one may have been later.
	if r.basis == Overruled && c.Resent {
		m.Resync()
		overruledDeletion := r.sum == 0 && c.Sum != 0
		if overruledDeletion {
			m.Mark(t.Name, Missed) // see overrule
		}
	}

	// A topic stays ahead until it is confirmed, because the remote backlog may still follow.
	staysAhead := r.stage == ahead && m.isUnconfirmed(*r)
	r.stage = settled
	if c.Ahead || staysAhead {
		r.stage = ahead
	}
	r.acceptedAt = m.elapsed(now)
	m.acceptedAt = r.acceptedAt
}

// Refuse notes that a change has been dropped for good.
func (m *Mirror) Refuse(name string, c Change) {
	if c.Sum == 0 {
		if c.Current {
			m.forgetNeed(name)
		}
		return
	}

	// The order of a map is random, so this evicts a random entry.
	for sum := range m.refused {
		if len(m.refused) < maxRefused {
			break
		}
		delete(m.refused, sum)
	}
	m.refused[c.Sum] = true
	m.Unsaved = true
}
