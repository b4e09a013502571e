package session

import (
	"math"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"

	"github.com/cespare/xxhash/v2"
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
	r := c.authRequest(string(p.Username), p.HasUsername)
	r.HasPassword, r.Password, r.CleanStart, r.Gone = p.HasPassword, p.Password, p.CleanStart, c.hasGivenUp
	who, result := c.m.opts.Auth.Authenticate(r)
	return c.identified(who, result, p)
}

// authRequest describes the client and its connection.
func (c *Client) authRequest(user string, hasUser bool) *auth.Request {
	return &auth.Request{
		ClientID: c.id, HasUsername: hasUser, Username: user,
		Remote: c.peer.Addr, Listener: c.peer.Listener, TLS: c.peer.TLS, ProxyCommonName: c.peer.ProxyCommonName,
	}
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
	id, err := c.m.opts.Binding.ClientID(&who, c.id, len(p.ClientID) == 0)
	if err != nil {
		return &mqtt.Error{
			Code: mqtt.ClientIDNotValid, Reason: "the client ID does not belong to the user",
			Facts: []any{"err", err, "key", "bindClientId"},
		}
	}
	c.id, c.origin, c.recheck = id, xxhash.Sum64String(id), who.Recheck
	if fault := c.checkBans(c.id); fault != nil {
		return fault
	}
	c.may.Store(c.m.rules.Load().For(c.id, c.principal, who.Rules))
	c.beginJudged(who.Tags)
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
	case p != nil && p.HasUsername && !c.m.opts.TokenNames && !auth.LooksLikeToken(string(p.Username)):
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
	// next is the first second that may have clients. Certificates expire years ahead, each at its
	// own second, so due must not be searched on every tick.
	next int64
}

// watchLogin has ExpireLogins find c. It reports a login that has ended since it was looked at.
func (c *Client) watchLogin() *mqtt.Error {
	if c.loginEnds != 0 {
		c.m.expiries.add(c)
	}
	if c.loginHolds != nil && !c.loginHolds() { // a file was read again while the client waited: RecheckLogins did not see it
		return loginGone()
	}
	if c.recheck != nil {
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
	if e.due[c.loginEnds] == nil {
		e.due[c.loginEnds] = map[*Client]bool{}
	}
	e.due[c.loginEnds][c] = true
	e.next = min(e.next, c.loginEnds)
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
		c.endLogin(loginExpired())
	}
}

// RecheckLogins ends the connections whose login does not hold any more, after what logins go by has changed.
func (m *Manager) RecheckLogins() {
	for _, c := range m.allClients() {
		if c.loginHolds != nil && !c.loginHolds() {
			c.endLogin(loginGone())
		}
	}
}

// endLogin ends the connection, on any goroutine.
func (c *Client) endLogin(why *mqtt.Error) {
	c.mu.Lock()
	what, ended := refused, c.ended
	if c.live.Load() {
		what = cutOff
		code := why.Code
		if code == mqtt.Banned { // only CONNACK has that code
			code = mqtt.AdministrativeAction
		}
		c.endLocked(code, why.Reason)
	} else {
		c.refuseLocked(why.Code, why.Reason)
	}
	c.mu.Unlock()
	if !ended {
		c.report(what, why)
	}
}
