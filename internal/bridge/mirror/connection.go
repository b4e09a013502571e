package mirror

import (
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Session is what a CONNACK says about the remote session.
type Session byte

// The answers.
const (
	NewSession   Session = iota
	MaybeResumed         // MQTT 3.1 does not say
	Resumed
)

// Connect starts a connection.
func (m *Mirror) Connect(s Session) {
	m.session = s
	m.phase = Draining
}

// Distrust adds a reason to compare every topic. Connect must follow.
func (m *Mirror) Distrust(d Doubt) {
	m.addDoubt(d)

	// The records describe the previous broker. A stale bridge still needs them for its comparison.
	if d.includes(Moved) && !m.Doubts(Stale) {
		clear(m.topics)
	}

	m.updateAll(func(r record) record {
		// After a lost session, the snapshot decides about the values that were shown.
		if r.basis == Accepted || (r.basis == Shown && d != Lost) {
			r.basis = Assumed
		}
		return r
	})
}

// addDoubt also keeps the current scan from resolving any doubt, because the scan has already
// passed some topics.
func (m *Mirror) addDoubt(d Doubt) {
	combined := m.doubt | d
	if combined != m.doubt {
		m.Unsaved = true
	}
	m.doubt = combined
	m.resolving = 0
}

// Resync asks for another snapshot.
func (m *Mirror) Resync() {
	m.next = Draining
	if m.phase == Steady {
		m.phase = Draining
	}
}

// Retry notes that an action has failed, so that the current scan resolves no doubt.
func (m *Mirror) Retry() {
	m.resolving = 0
	m.Resync()
}

// Subscribe notes that the bridge asks for a snapshot. drained means that it has waited for the
// remote backlog, which may otherwise hold the rest of an interrupted snapshot.
func (m *Mirror) Subscribe(drained bool) {
	drained = drained || m.session == NewSession
	m.snapshots++
	if drained {
		m.snapshots = 1
	}

	m.phase = Snapshot
	m.next = Comparing
	m.seen = 0
	m.overflows = 0
	// The session may be present only because an interrupted connection has created it.
	m.hasData = m.session == Resumed && !m.isInDoubt()

	m.updateAll(func(r record) record {
		r.seen = false
		r.copies = 0
		if r.stage == ahead && drained {
			r.stage = settled
		}
		return r
	})
}

// EndSnapshot notes that the snapshot is complete. If the remote broker may have lost its data, the
// missing values no longer count as shown, so that they are not taken for deleted.
func (m *Mirror) EndSnapshot() {
	m.phase = Comparing
	m.snapshots = 0
	m.updateAll(func(r record) record {
		if !m.hasData && !r.seen && r.basis == Shown {
			r.basis = Assumed
		}
		return r
	})
}

// BeginScan notes that the caller starts to pass every local value to Compare. A scan continues
// after a reconnect, so that it ends even on a bad link. Another one then follows.
func (m *Mirror) BeginScan() {
	m.resolving = m.doubt
	if m.next == Comparing {
		m.next = Steady
	}
}

// EndScan notes that the scan is complete, and that its probes and copies have been answered.
func (m *Mirror) EndScan() {
	m.Unsaved = m.Unsaved || m.resolving != 0
	m.phase = m.next
	m.doubt = m.doubt.without(m.resolving)
	m.resolving = 0
	if m.isInDoubt() {
		return
	}

	// Without a doubt, only a Need can cause a copy, so the other records that prevent one can go.
	needed := map[uint64]bool{}
	for name := range m.needs {
		needed[xxhash.Sum64String(name)] = true
	}
	maps.DeleteFunc(m.topics, func(key uint64, r record) bool { return r.outOnly && !needed[key] })
}

// Calm notes that the remote broker had no messages queued for the bridge at the given time.
func (m *Mirror) Calm(at time.Time) { m.calmAt = m.elapsed(at) }

// elapsed converts t to nanoseconds on the monotonic clock, so that a step of the system clock
// cannot confirm a change. Only the zero Time has the result 0.
func (m *Mirror) elapsed(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	if m.epoch.IsZero() {
		m.epoch = t
	}

	// t may precede the epoch. The bias, about 36 years, keeps the result positive.
	const bias = 1 << 60
	return bias + int64(t.Sub(m.epoch))
}

// AwaitsCalm reports whether a change has been accepted since then.
func (m *Mirror) AwaitsCalm() bool { return m.isUnconfirmed(record{acceptedAt: m.acceptedAt}) }
