package memory

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// A Meter is only as recent as the last garbage collection, and a client can subscribe to many
// megabytes between two of them. The free memory is therefore predicted from the users' estimates,
// and the Meter only supplies the rest of the heap.

const (
	// lastingSamples is about how many quiet samples it takes for a higher use to count. They are
	// at least a second apart.
	lastingSamples = 8
	// A sample is quiet if the use has varied by less than one part in quietParts of the ceiling
	// since the previous fresh sample.
	quietParts = 48
	// The caches of a store take at most one part in storeParts of the ceiling.
	storeParts = 6
)

// userMemory divides the memory below the level Refuse among the users.
type userMemory struct {
	usage   fair.Usage
	large   largeConnections
	ceiling atomic.Int64 // the use at which Refuse begins, or 0 if nobody watches the memory
	rest    atomic.Int64 // the lasting use that counts against no user

	// Only Watch uses the remaining fields.
	transient       int64                       // Pressure.Transient at the last fresh sample
	lowest, highest int64                       // the samples of the rest since then
	known           struct{ rest, usage int64 } // at the last sample that could be trusted
}

// sample reads the meter, and updates the rest.
//
// Traffic and background work also take memory that no gauge shows. They only ever add to a sample,
// and they make it vary. The rest therefore follows a low sample at once, but rises only while the
// use is quiet.
func (p *Pressure) sample(meter Meter, fresh bool) (used int64) {
	u := &p.users
	if fresh && p.Transient != nil { // a buffer is in the sample only if it outlasts the collection
		before := p.Transient()
		used = meter(true)
		u.transient = min(before, p.Transient())
	} else {
		used = meter(fresh)
	}

	ceiling, rest, usage := u.ceiling.Load(), u.rest.Load(), u.usage.Total()
	seen := used - u.transient - usage
	u.lowest, u.highest = min(u.lowest, seen), max(u.highest, seen)
	switch {
	// A stale sample can be too low, because it lacks what the users have taken since.
	case ceiling == 0, fresh && seen <= rest:
		rest = seen
		u.known.rest, u.known.usage = rest, usage
	case fresh && u.highest-u.lowest < ceiling/quietParts:
		rest += (seen - rest) / lastingSamples
		u.known.rest, u.known.usage = rest, usage
	default: // the users' growth also fills the caches of the store, and that cannot wait for quiet
		rest = max(rest, min(seen, u.known.rest+min(usage-u.known.usage, ceiling/storeParts)))
	}

	u.rest.Store(rest)
	if fresh {
		u.lowest, u.highest = seen, seen
	}
	return used
}

// isDoubtful reports whether a sample differs so much from the prediction that a fresh one is due.
// The tolerance is less than the fifth of the free memory that one user leaves.
func (u *userMemory) isDoubtful(used int64) bool {
	predicted := u.rest.Load() + u.transient + u.usage.Total()
	return max(used-predicted, predicted-used) > u.free()/8
}

func (u *userMemory) free() int64 {
	return max(u.ceiling.Load()-u.rest.Load()-u.usage.Total(), u.little())
}

// Charge records that the estimated size of a user's connection has changed.
func (p *Pressure) Charge(user, client string, from, to int64) {
	if p == nil || from == to {
		return
	}
	p.users.usage.Add(user, to-from)
	p.users.large.resize(client, from, to)
}

// CheckShare returns an error that wraps fair.ErrShare if a user may not take n more bytes.
func (p *Pressure) CheckShare(user string, n int64) error {
	if p == nil || !p.Shares.IsOn() || p.users.ceiling.Load() == 0 {
		return nil
	}
	return p.users.usage.Check(user, n, p.users.free())
}

// little returns an amount that always counts as free. The rest can make memory short too, and
// ordinary devices must not be refused for that before the level Refuse.
func (u *userMemory) little() int64 { return u.ceiling.Load() / 512 }

// CheckConnection is CheckShare for a connection that adds n bytes. It leaves a little of the share
// for subscriptions, because a device retries a refused connection, but many ignore a refused
// subscription. A user that holds a negligible part of the memory may always connect.
func (p *Pressure) CheckConnection(user string, n int64) error {
	if p == nil || n <= 0 || !p.Shares.IsOn() || p.users.usage.Held(user) <= p.users.little() {
		return nil
	}
	return p.CheckShare(user, n+p.users.little())
}

// LargestUser returns the user that holds most memory, unless it has too little to explain a
// shortage. If a few connections hold much of it, the result names them too, because a whole fleet
// may share their user.
func (p *Pressure) LargestUser() fair.Holder {
	if p == nil {
		return fair.Holder{}
	}
	u := &p.users
	h := u.usage.Largest("the memory of connections and subscriptions")
	if u.usage.Held(h.User) < u.ceiling.Load()/50 {
		return fair.Holder{}
	}

	h.Cause, h.Remedy = u.large.explain(u.ceiling.Load() / 4)
	return h
}
