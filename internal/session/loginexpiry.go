package session

import (
	"math"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// expiries are the connected clients whose login ends by itself, by the second in which it does.
type expiries struct {
	mu  sync.Mutex
	due map[int64]map[*Client]bool
	// next is the first second that may have clients. Certificates expire years ahead, each at its
	// own second, so due must not be searched on every tick.
	next int64
}

// watchLogin has ExpireLogins find c. It reports a login that has ended since it was looked at.
func (c *Client) watchLogin() *mqtt.Error {
	if c.login.loginEnds != 0 {
		c.m.expiries.add(c)
	}
	if c.login.loginHolds != nil && !c.login.loginHolds() { // a file was read again while the client waited: RecheckLogins did not see it
		return loginGone()
	}
	if c.login.recheck != nil {
		c.m.rechecks.schedule(c)
	}
	return c.checkBans(c.id) // DisconnectBanned could not see the client until now
}

func (e *expiries) add(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.due == nil {
		e.due = map[int64]map[*Client]bool{}
	}
	if e.due[c.login.loginEnds] == nil {
		e.due[c.login.loginEnds] = map[*Client]bool{}
	}
	e.due[c.login.loginEnds][c] = true
	e.next = min(e.next, c.login.loginEnds)
}

func (e *expiries) remove(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.due[c.login.loginEnds], c)
	if len(e.due[c.login.loginEnds]) == 0 {
		delete(e.due, c.login.loginEnds)
	}
}

// before returns the clients whose login ends before that second.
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

// ExpireLogins ends the connections whose login ends before now.
func (m *Manager) ExpireLogins(now time.Time) {
	for _, c := range m.expiries.before(now.Unix()) {
		c.login.endLogin(loginExpired())
	}
}

// RecheckLogins ends the connections whose login does not hold any more, after what logins go by has changed.
func (m *Manager) RecheckLogins() {
	for _, c := range m.allClients() {
		if c.login.loginHolds != nil && !c.login.loginHolds() {
			c.login.endLogin(loginGone())
		}
	}
}
