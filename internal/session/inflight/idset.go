package inflight

import "iter"

// IDSet is a set of packet IDs. It has one bit for each ID up to the highest that was added, and so
// takes at most 8 KB. The zero value is empty.
type IDSet []uint64

// Add adds a packet ID.
func (s *IDSet) Add(id uint16) {
	for len(*s) <= int(id/64) {
		*s = append(*s, 0)
	}
	(*s)[id/64] |= 1 << (id % 64)
}

// Remove removes a packet ID, if the set has it.
func (s IDSet) Remove(id uint16) {
	if s.Has(id) {
		s[id/64] &^= 1 << (id % 64)
	}
}

// Has reports whether the set has a packet ID.
func (s IDSet) Has(id uint16) bool { return int(id/64) < len(s) && s[id/64]&(1<<(id%64)) != 0 }

// All returns the packet IDs in ascending order.
func (s IDSet) All() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for id := range 64 * len(s) {
			if s.Has(uint16(id)) && !yield(uint16(id)) {
				return
			}
		}
	}
}
