package session

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Quota bounds what the clients of one address, or of one user, take from the others. 0: no bound.
type Quota struct {
	Connections int // at a time
	ConnectRate int // a second, on average over connectBurst
}

const (
	// connectBurst is the time over which connects are counted: a fleet that comes back at once is no fault of anybody's.
	connectBurst = 100 * time.Second
	// failedPause is how often a login is looked at from an address where too many have failed. A device with a wrong password tries three times a second: its neighbours still get in.
	failedPause = 100 * time.Millisecond
	// idleAfter is when an address or user without a connection is forgotten.
	idleAfter = 2 * connectBurst
	// mostIdle is how many addresses, or users, are remembered. Beyond it one without a connection is forgotten earlier, and begins anew.
	mostIdle = 100_000
)

// guard counts what addresses and users do.
type guard struct {
	mu        sync.Mutex
	addresses map[netip.Addr]*usage
	users     map[string]*usage
	tidied    time.Time
}

// usage is what one address or user does.
type usage struct {
	connections int
	seen        time.Time // when it was counted last
	due         time.Time // when all connects so far would have come, had they come at the rate that is allowed
	failed      int       // logins in a row
	next        time.Time // when the next login is looked at, after too many have failed
}

// home is the address that a client is counted under: of IPv6 the network, since a host has all of it.
func home(a netip.AddrPort) netip.Addr {
	addr := a.Addr().Unmap().WithZone("")
	if addr.Is6() {
		if net, err := addr.Prefix(64); err == nil {
			return net.Addr()
		}
	}
	return addr
}

// of returns the usage under a key, which it makes when there is none.
func of[K comparable](all *map[K]*usage, key K, now time.Time) *usage {
	if *all == nil {
		*all = map[K]*usage{}
	}
	u := (*all)[key]
	if u == nil {
		if len(*all) >= mostIdle {
			forgetIdle(*all)
		}
		u = &usage{}
		(*all)[key] = u
	}
	u.seen = now
	return u
}

// forgetIdle forgets one without a connection, if there is one among a few.
func forgetIdle[K comparable](all map[K]*usage) {
	left := 16
	for key, u := range all {
		if u.connections == 0 {
			delete(all, key)
			return
		}
		if left--; left == 0 {
			return
		}
	}
}

// tidy forgets those that have done nothing for long. It is called often, and looks seldom.
func (g *guard) tidy(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.tidied) < connectBurst {
		return
	}
	g.tidied = now
	maps.DeleteFunc(g.addresses, func(_ netip.Addr, u *usage) bool { return u.idle(now) })
	maps.DeleteFunc(g.users, func(_ string, u *usage) bool { return u.idle(now) })
}

func (u *usage) idle(now time.Time) bool { return u.connections == 0 && now.Sub(u.seen) > idleAfter }

// connects counts a connect, and reports whether it is within the rate.
func (u *usage) connects(now time.Time, rate int) bool {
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

// admitAddress is asked before the login of a client is looked at. Not nil: it is not.
func (c *Client) admitAddress() *mqtt.Error {
	limits, g, now := &c.m.opts.Limits, &c.m.guard, time.Now()
	if limits.Address.ConnectRate == 0 && limits.FailedLogins == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	u := of(&g.addresses, home(c.peer.Addr), now)
	if limits.FailedLogins != 0 && u.failed >= limits.FailedLogins {
		if now.Before(u.next) {
			return &mqtt.Error{Code: mqtt.ConnectionRateExceeded, Reason: "too many logins from its address have failed", Facts: []any{"limit", limits.FailedLogins, "key", "maxFailedLogins"}}
		}
		u.next = now.Add(failedPause)
	}
	if !u.connects(now, limits.Address.ConnectRate) {
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "there are too many connects a second of its address",
			Facts: []any{"limit", limits.Address.ConnectRate, "key", "maxConnectRatePerAddress"},
		}
	}
	return nil
}

// loggedIn is told how a login ended; fault is nil when it succeeded. Not nil: the client is refused.
func (c *Client) loggedIn(fault *mqtt.Error) *mqtt.Error {
	limits, g, now := &c.m.opts.Limits, &c.m.guard, time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case fault != nil && refusal(fault.Code) == RefusedLogin && fault.Code != mqtt.Banned && limits.FailedLogins != 0:
		of(&g.addresses, home(c.peer.Addr), now).failed++
	case fault != nil:
	case limits.User.ConnectRate != 0 && c.principal != "" && !of(&g.users, c.principal, now).connects(now, limits.User.ConnectRate):
		return &mqtt.Error{
			Code: mqtt.ConnectionRateExceeded, Reason: "there are too many connects a second of its user",
			Facts: []any{"limit", limits.User.ConnectRate, "key", "maxConnectRatePerUser"},
		}
	default:
		if u := g.addresses[home(c.peer.Addr)]; u != nil {
			u.failed = 0
		}
	}
	return fault
}

// countConnection counts the connection of a client that has claimed its client ID, by when an
// older connection of the client has ended. A non-nil result means that there are too many.
func (c *Client) countConnection() *mqtt.Error {
	limits, g := &c.m.opts.Limits, &c.m.guard
	if limits.Address.Connections == 0 && limits.User.Connections == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if fault := c.checkConnectionQuotaLocked(nil); fault != nil {
		return fault
	}
	now := time.Now()
	of(&g.addresses, home(c.peer.Addr), now).connections++
	if c.principal != "" {
		of(&g.users, c.principal, now).connections++
	}
	c.counted = true
	return nil
}

// checkConnectionQuota reports whether there would be too many connections if c took the place of
// replaced, a connection of the same user.
func (c *Client) checkConnectionQuota(replaced *Client) *mqtt.Error {
	c.m.guard.mu.Lock()
	defer c.m.guard.mu.Unlock()
	if !replaced.counted {
		replaced = nil
	}
	return c.checkConnectionQuotaLocked(replaced)
}

func (c *Client) checkConnectionQuotaLocked(replaced *Client) *mqtt.Error {
	limits, g, address := &c.m.opts.Limits, &c.m.guard, home(c.peer.Addr)
	sameAddress := replaced != nil && home(replaced.peer.Addr) == address
	if limit := limits.Address.Connections; !sameAddress && g.addresses[address].reaches(limit) {
		return &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "there are too many connections of its address", Facts: []any{"limit", limit, "key", "maxConnPerAddress"}}
	}
	if limit := limits.User.Connections; replaced == nil && g.users[c.principal].reaches(limit) {
		return &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "there are too many connections of its user", Facts: []any{"limit", limit, "key", "maxConnPerUser"}}
	}
	return nil
}

// reaches reports whether u, which may be nil, has limit connections. A limit of 0 is no limit.
func (u *usage) reaches(limit int) bool { return u != nil && limit != 0 && u.connections >= limit }

// uncountConnection takes back what countConnection has counted.
func (c *Client) uncountConnection() {
	if !c.counted {
		return
	}
	g := &c.m.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	c.counted = false
	g.addresses[home(c.peer.Addr)].connections--
	if c.principal != "" {
		g.users[c.principal].connections--
	}
}
