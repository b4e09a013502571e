package memory

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// A Meter is only as recent as the last garbage collection, and a client can subscribe to many
// megabytes between two of them. The free memory is therefore predicted from the users' estimates,
// and the Meter only supplies the rest of the heap.

// userMemory divides the memory below the level Slow among the users.
type userMemory struct {
	usage   fair.Usage
	ceiling atomic.Int64 // the use at which Slow ends, or 0 if nobody watches the memory
	rest    atomic.Int64 // the bytes in use that count against no user
	peak    int64        // the highest usage since the last fresh sample; only Watch uses it
}

// observe updates the prediction with a sample, and reports whether it needs a fresh one.
func (u *userMemory) observe(used int64, fresh bool) (isDoubtful bool) {
	// A stale sample lacks what the users have taken since, so it cannot lower the rest.
	total := u.usage.Total()
	if fresh {
		u.rest.Store(used - total)
		u.peak = total
	} else {
		u.rest.Store(max(u.rest.Load(), used-total))
		u.peak = max(u.peak, total)
	}

	// It also includes what they have freed since, and an idle broker rarely collects.
	return u.rest.Load()+u.peak-used > (u.ceiling.Load()-used)/4
}

// Charge records that a user has taken an estimated n bytes, or has freed them if n is negative.
func (p *Pressure) Charge(user string, n int64) {
	if p != nil && n != 0 {
		p.users.usage.Add(user, n)
	}
}

// CheckShare returns an error that wraps fair.ErrShare if a user may not take n more bytes.
func (p *Pressure) CheckShare(user string, n int64) error {
	if p == nil || !p.IsolateUsers || p.users.ceiling.Load() == 0 {
		return nil
	}
	u := &p.users
	return u.usage.Check(user, n, max(u.ceiling.Load()-u.rest.Load()-u.usage.Total(), u.little()))
}

// little returns an amount that always counts as free. Traffic can make memory short too, and
// ordinary devices must not be refused for that before the level Refuse.
func (u *userMemory) little() int64 { return u.ceiling.Load() / 512 }

// HoldsLittle reports whether a user holds a negligible part of the memory.
func (p *Pressure) HoldsLittle(user string) bool {
	return p == nil || p.users.usage.Held(user) <= p.users.little()
}

// LargestUser returns the user that holds most memory, unless it has too little to explain a
// shortage.
func (p *Pressure) LargestUser() fair.Holder {
	if p == nil {
		return fair.Holder{}
	}
	h := p.users.usage.Largest("the memory of connections and subscriptions")
	if p.users.usage.Held(h.User) < p.users.ceiling.Load()/50 {
		return fair.Holder{}
	}
	return h
}
