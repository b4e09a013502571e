package mirror

import "github.com/cespare/xxhash/v2"

// No message announces that a retained value has expired. If topics keep changing, the records of
// such values would fill the table, and leave no room for the live ones. The caller therefore
// lists the local values from time to time, and the other records are forgotten. At worst, the next
// snapshot then repeats a value that has expired only here, as it does after a crash.

// WantsPrune reports whether the caller should pass each topic that has a local value to Keep, and
// then call Prune. The caller pauses while the result is false.
func (m *Mirror) WantsPrune() bool {
	// A comparison needs the records of the values that are missing here.
	isIdle := m.phase == Steady && !m.isInDoubt()
	isWorthwhile := m.untilPrune == 0 && len(m.topics) >= m.Limits.crowdedAt()
	return isIdle && isWorthwhile
}

// Keep exempts a topic from the next Prune.
func (m *Mirror) Keep(name string) {
	key := xxhash.Sum64String(name)
	if r := m.topics[key]; r.idle {
		r.idle = false
		m.topics[key] = r
	}
}

// Prune forgets the topics that were neither changed nor kept since the previous call. A change
// counts because its value may not be stored yet.
func (m *Mirror) Prune() {
	for name := range m.needs {
		m.Keep(name)
	}

	for key, r := range m.topics {
		if r.idle && !m.isUnconfirmed(r) {
			delete(m.topics, key)
		} else {
			r.idle = true
			m.topics[key] = r
		}
	}

	m.untilPrune = m.Limits.cleanupBatch()
}
