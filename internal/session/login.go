package session

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/mqtt"
)

// Why a login ends before its connection does.

func loginExpired() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "the login has expired"}
}

func loginGone() *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.NotAuthorized, Reason: "the login does not hold any more",
		Facts: []any{"hint", "its user, password, key or certificate was taken back; it may log in with new ones"},
	}
}

func (c *Client) authenticate(p *mqtt.Connect) *mqtt.Error {
	who, result := c.m.opts.Auth.Authenticate(&auth.Request{
		ClientID:    c.id,
		HasUsername: p.HasUsername,
		Username:    string(p.Username),
		HasPassword: p.HasPassword,
		Password:    p.Password,
		Remote:      c.peer.Addr,
		Listener:    c.peer.Listener,
		TLS:         c.peer.TLS,
		Gone:        c.hasGivenUp,
	})
	return c.identified(who, result, p)
}

// identified takes over who the client is. Not nil: it is refused.
func (c *Client) identified(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	c.principal, c.loginHolds = who.Principal, who.Holds
	if !who.Expires.IsZero() {
		c.loginEnds = who.Expires.Unix()
	}
	if result != auth.Allowed {
		return c.loginFault(who, result, p)
	}
	c.may.Store(c.m.rules.Load().For(c.id, c.principal, who.Rules))
	c.beginJudged()
	return nil
}

// loginFault says why a login has failed; nil: it has not. p is its CONNECT, nil when the client is connected.
func (c *Client) loginFault(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	if result == auth.Allowed {
		return nil
	}
	var facts []any
	switch {
	case who.Claimed != "":
		facts = append(facts, "claims", who.Claimed)
	case p != nil && p.HasUsername && !c.m.opts.TokenNames:
		facts = append(facts, "user", string(p.Username))
	}
	if who.Fault != nil {
		facts = append(facts, "err", who.Fault)
	}
	return &mqtt.Error{Code: loginCode(result), Reason: result.Reason(), Facts: append(facts, "hint", result.Hint())}
}

func loginCode(r auth.Result) mqtt.ReasonCode {
	switch r {
	case auth.NotAuthorized, auth.NamelessCertificate, auth.HookDenied, auth.WrongProof, auth.NoScram:
		return mqtt.NotAuthorized
	case auth.Busy:
		return mqtt.ServerBusy
	case auth.KeysAway, auth.HookAway:
		return mqtt.ServerUnavailable
	}
	return mqtt.BadUserNameOrPassword
}

// expiries are the connected clients whose login ends by itself, by the second in which it does.
type expiries struct {
	mu  sync.Mutex
	due map[int64]map[*Client]bool
}

// watchLogin has ExpireLogins find c. It reports a login that has ended since it was looked at.
func (c *Client) watchLogin() *mqtt.Error {
	if c.loginEnds != 0 {
		c.m.expiries.add(c)
	}
	if c.loginHolds != nil && !c.loginHolds() { // a file was read again while the client waited: RecheckLogins did not see it
		return loginGone()
	}
	return nil
}

func (e *expiries) add(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.due == nil {
		e.due = map[int64]map[*Client]bool{}
	}
	if e.due[c.loginEnds] == nil {
		e.due[c.loginEnds] = map[*Client]bool{}
	}
	e.due[c.loginEnds][c] = true
}

func (e *expiries) remove(c *Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.due[c.loginEnds], c)
	if len(e.due[c.loginEnds]) == 0 {
		delete(e.due, c.loginEnds)
	}
}

// before returns the clients whose login ends before that second.
func (e *expiries) before(second int64) (all []*Client) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for due, clients := range e.due {
		if due >= second {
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
		c.endLogin(loginExpired())
	}
}

// RecheckLogins ends the connections whose login does not hold any more, after what logins go by has changed.
func (m *Manager) RecheckLogins() {
	var gone []*Client
	m.mu.Lock()
	for _, c := range m.clients {
		if c.loginHolds != nil && !c.loginHolds() {
			gone = append(gone, c)
		}
	}
	m.mu.Unlock()
	for _, c := range gone {
		c.endLogin(loginGone())
	}
}

// endLogin ends the connection, on any goroutine.
func (c *Client) endLogin(why *mqtt.Error) {
	c.mu.Lock()
	what, ended := refused, c.ended
	if c.live.Load() {
		what = cutOff
		c.endLocked(why.Code, why.Reason)
	} else {
		c.refuseLocked(why.Code, why.Reason)
	}
	c.mu.Unlock()
	if !ended {
		c.report(what, why)
	}
}
