package mirror

import "maps"

// This file lets TestInterleavings in package bridge explore the states of a Mirror.

// Clone returns an independent copy.
func (m *Mirror) Clone() *Mirror {
	c := *m
	c.topics, c.needs, c.refused = maps.Clone(m.topics), maps.Clone(m.needs), maps.Clone(m.refused)
	return &c
}

// Summary is the comparable form of what a Mirror knows about one topic. It has the order of the
// times instead of their values, and omits the refused values and the limits.
type Summary struct {
	record           record
	snapshots        int
	need             Need
	doubt, resolving Doubt
	phase, next      Phase

	hasData, awaitsCalm, unconfirmed bool
}

// Summarize returns the Summary of a topic.
func (m *Mirror) Summarize(name string) Summary {
	r := m.get(name)
	s := Summary{
		record: r, snapshots: m.snapshots, need: m.needs[name], doubt: m.doubt, resolving: m.resolving, phase: m.phase, next: m.next,
		hasData: m.hasData, awaitsCalm: m.AwaitsCalm(), unconfirmed: m.isUnconfirmed(r),
	}

	// Only Recall asks whether a change has ever been accepted.
	s.record.acceptedAt = 0
	if m.Doubts(Restored) && r.acceptedAt != 0 {
		s.record.acceptedAt = 1
	}
	return s
}
