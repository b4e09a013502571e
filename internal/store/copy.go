package store

import "slices"

// Copy says which of a session's subscriptions a packet is for, if a message is sent once for each
// subscription identifier. The identifier 0 stands for the subscriptions that have none.
type Copy uint32

// Whole is the Copy of a packet that is for all matching subscriptions. It equals CopyFrom(0).
const Whole Copy = 0

// CopyFor returns the Copy for the subscriptions with the given identifier.
func CopyFor(id uint32) Copy { return Copy(id<<1 | 1) }

// CopyFrom returns the Copy for the subscriptions with the given identifier or a higher one.
func CopyFrom(id uint32) Copy { return Copy(id << 1) }

// Only returns the identifier of a Copy that is for just one.
func (c Copy) Only() (id uint32, ok bool) { return uint32(c >> 1), c&1 != 0 }

// Includes reports whether the packet is for the subscriptions with the given identifier.
func (c Copy) Includes(id uint32) bool {
	first, only := c.Only()
	return id == first || (id > first && !only)
}

// InflightMessages returns Inflight with only one entry for all copies of a message.
func (s *Session) InflightMessages() []Inflight {
	// The copies of a message follow each other. A retained message has one, for its subscription.
	isCopy := func(in Inflight) bool { return in.Copy != Whole && !in.Retained && !in.Released }
	return slices.CompactFunc(slices.Clone(s.Inflight), func(a, b Inflight) bool { return isCopy(a) && isCopy(b) && a.At == b.At })
}
