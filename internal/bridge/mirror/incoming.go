package mirror

import "math"

// maxCopies is where record.copies stops counting. If it wrapped around, the live messages of a
// busy topic would be taken for a snapshot again.
const maxCopies = math.MaxUint8

// Message is an incoming message with the RETAIN flag.
type Message struct {
	Sum    uint64 // as in Local
	QoS0   bool
	Resent bool // it has QoS 1 and the DUP flag, and a snapshot can show whether it is outdated
	Probed bool // a probe is waiting for it
	Early  bool // it precedes the SUBACK
}

// NeedsValue reports whether Receive uses more of Local than Pending and Busy. Most live messages
// do not, which saves the caller a read.
func (m *Mirror) NeedsValue(in Message) bool {
	return m.snapshots > 0 || m.Doubts(Stale) || in.Resent || in.Probed
}

// Receive returns Ignore, Deliver, Retain or Displace for an incoming message.
func (m *Mirror) Receive(t Topic, in Message, here Local) Action {
	r := m.get(t.Name)
	stored := m.mayBeStored(t, r, in)

	// Without the mark, the remote value would undo a local change that nothing has recorded.
	if t.TwoWay && !here.Pending && m.revealsChange(t, r, in, here, stored) {
		m.Mark(t.Name, Missed)
		here.Pending = true
	}
	loses := t.TwoWay && m.losesToLocalChange(t, r, here)

	// A live message is always delivered. A stored one would be repeated by every snapshot.
	action := Ignore
	if !stored || m.isNews(&r, in, here, loses) {
		action = m.order(t, &r, in, here, loses)
	}

	// Before the SUBACK, a new value is a live message, so its stored copy is still to come.
	if action == Ignore || !in.Early || m.session == NewSession {
		r.copies = min(r.copies, maxCopies-1) + 1
	}

	first := !r.seen
	r.seen = true
	r.outOnly = false
	if m.put(t.Name, r) && first {
		m.seen++
	}
	return action
}

// mayBeStored reports whether a message may be the answer to a SUBSCRIBE instead of a live message.
func (m *Mirror) mayBeStored(t Topic, r record, in Message) bool {
	// A snapshot looks like live messages, but has at most one per topic and subscription.
	expected := t.Filters * m.snapshots
	mayBeSnapshot := int(r.copies) < expected || (expected > 0 && in.Resent)
	return in.Sum != 0 && (in.Probed || mayBeSnapshot) // a deletion is always live
}

// losesToLocalChange reports whether a local change has yet to replace an incoming message at the
// remote broker, or has overtaken it while it was in the remote backlog. Retaining the message
// would then leave the two sides with each other's values.
func (m *Mirror) losesToLocalChange(t Topic, r record, here Local) bool {
	willBeReplaced := here.Pending || m.needs[t.Name] == Missed
	wasOvertaken := r.stage == ahead && m.isUnconfirmed(r)
	return willBeReplaced || wasOvertaken
}

// revealsChange reports whether a remote value is older than the local one, although no change is
// pending. That is the case if the remote broker still has the value that it was known to have.
func (m *Mirror) revealsChange(t Topic, r record, in Message, here Local, stored bool) bool {
	switch {
	case in.Sum == 0 || in.Sum == here.Sum || here.Incoming:
		return false
	case here.Sum == 0 && m.needs[t.Name] == 0: // absence is not a deletion
		return false
	case stored && m.Doubts(Moved) && !m.Doubts(Stale):
		return !r.seen
	}

	mayBeOld := stored || m.Doubts(Stale)
	isKnownValue := r.sum == in.Sum && r.basis != Overruled
	// A value that has just come in may not be stored yet.
	return mayBeOld && isKnownValue && !r.remoteChangedLast()
}

// isNews reports whether a message that may belong to a snapshot has to be delivered.
func (m *Mirror) isNews(r *record, in Message, here Local, loses bool) bool {
	// Both sides have the same value, unless a different one has come in and is still being stored.
	isBeingReplaced := r.remoteChangedLast() && r.basis == Shown && r.sum != in.Sum
	if in.Sum == here.Sum && !isBeingReplaced {
		showsOwnValueAgain := r.hasShown(in.Sum) && !here.Incoming
		m.hasData = m.hasData || showsOwnValueAgain
		r.sum, r.basis = in.Sum, Shown
		if r.stage == displaced {
			r.stage = cameIn
		}
		return false
	}

	// The remote value has not changed, and subscribers here have already received it.
	wasDelivered := r.basis == Shown || (r.basis == Accepted && !here.Incoming)
	if in.Sum == r.sum && (loses || wasDelivered) {
		return false
	}

	// A session that was kept must not lose a live message, so an old value is the lesser harm.
	mayBeLive := m.session != NewSession && (r.sum != 0 || !in.QoS0)
	return !loses || mayBeLive
}

// order decides whether a message that is delivered also becomes the local value.
func (m *Mirror) order(t Topic, r *record, in Message, here Local, loses bool) Action {
	// The message may have preceded the current value, which is not resent because it had QoS 2.
	if in.Resent && here.Incoming && here.QoS2 {
		m.Resync()
		return Deliver
	}

	unconfirmed := t.TwoWay && m.isUnconfirmed(*r)
	if loses || unconfirmed || (t.TwoWay && here.Busy) {
		m.Resync() // the remote broker may have ordered the two changes differently
	}

	if loses {
		m.overrule(t, r, in, here, unconfirmed)
		return Deliver
	}

	// The message wins, so it also replaces a local value that was still to be copied.
	r.sum, r.basis = in.Sum, Shown
	if t.TwoWay {
		m.forgetNeed(t.Name)
	}

	isOwnValue := in.Sum == here.Sum && !here.Incoming && !r.remoteChangedLast()
	switch {
	case in.Sum == 0:
		r.stage = cleared
	case m.Doubts(Stale) && isOwnValue:
		return Deliver // a new filter has brought it back, and it remains a value from here
	case unconfirmed: // the next snapshot may show that the local change was the later one
		r.stage = displaced
		return Displace
	default:
		r.stage = cameIn
	}
	return Retain
}

// overrule notes that a message has lost to a local change. unconfirmed is as in isUnconfirmed.
func (m *Mirror) overrule(t Topic, r *record, in Message, here Local, unconfirmed bool) {
	// No snapshot can show whether a deletion preceded an accepted change if No Local hides the
	// bridge's own value. Sending the value again makes both sides agree either way.
	deletesValue := in.Sum == 0 && r.sum != 0
	if deletesValue && r.stage == ahead && unconfirmed {
		m.Mark(t.Name, Missed)
	}

	// Forgetting that an Unsure value was accepted would cause a needless copy.
	preventsCopy := !here.Pending && r.basis == Accepted && m.needs[t.Name] == Unsure
	if !preventsCopy {
		r.sum, r.basis = in.Sum, Overruled
	}
}

// Forget notes that an incoming value could not be stored, so that it is news when it comes again.
func (m *Mirror) Forget(name string) {
	r := m.get(name)
	r.sum, r.basis = 0, unknown
	m.Unsaved = true
	m.put(name, r)
}
