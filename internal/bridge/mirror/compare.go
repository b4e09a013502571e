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
		return t.TwoWay && !r.hasAccepted(here.Sum)
	}

	// After an overflow, the topic may have been seen without leaving a record.
	wasRemote := here.Incoming || r.hasShown(here.Sum)
	return m.overflows == 0 && wasRemote
}

// mayLack reports whether the remote broker may have lost a value that was published here.
func (m *Mirror) mayLack(t Topic, r record, here Local) bool {
	isDoubted := (m.Doubts(Lost) && t.Out) || (m.Doubts(Stale) && t.TwoWay)
	isFromHere := here.Sum != 0 && !here.Incoming
	// If a two-way topic has come in, Receive has already decided which value wins.
	isDecided := t.TwoWay && r.seen
	return isDoubted && isFromHere && !isDecided && !r.hasAccepted(here.Sum)
}

// Compare returns Ignore, Copy, Adopt or Probe for a topic that has a Need or that Differs.
func (m *Mirror) Compare(t Topic, here Local, canProbe bool) Action {
	r := m.get(t.Name)
	need := m.needs[t.Name]
	scans := m.phase == Comparing

	// A value that is changing cannot be compared yet. But a scan visits each topic only once, so
	// if the remote broker may have lost the value, the topic is marked to be looked at again
	// later.
	if here.isChanging() {
		if scans && m.mayLack(t, r, here) {
			m.Mark(t.Name, Unsure)
		}
		return Ignore
	}

	// An Unsure value loses a conflict, so it waits until the snapshot has shown whether there is
	// one.
	awaitsSnapshot := need == Unsure && t.TwoWay && m.phase < Comparing
	maySend := t.Out && !here.Incoming && !m.refused[here.Sum]
	switch {
	case awaitsSnapshot && !r.has(here.Sum):
		return Ignore
	case !maySend, need == Unsure && r.has(here.Sum):
		m.forgetNeed(t.Name)
	case need != 0:
		return Copy
	}

	// Without a Need, only a scan has a reason to act.
	if !scans || m.refused[here.Sum] {
		return Ignore
	}
	return m.compareWithSnapshot(t, r, here, canProbe)
}

// compareWithSnapshot compares a local retained message with those that the remote broker sent
// after SUBSCRIBE. A message that is missing there is not deleted here, because the remote broker
// may have cut that list short. The bridge first subscribes to the single topic (a probe), and
// concludes that the message was deleted only if that brings nothing either.
func (m *Mirror) compareWithSnapshot(t Topic, r record, here Local, canProbe bool) Action {
	missing := m.isMissing(t, r, here)
	isComplete := m.seen < minTruncated && m.overflows == 0
	// Probes are slow, and a new bridge would need one for each of its values.
	isWorthProbing := !m.Doubts(Stale) || here.Incoming || !isComplete
	switch {
	case missing && canProbe && isWorthProbing:
		return Probe
	case missing && m.Doubts(Stale) && here.Incoming && isComplete: // as in Absent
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

	// The recalled value is outdated if the topic has changed since, or if it is the known remote
	// value and a local one has replaced it.
	changedSince := here.isChanging() || m.needs[t.Name] == Missed || r.acceptedAt != 0 || r.remoteChangedLast()
	changedBefore := r.sum == sum && here.Sum != sum && !here.Incoming
	if !t.TwoWay || r.seen || changedSince || changedBefore {
		return false
	}

	r.sum, r.basis = sum, Accepted
	m.put(t.Name, r)
	m.forgetNeed(t.Name)
	return here.Sum != sum || here.Incoming
}
