package limit

import (
	"hash/maphash"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Many devices share the address of a router or a load balancer, so one wrong password must not
// throttle all of them. After MaxFailures consecutive failures from an address, only the user names
// that have failed there are throttled, and they divide one attempt per failedPause among them.
// The whole address is throttled once the failures are for MaxFailures different names.
//
// A success ends the streak of its address, because stale devices behind a load balancer would
// otherwise add up. It does not clear the failures of other names, so a valid login does not help
// to guess another user's password.

// failedPause is the average interval between the attempts that are checked despite too many
// failures.
const failedPause = 100 * time.Millisecond

// loginKey identifies a user name that is claimed from an address. It holds only a hash, because
// the name may be long, or may be a token.
type loginKey struct {
	network netip.Addr
	name    uint64
}

// failures holds the consecutive authentication failures of an address, or of a loginKey.
type failures struct {
	count       int
	nextAttempt time.Time // the earliest next attempt while throttled
	// streak identifies an address's run of failures. For a loginKey, it is the last run that has
	// counted the name.
	streak uint64
	names  int // of an address: the different names in its streak
}

func (g *Connections) loginKeyLocked(addr netip.AddrPort, name string) loginKey {
	if g.seed == (maphash.Seed{}) {
		g.seed = maphash.MakeSeed()
	}
	return loginKey{Network(addr), maphash.String(g.seed, name)}
}

// pauseOfName returns the interval between the attempts of one throttled name. Beyond MaxFailures
// names, the throttle of the whole address limits their sum.
func (g *Connections) pauseOfName(address *failures) time.Duration {
	return failedPause * time.Duration(min(max(address.names, 1), g.MaxFailures))
}

// throttleLocked counts an attempt to authenticate, or refuses it.
func (g *Connections) throttleLocked(address *failures, key loginKey, now time.Time) *mqtt.Error {
	var name *failures // nil unless it is throttled
	if u := g.logins[key]; u != nil {
		u.seen = now
		if max(u.failed.count, address.count) >= g.MaxFailures {
			name = &u.failed
		}
	}
	wholeAddress := address.names >= max(g.MaxFailures, 2)

	if (name != nil && now.Before(name.nextAttempt)) || (wholeAddress && now.Before(address.nextAttempt)) {
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "too many failed authentication attempts from this address",
			LogFields: []any{"limit", g.MaxFailures, "key", "maxFailedLogins"},
		}
	}
	if name != nil {
		name.nextAttempt = now.Add(g.pauseOfName(address))
	}
	if wholeAddress {
		address.nextAttempt = now.Add(failedPause)
	}
	return nil
}

// Failed counts an authentication failure of a client that has claimed the given user name.
func (g *Connections) Failed(addr netip.AddrPort, claimed string, now time.Time) {
	if g.MaxFailures == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	address := &track(&g.addresses, Network(addr), now).failed
	name := &track(&g.logins, g.loginKeyLocked(addr, claimed), now).failed
	if address.count == 0 {
		g.streaks++
		address.streak = g.streaks
	}
	address.count++
	name.count++
	if name.streak != address.streak {
		name.streak = address.streak
		address.names++
	}

	// Without this, each name would get one more attempt at the moment when the throttle begins.
	if next := now.Add(g.pauseOfName(address) - failedPause); next.After(name.nextAttempt) {
		name.nextAttempt = next
	}
}

func (g *Connections) clearFailuresLocked(addr netip.AddrPort, claimed string) {
	if u := g.addresses[Network(addr)]; u != nil {
		u.failed = failures{}
	}
	if len(g.logins) > 0 {
		delete(g.logins, g.loginKeyLocked(addr, claimed))
	}
}
