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

// InflightMessages returns Inflight with only one entry for all copies of a message that the client
// has not received.
func (s *Session) InflightMessages() []Inflight {
	seen := map[Position]bool{}
	return slices.DeleteFunc(slices.Clone(s.Inflight), func(in Inflight) bool {
		// A retained message is for one subscription.
		if in.Copy == Whole || in.Retained || in.Released {
			return false
		}
		isFurther := seen[in.At]
		seen[in.At] = true
		return isFurther
	})
}
