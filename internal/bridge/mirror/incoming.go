package mirror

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
	// A snapshot looks like live messages, but has at most one per topic and subscription.
	expected := t.Filters * m.snapshots
	stored := in.Sum != 0 && (in.Probed || int(r.copies) < expected || (expected > 0 && in.Resent))
	if t.TwoWay && !here.Pending && m.revealsChange(t, r, in, here, stored) {
		m.Mark(t.Name, Missed)
		here.Pending = true
	}
	loses := t.TwoWay && (here.Pending || m.needs[t.Name] == Missed || (r.stage == ahead && m.isUnconfirmed(r)))
	action := Ignore
	if !stored || m.isNews(&r, in, here, loses) {
		action = m.order(t, &r, in, here, loses)
	}
	// Before the SUBACK, a new value is a live message, so its stored copy is still to come.
	if action == Ignore || !in.Early || m.session == NewSession {
		r.copies = min(r.copies, 254) + 1
	}
	first := !r.seen
	r.seen, r.outOnly = true, false
	if m.put(t.Name, r) && first {
		m.seen++
	}
	return action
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
	// A value that has just come in may not be stored yet.
	return (stored || m.Doubts(Stale)) && r.sum == in.Sum && r.basis != Overruled && r.stage < cameIn
}

// isNews reports whether a message that may belong to a snapshot has to be delivered.
func (m *Mirror) isNews(r *record, in Message, here Local, loses bool) bool {
	isBeingReplaced := r.stage >= cameIn && r.basis == Shown && r.sum != in.Sum
	switch {
	case in.Sum == here.Sum && !isBeingReplaced:
		m.hasData = m.hasData || (r.sum == in.Sum && r.basis == Shown && !here.Incoming)
		r.sum, r.basis = in.Sum, Shown
		if r.stage == displaced {
			r.stage = cameIn
		}
		return false
	case in.Sum == r.sum && (loses || r.basis == Shown || (r.basis == Accepted && !here.Incoming)):
		return false
	}
	// A session that was kept must not lose a live message, so an old value is the lesser harm.
	return !loses || (m.session != NewSession && (r.sum != 0 || !in.QoS0))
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
		// No snapshot can show whether a deletion preceded an accepted change if No Local hides the
		// bridge's own value. Sending the value again makes both sides agree either way.
		if in.Sum == 0 && r.sum != 0 && r.stage == ahead && unconfirmed {
			m.Mark(t.Name, Missed)
		}
		if here.Pending || r.basis != Accepted || m.needs[t.Name] != Unsure { // or it causes a copy
			r.sum, r.basis = in.Sum, Overruled
		}
		return Deliver
	}
	r.sum, r.basis = in.Sum, Shown
	if t.TwoWay {
		m.forgetNeed(t.Name)
	}
	switch {
	case in.Sum == 0:
		r.stage = cleared
	case m.Doubts(Stale) && in.Sum == here.Sum && !here.Incoming && r.stage < cameIn:
		return Deliver // a new filter has brought it back, and it remains a value from here
	case unconfirmed:
		r.stage = displaced
		return Displace
	default:
		r.stage = cameIn
	}
	return Retain
}

// Forget notes that an incoming value could not be stored, so that it is news when it comes again.
func (m *Mirror) Forget(name string) {
	r := m.get(name)
	r.sum, r.basis, m.Unsaved = 0, unknown, true
	m.put(name, r)
}
