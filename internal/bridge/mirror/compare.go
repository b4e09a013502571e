package mirror

// minTruncated is the size from which a snapshot may be incomplete. mosquitto cuts it off at
// max_queued_messages, whose default was 100 before version 2.
const minTruncated = 100

// Differs reports whether a scan has to pass a local value to Compare. It does not use Pending and
// Busy, which may cost the caller a read of the log.
func (m *Mirror) Differs(t Topic, here Local) bool {
	r := m.get(t.Name)
	return m.isMissing(t, r, here) || m.mayLack(t, r, here)
}

// isMissing reports whether the snapshot should have had the local value. One that was published
// here is absent for many reasons, such as No Local, so it counts only if it was shown before.
func (m *Mirror) isMissing(t Topic, r record, here Local) bool {
	switch {
	case r.seen || t.Filters == 0 || here.Sum == 0:
		return false
	case m.Doubts(Stale):
		return t.TwoWay && (r.basis != Accepted || r.sum != here.Sum)
	}
	return m.overflows == 0 && (here.Incoming || (r.basis == Shown && r.sum == here.Sum))
}

// mayLack reports whether the remote broker may have lost a value that was published here.
func (m *Mirror) mayLack(t Topic, r record, here Local) bool {
	return ((m.Doubts(Lost) && t.Out) || (m.Doubts(Stale) && t.TwoWay)) && here.Sum != 0 && !here.Incoming &&
		(!t.TwoWay || !r.seen) && (r.basis != Accepted || r.sum != here.Sum)
}

// Compare returns Ignore, Copy, Adopt or Probe for a topic that has a Need or that Differs.
func (m *Mirror) Compare(t Topic, here Local, canProbe bool) Action {
	r, need, scans := m.get(t.Name), m.needs[t.Name], m.phase == Comparing
	switch {
	case here.Pending || here.Busy:
		if scans && m.mayLack(t, r, here) {
			m.Mark(t.Name, Unsure)
		}
		return Ignore
	case need == Unsure && t.TwoWay && m.phase < Comparing && !r.has(here.Sum):
		return Ignore
	case !t.Out || here.Incoming || m.refused[here.Sum] || (need == Unsure && r.has(here.Sum)):
		m.forgetNeed(t.Name)
	case need != 0:
		return Copy
	}
	missing, isComplete := m.isMissing(t, r, here), m.seen < minTruncated && m.overflows == 0
	switch {
	case !scans || m.refused[here.Sum]:
	// Probes are slow, and a new bridge would need one for each of its values.
	case missing && canProbe && (!m.Doubts(Stale) || here.Incoming || !isComplete):
		return Probe
	case missing && m.Doubts(Stale) && here.Incoming && isComplete:
		return Adopt
	case m.mayLack(t, r, here):
		return Copy
	}
	return Ignore
}

// Absent returns Ignore, Copy, Adopt, Clear or Restore for a topic whose probe has brought nothing.
func (m *Mirror) Absent(t Topic, here Local) Action {
	switch r := m.get(t.Name); {
	case here.Pending || m.needs[t.Name] == Missed || !m.isMissing(t, r, here):
		return Ignore
	case r.stage == displaced: // the local change was the later one, and No Local hides it
		m.Forget(t.Name)
		return Restore
	case !m.Doubts(Stale):
		m.Forget(t.Name)
		return Clear
	case here.Incoming: // No Local will hide the copy, which must not look like a deletion later
		return Adopt
	}
	return Copy
}

// Adopted notes that the value has been stored again, so that only the copy remains to be sent.
func (m *Mirror) Adopted(name string) {
	m.Forget(name)
	m.Mark(name, Unsure)
}

// Recall notes a remote value that was read without No Local, after the snapshot. It reports
// whether the caller has to store it as one that was published here.
func (m *Mirror) Recall(t Topic, sum uint64, here Local) (store bool) {
	r := m.get(t.Name)
	changedSince := here.Pending || here.Busy || m.needs[t.Name] == Missed || r.acceptedAt != 0 || r.stage >= cameIn
	changedBefore := r.sum == sum && here.Sum != sum && !here.Incoming
	if !t.TwoWay || r.seen || changedSince || changedBefore {
		return false
	}
	r.sum, r.basis = sum, Accepted
	m.put(t.Name, r)
	m.forgetNeed(t.Name)
	return here.Sum != sum || here.Incoming
}
