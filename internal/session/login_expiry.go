package session

import (
	"math"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// expiries holds the connected clients whose credentials expire, indexed by the Unix second of the
// expiry.
type expiries struct {
	mu  sync.Mutex
	due map[int64]map[*Client]bool
	// next is the earliest second at which any credentials may expire. It avoids scanning the due
	// map on every tick. The map can be large, because certificates expire years ahead and each at
	// a different second.
	next int64
}

// watchLogin registers c so that its credentials are rechecked periodically and it is disconnected
// when they expire. It returns an error if the credentials have been revoked or the client has been
// banned since authentication.
func (c *Client) watchLogin() *mqtt.Error {
	if c.login.expiresAt != 0 {
		c.m.expiries.add(c)
	}
	if c.listed {
		c.m.listed.add(c)
	}
	// RecheckLogins misses a client whose CONNECT was still pending when a file was reloaded
	if c.login.stillValid != nil && !c.login.stillValid() {
		return credentialsRevoked()
	}
	if c.login.recheck() != nil {
		c.m.rechecks.schedule(c)
	}
	return c.checkLoginBans() // DisconnectBanned could not see the client until now
}

func (e *expiries) add(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.due == nil {
		e.due = map[int64]map[*Client]bool{}
	}
	if e.due[c.login.expiresAt] == nil {
		e.due[c.login.expiresAt] = map[*Client]bool{}
	}
	e.due[c.login.expiresAt][c] = true
	e.next = min(e.next, c.login.expiresAt)
}

func (e *expiries) remove(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.due[c.login.expiresAt], c)
	if len(e.due[c.login.expiresAt]) == 0 {
		delete(e.due, c.login.expiresAt)
	}
}

// before returns the clients whose credentials expire before the given Unix second.
func (e *expiries) before(second int64) (all []*Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if second <= e.next {
		return nil
	}
	e.next = math.MaxInt64
	for due, clients := range e.due {
		if due >= second {
			e.next = min(e.next, due)
			continue
		}
		for c := range clients {
			all = append(all, c)
		}
	}
	return all
}

// ExpireLogins disconnects the clients whose credentials expired before now.
func (m *Manager) ExpireLogins(now time.Time) {
	for _, c := range m.expiries.before(now.Unix()) {
		c.login.endLogin(credentialsExpired())
	}
}

// RecheckLogins disconnects the clients whose credentials are no longer valid. Call it after a
// source of credentials, such as the password file, has changed.
func (m *Manager) RecheckLogins() { recheckLogins(m.allClients()) }

func recheckLogins(clients []*Client) {
	for _, c := range clients {
		if c.login.stillValid != nil && !c.login.stillValid() {
			c.login.endLogin(credentialsRevoked())
		}
	}
}
