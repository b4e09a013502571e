package memory

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// A Meter is only as recent as the last garbage collection, and a client can subscribe to many
// megabytes between two of them. The free memory is therefore predicted from the users' estimates,
// and the Meter only supplies the rest of the heap.

const (
	// lastingSamples is about how many fresh samples it takes for a higher use to count. They are
	// at least a second apart.
	lastingSamples = 16
	// largeConnection is the size from which a connection is worth naming. It takes 300 filters.
	largeConnection = 256 << 10
)

// userMemory divides the memory below the level Slow among the users.
type userMemory struct {
	usage   fair.Usage
	large   fair.Usage   // the part of usage that large connections hold, by client ID
	ceiling atomic.Int64 // the use at which Slow ends, or 0 if nobody watches the memory
	rest    atomic.Int64 // the lasting use that counts against no user

	// The amounts at the last fresh sample. Only Watch uses them.
	last struct{ transient, rest, usage int64 }
}

// sample reads the meter, and updates the rest.
//
// Traffic takes memory that no gauge shows. It only ever adds to a sample, so the rest follows the
// low samples at once, and the high ones only if they last. However, a user's growth also fills the
// caches of the store, so the rest may always rise by as much as the users have grown.
func (p *Pressure) sample(meter Meter, fresh bool) (used int64) {
	u := &p.users
	if fresh && p.Transient != nil { // a buffer is in the sample only if it outlasts the collection
		before := p.Transient()
		used = meter(true)
		u.last.transient = min(before, p.Transient())
	} else {
		used = meter(fresh)
	}

	rest, usage := u.rest.Load(), u.usage.Total()
	seen, withGrowth := used-u.last.transient-usage, u.last.rest+usage-u.last.usage
	switch {
	case u.ceiling.Load() == 0:
		rest = seen
	case fresh:
		rest = min(seen, max(withGrowth, rest+(seen-rest)/lastingSamples))
	default: // it lacks what the users have taken since the last collection, so it may be too low
		rest = max(rest, min(seen, withGrowth))
	}

	u.rest.Store(rest)
	if fresh {
		u.last.rest, u.last.usage = rest, usage
	}
	return used
}

// isDoubtful reports whether a sample differs so much from the prediction that a fresh one is due.
func (u *userMemory) isDoubtful(used int64) bool {
	predicted := u.rest.Load() + u.last.transient + u.usage.Total()
	return max(used-predicted, predicted-used) > u.free()/4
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
	if n := ifLarge(to) - ifLarge(from); n != 0 {
		p.users.large.Add(client, n)
	}
}

func ifLarge(size int64) int64 {
	if size < largeConnection {
		return 0
	}
	return size
}

// CheckShare returns an error that wraps fair.ErrShare if a user may not take n more bytes.
func (p *Pressure) CheckShare(user string, n int64) error {
	if p == nil || !p.IsolateUsers || p.users.ceiling.Load() == 0 {
		return nil
	}
	return p.users.usage.Check(user, n, p.users.free())
}

// little returns an amount that always counts as free. The rest can make memory short too, and
// ordinary devices must not be refused for that before the level Refuse.
func (u *userMemory) little() int64 { return u.ceiling.Load() / 512 }

// HoldsLittle reports whether a user holds a negligible part of the memory.
func (p *Pressure) HoldsLittle(user string) bool {
	return p == nil || p.users.usage.Held(user) <= p.users.little()
}

// LargestUser returns the user that holds most memory, unless it has too little to explain a
// shortage. If a few connections hold much of it, the result names them too, because their user may
// be that of a whole fleet.
func (p *Pressure) LargestUser() fair.Holder {
	if p == nil {
		return fair.Holder{}
	}
	u := &p.users
	h := u.usage.Largest("the memory of connections and subscriptions")
	if u.usage.Held(h.User) < u.ceiling.Load()/50 {
		return fair.Holder{}
	}

	var names []string
	for _, client := range u.large.Ranking() {
		names = append(names, fmt.Sprintf("%.100q", client.User))
	}
	if large := u.large.Total(); len(names) > 0 && large > u.ceiling.Load()/4 {
		h.Cause = fmt.Sprintf("%d MB are held for the subscriptions, topic aliases and unreleased QoS 2 messages of large connections, "+
			"led by %s", large/mib, strings.Join(names[:min(len(names), 3)], ", "))
		h.Remedy = "disconnect those clients (rocketmqtt clients disconnect ID) and make them need less, or raise memoryLimit"
	}
	return h
}
