package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"

	"github.com/cespare/xxhash/v2"
)

// login authenticates a client, and remembers for how long the result holds.
type login struct {
	*link
	authz *authorizer

	// These fields are set while CONNECT is handled.
	loginEnds  int64         // auth.Identity.Expires in Unix seconds, or 0
	loginHolds func() bool   // auth.Identity.Holds
	recheck    *auth.Recheck // auth.Identity.Recheck
	enhanced   *enhanced     // nil if CONNECT named no authentication method
}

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

func (li *login) authenticate(p *mqtt.Connect) *mqtt.Error {
	r := li.authRequest(string(p.Username), p.HasUsername)
	r.HasPassword, r.Password, r.CleanStart, r.Gone = p.HasPassword, p.Password, p.CleanStart, li.hasGivenUp
	who, result := li.env.opts.Auth.Authenticate(r)
	return li.identified(who, result, p)
}

// identified takes over who the client is. Not nil: it is refused.
func (li *login) identified(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	li.principal, li.loginHolds = who.Principal, who.Holds
	if !who.Expires.IsZero() {
		li.loginEnds = who.Expires.Unix()
	}
	if result != auth.Allowed {
		return li.loginFault(who, result, p)
	}
	id, err := li.env.opts.Binding.ClientID(&who, li.id, len(p.ClientID) == 0)
	if err != nil {
		return &mqtt.Error{
			Code: mqtt.ClientIDNotValid, Reason: "the client ID does not belong to the user",
			Facts: []any{"err", err, "key", "bindClientId"},
		}
	}
	li.id, li.origin, li.recheck = id, xxhash.Sum64String(id), who.Recheck
	if fault := li.checkBans(li.id); fault != nil {
		return fault
	}
	li.authz.may.Store(li.env.rules.Load().For(li.id, li.principal, who.Rules))
	li.authz.beginJudged(who.Tags)
	return nil
}

// loginFault says why a login has failed; nil: it has not. p is its CONNECT, nil when the client is connected.
func (li *login) loginFault(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	if result == auth.Allowed {
		return nil
	}
	var facts []any
	switch {
	case who.Claimed != "":
		facts = append(facts, "claims", who.Claimed)
	case p != nil && p.HasUsername && !li.env.opts.TokenNames && !auth.LooksLikeToken(string(p.Username)):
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

// endLogin ends the connection, on any goroutine.
func (li *login) endLogin(why *mqtt.Error) {
	li.mu.Lock()
	what, ended := refused, li.hasEnded()
	if li.isLive() {
		what = cutOff
		code := why.Code
		if code == mqtt.Banned { // only CONNACK has that code
			code = mqtt.AdministrativeAction
		}
		li.endLocked(code, why.Reason)
	} else {
		li.refuseLocked(why.Code, why.Reason)
	}
	li.mu.Unlock()
	if !ended {
		li.report(what, why)
	}
}

// loggedIn counts the result of an authentication, which succeeded if fault is nil. A non-nil result
// refuses the client.
func (li *login) loggedIn(fault *mqtt.Error) *mqtt.Error {
	if fault == nil {
		return li.env.connections.Authenticated(li.limitKey(), li.env.opts.Now())
	}
	if refusal(fault.Code) == RefusedLogin && fault.Code != mqtt.Banned {
		li.env.connections.Failed(li.peer.Addr, li.env.opts.Now())
	}
	return fault
}
