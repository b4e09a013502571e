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
// to guess another user's password. fleet.go adds the rules for a name that a fleet shares.

// failedPause is the average interval between the attempts that are checked despite too many
// failures.
const failedPause = 100 * time.Millisecond

// Claim is what a CONNECT says about its client before it is authenticated.
type Claim struct {
	User   string
	Device *Device // nil unless a fleet shares User
}

// loginKey identifies a user name that is claimed from an address. It holds only a hash, because
// the name may be long, or may be a token.
type loginKey struct {
	network netip.Addr
	name    uint64
}

// addressFailures holds the consecutive authentication failures of an address.
type addressFailures struct {
	count       int
	names       int       // the different names among them
	streak      uint64    // identifies this run of failures
	nextAttempt time.Time // the earliest next attempt while throttled
}

// nameFailures holds the consecutive authentication failures of a loginKey.
type nameFailures struct {
	count   int
	repeats int    // failures in laneRepeat, which count does not include
	streak  uint64 // the last run of the address that has counted the name
	next    laneTimes
	seen    time.Time
}

func (g *Connections) keysLocked(addr netip.AddrPort, claim Claim) (loginKey, refusalKeys) {
	if g.seed == (maphash.Seed{}) {
		g.seed = maphash.MakeSeed()
	}
	login := loginKey{Network(addr), maphash.String(g.seed, claim.User)}
	return login, claim.Device.keys(g.seed, login)
}

// pauseOfName returns the interval between the attempts of one throttled name. Beyond MaxFailures
// names, the throttle of the whole address limits their sum.
func (g *Connections) pauseOfName(address *addressFailures) time.Duration {
	return failedPause * time.Duration(min(max(address.names, 1), g.MaxFailures))
}

// throttleLocked counts an attempt to authenticate, or refuses it.
func (g *Connections) throttleLocked(address *addressFailures, addr netip.AddrPort, claim Claim, now time.Time) *mqtt.Error {
	login, device := g.keysLocked(addr, claim)
	name, lane := g.logins[login], g.refused.laneOf(device)
	isThrottled := false
	if name != nil {
		name.seen = now
		isThrottled = max(name.count, address.count) >= g.MaxFailures
		if lane == laneRepeat {
			isThrottled = name.repeats >= g.MaxFailures
		}
	}
	wholeAddress := address.names >= max(g.MaxFailures, 2) && lane != laneRepeat

	if (isThrottled && now.Before(name.next[lane])) || (wholeAddress && now.Before(address.nextAttempt)) {
		g.refused.add(device, false, now)
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "too many failed authentication attempts from this address",
			LogFields: []any{"limit", g.MaxFailures, "key", "maxFailedLogins"},
		}
	}
	if isThrottled {
		name.next.take(lane, g.pauseOfName(address), now)
	}
	if wholeAddress {
		address.nextAttempt = now.Add(failedPause)
	}
	return nil
}

// Failed counts an authentication failure.
func (g *Connections) Failed(addr netip.AddrPort, claim Claim, now time.Time) {
	if g.MaxFailures == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	login, device := g.keysLocked(addr, claim)
	name, lane := track(&g.logins, login, func(*nameFailures) bool { return true }), g.refused.laneOf(device)
	name.seen = now
	g.refused.add(device, true, now)
	if lane == laneRepeat {
		name.repeats++
		return
	}

	address := &trackUsage(&g.addresses, Network(addr), now).failed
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
	name.next.postpone(lane, now.Add(g.pauseOfName(address)-failedPause))
}

func (g *Connections) clearFailuresLocked(addr netip.AddrPort, claim Claim) {
	if u := g.addresses[Network(addr)]; u != nil {
		u.failed = addressFailures{}
	}
	if len(g.logins)+len(g.refused) > 0 {
		login, device := g.keysLocked(addr, claim)
		delete(g.logins, login)
		g.refused.remove(device)
	}
}
