// Package limit holds the rate limits and quotas that keep one client, address or user from taking
// resources from the others. It never reads the clock itself, so callers pass in the current time.
package limit

import (
	"hash/maphash"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Quota limits the clients of one address or of one user. A zero field means no limit.
type Quota struct {
	Connections int // concurrent connections
	ConnectRate int // CONNECTs per second, averaged over connectBurst
}

const (
	// connectBurst is the period over which the connect rate is averaged. It is long enough to let
	// a whole fleet behind one address reconnect at once.
	connectBurst = 100 * time.Second
	// idleAfter is how long an address or user without connections is remembered.
	idleAfter = 2 * connectBurst
	// maxTracked limits the number of tracked addresses, and separately of users and of failed
	// logins. At the limit, idle entries are evicted early.
	maxTracked = 100_000
)

// Connections enforces quotas per address and per user. Its methods are safe for concurrent use. A
// non-nil error is the reason for refusing the CONNECT.
type Connections struct {
	Address, User Quota
	// MaxFailures is the number of consecutive authentication failures after which attempts are
	// throttled; see failures.go. Zero means no limit.
	MaxFailures int
	// Shares limits each user to its share of a Pool. It may be nil.
	Shares *fair.Switch

	mu        sync.Mutex
	addresses map[netip.Addr]*usage
	users     map[string]*usage
	pruned    time.Time

	logins  map[loginKey]*nameFailures // only names that have failed
	refused refusals
	seed    maphash.Seed
	streaks uint64 // the last value of addressFailures.streak
}

// Client identifies a connection. User is empty for an anonymous client.
type Client struct {
	Addr netip.AddrPort
	User string
	Pool *Pool // may be nil
	Slot *Slot
}

// Slot records whether a connection is counted against the quotas, and in its pools.
// Connections.mu guards it.
type Slot struct{ taken, joined bool }

type usage struct {
	connections int
	seen        time.Time
	// the time by which the CONNECTs so far would have been spread out at the allowed rate
	due    time.Time
	failed addressFailures
}

// Network returns the address that a client is counted under. For IPv6 this is its /64 network,
// because a single host can use every address in it.
func Network(a netip.AddrPort) netip.Addr {
	addr := a.Addr().Unmap().WithZone("")
	if addr.Is6() {
		if net, err := addr.Prefix(64); err == nil {
			return net.Addr()
		}
	}
	return addr
}

// track returns the entry for key, creating it if necessary.
func track[K comparable, V any](all *map[K]*V, key K, mayEvict func(*V) bool) *V {
	if *all == nil {
		*all = map[K]*V{}
	}
	v := (*all)[key]
	if v == nil {
		if len(*all) >= maxTracked {
			evictOne(*all, mayEvict)
		}
		v = new(V)
		(*all)[key] = v
	}
	return v
}

// trackUsage is like track, but keeps the entries that have connections.
func trackUsage[K comparable](all *map[K]*usage, key K, now time.Time) *usage {
	u := track(all, key, func(u *usage) bool { return u.connections == 0 })
	u.seen = now
	return u
}

// evictOne samples a few entries and deletes the first one that may be evicted.
func evictOne[K comparable, V any](all map[K]*V, mayEvict func(*V) bool) {
	left := 16
	for key, v := range all {
		if mayEvict(v) {
			delete(all, key)
			return
		}
		left--
		if left == 0 {
			return
		}
	}
}

// Prune deletes idle entries. It scans them rarely, so it is cheap to call often.
func (g *Connections) Prune(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.pruned) < connectBurst {
		return
	}
	g.pruned = now
	maps.DeleteFunc(g.addresses, func(_ netip.Addr, u *usage) bool { return u.idle(now) })
	maps.DeleteFunc(g.users, func(_ string, u *usage) bool { return u.idle(now) })
	maps.DeleteFunc(g.logins, func(_ loginKey, f *nameFailures) bool { return now.Sub(f.seen) > idleAfter })
	g.refused.prune(now)
}

func (u *usage) idle(now time.Time) bool { return u.connections == 0 && now.Sub(u.seen) > idleAfter }

// allowConnect counts a CONNECT and reports whether it is within the rate.
func (u *usage) allowConnect(now time.Time, rate int) bool {
	if rate == 0 {
		return true
	}
	due := u.due
	if due.Before(now) {
		due = now
	}
	due = due.Add(time.Second / time.Duration(rate))
	if due.Sub(now) > connectBurst {
		return false
	}
	u.due = due
	return true
}

// reaches reports whether the number of connections in u has reached the limit. u may be nil, and a
// limit of 0 means no limit.
func (u *usage) reaches(limit int) bool { return u != nil && limit != 0 && u.connections >= limit }

// Attempt counts a CONNECT from addr before it is authenticated.
func (g *Connections) Attempt(addr netip.AddrPort, claim Claim, now time.Time) *mqtt.Error {
	if g.Address.ConnectRate == 0 && g.MaxFailures == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	u := trackUsage(&g.addresses, Network(addr), now)
	if g.MaxFailures != 0 {
		if fault := g.throttleLocked(&u.failed, addr, claim, now); fault != nil {
			return fault
		}
	}
	if !u.allowConnect(now, g.Address.ConnectRate) {
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "the connect rate limit for this address was exceeded",
			LogFields: []any{"limit", g.Address.ConnectRate, "key", "maxConnectRatePerAddress"},
		}
	}
	return nil
}

// Authenticated counts a CONNECT against the rate limit of the client's user, and resets the
// failures of its address and of the name that it has claimed.
func (g *Connections) Authenticated(c Client, claim Claim, now time.Time) *mqtt.Error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if rate := g.User.ConnectRate; rate != 0 && c.User != "" && !trackUsage(&g.users, c.User, now).allowConnect(now, rate) {
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "the connect rate limit for this user was exceeded",
			LogFields: []any{"limit", rate, "key", "maxConnectRatePerUser"},
		}
	}
	g.clearFailuresLocked(c.Addr, claim)
	return nil
}

// Acquire checks the connection quotas, and counts the connection until Release is called.
func (g *Connections) Acquire(c Client, now time.Time) *mqtt.Error {
	if g.Address.Connections == 0 && g.User.Connections == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if fault := g.checkLocked(c, false, false); fault != nil {
		return fault
	}
	trackUsage(&g.addresses, Network(c.Addr), now).connections++
	if c.User != "" {
		trackUsage(&g.users, c.User, now).connections++
	}
	c.Slot.taken = true
	return nil
}

// CheckTakeover returns the error that Acquire would return for c after the old connection has been
// released. Both connections belong to the same user.
func (g *Connections) CheckTakeover(c, old Client) *mqtt.Error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.checkLocked(c, old.Slot.taken && Network(old.Addr) == Network(c.Addr), old.Slot.taken && old.User == c.User)
}

func (g *Connections) checkLocked(c Client, skipAddress, skipUser bool) *mqtt.Error {
	if limit := g.Address.Connections; !skipAddress && g.addresses[Network(c.Addr)].reaches(limit) {
		return &mqtt.Error{
			Code: mqtt.QuotaExceeded, Reason: "too many connections from this address",
			LogFields: []any{"limit", limit, "key", "maxConnPerAddress"},
		}
	}
	if limit := g.User.Connections; !skipUser && g.users[c.User].reaches(limit) {
		return &mqtt.Error{
			Code: mqtt.QuotaExceeded, Reason: "too many connections for this user",
			LogFields: []any{"limit", limit, "key", "maxConnPerUser"},
		}
	}
	return nil
}

// Release undoes Join and Acquire, as far as they have counted the connection.
func (g *Connections) Release(c Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.Slot.joined {
		c.Slot.joined = false
		c.Pool.add(c.User, -1)
	}

	if !c.Slot.taken {
		return
	}
	c.Slot.taken = false
	g.addresses[Network(c.Addr)].connections--
	if c.User != "" {
		g.users[c.User].connections--
	}
}
