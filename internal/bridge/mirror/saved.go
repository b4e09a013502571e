package mirror

import (
	"cmp"
	"maps"
	"slices"
)

// Saved is the part of a Mirror that outlives the process.
type Saved struct {
	Doubt   Doubt
	Needs   map[string]Need
	Refused []uint64
	Values  []Value // sorted by Key
}

// Value is the remote value of a topic.
type Value struct {
	Key, Sum uint64 // Key is the xxhash of the topic
	Basis    Basis
}

// Save returns what has to be stored. The values are too expensive to keep up to date, so they are
// included only if the bridge is offline, or while a stale bridge still needs them.
func (m *Mirror) Save(offline bool) Saved {
	s := Saved{Doubt: m.doubt, Needs: maps.Clone(m.needs), Refused: slices.Collect(maps.Keys(m.refused))}
	if !offline && !m.Doubts(Stale) {
		return s
	}

	for key, r := range m.topics {
		if r.sum != 0 && !r.outOnly && (offline || r.basis == Assumed) {
			s.Values = append(s.Values, Value{key, r.sum, r.basis})
		}
	}
	slices.SortFunc(s.Values, func(a, b Value) int { return cmp.Compare(a.Key, b.Key) })
	return s
}

// Start says what has happened since a state was saved.
type Start byte

// The ways to start.
const (
	Stopped    Start = iota
	Crashed          // the last changes may be missing
	RolledBack       // the state may be old, so its missed changes may have been sent since
)

// Load returns a Mirror that continues from s. The caller has to set its limits.
func Load(s Saved, how Start) *Mirror {
	m := &Mirror{doubt: s.Doubt, topics: map[uint64]record{}, needs: map[string]Need{}, refused: map[uint64]bool{}}

	for name, need := range s.Needs {
		m.needs[name] = need
		if how == RolledBack {
			m.needs[name] = Unsure
		}
	}

	for _, sum := range s.Refused {
		m.refused[sum] = true
	}

	// Unless the bridge stopped cleanly, the remote values may have changed since they were saved.
	for _, v := range s.Values {
		if how != Stopped && v.Basis != Overruled {
			v.Basis = Assumed
		}
		m.topics[v.Key] = record{sum: v.Sum, basis: v.Basis}
	}
	return m
}
