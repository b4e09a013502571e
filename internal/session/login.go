package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"

	"github.com/cespare/xxhash/v2"
)

// login authenticates a client and tracks how long the result stays valid.
type login struct {
	*link
	authz *authorizer

	// These fields are set while CONNECT is handled.
	expiresAt  int64       // auth.Identity.Expires in Unix seconds, or 0
	stillValid func() bool // auth.Identity.StillValid
	checks     rare[loginChecks]
	enhanced   *enhanced // nil if CONNECT named no authentication method
}

// loginChecks holds the parts of an auth.Identity that only some methods set.
type loginChecks struct {
	recheck *auth.Recheck
	isOld   func() bool
}

func (li *login) recheck() *auth.Recheck { return li.checks.get().recheck }

// usesOldPassword takes the lock of the list of users, so the caller must not hold mu.
func (li *login) usesOldPassword() bool {
	isOld := li.checks.get().isOld
	return isOld != nil && isOld()
}

// credentialsExpired returns the reason for disconnecting a client whose credentials have expired.

func credentialsExpired() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "the credentials have expired"}
}

func credentialsRevoked() *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.NotAuthorized, Reason: "the credentials are no longer valid",
		LogFields: []any{"hint", "the user, password, key or certificate was revoked; the client can reconnect with new credentials"},
	}
}

func (li *login) authenticate(p *mqtt.Connect) *mqtt.Error {
	r := li.authRequest(string(p.Username), p.HasUsername)
	r.HasPassword, r.Password, r.CleanStart, r.Gone = p.HasPassword, p.Password, p.CleanStart, li.hasGivenUp
	r.WaitUntil = li.waitUntil()
	who, result := li.env.opts.Auth.Authenticate(r)
	return li.identified(who, result, p)
}

// identified applies the result of authentication: it sets the client's identity and builds its
// permissions. A non-nil result refuses the CONNECT.
func (li *login) identified(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	// Every method ends here, and a login function or a server may accept any name.
	if result == auth.Allowed && auth.IsReserved(who.Principal) {
		who, result = auth.Identity{Err: errors.New("the user name is reserved")}, auth.BadCredentials
	}

	li.principal, li.stillValid, li.listed = who.Principal, who.StillValid, who.Listed
	if !who.Expires.IsZero() {
		li.expiresAt = who.Expires.Unix()
	}
	if result != auth.Allowed {
		return li.loginFault(who, result, p)
	}
	id, err := li.policy.Binding.ClientID(&who, li.id, len(p.ClientID) == 0)
	if err != nil {
		return &mqtt.Error{
			Code: mqtt.ClientIDNotValid, Reason: "the client ID does not belong to the user",
			LogFields: []any{"err", err, "key", "bindClientId"},
		}
	}
	li.id, li.origin = id, xxhash.Sum64String(id)
	if who.Recheck != nil || who.IsOld != nil {
		*li.checks.edit() = loginChecks{who.Recheck, who.IsOld}
	}
	if fault := li.checkLoginBans(); fault != nil {
		return fault
	}
	li.authz.perms.Store(li.policy.rules.Load().For(li.id, li.principal, who.Rules))
	li.authz.initRemote(who.Tags)
	return nil
}

// loginFault converts a failed authentication into an error, and returns nil for a successful one.
// p is the CONNECT, or nil during reauthentication.
func (li *login) loginFault(who auth.Identity, result auth.Result, p *mqtt.Connect) *mqtt.Error {
	if result == auth.Allowed {
		return nil
	}
	var facts []any
	switch {
	case who.ClaimedUser != "":
		facts = append(facts, "claims", who.ClaimedUser)
	case p != nil && p.HasUsername && !li.env.opts.TokenInUsername && !auth.LooksLikeToken(string(p.Username)):
		facts = append(facts, "user", string(p.Username))
	}
	if who.Err != nil {
		facts = append(facts, "err", who.Err)
	}
	facts = append(facts, "hint", auth.HintOf(who.Err, result.Hint()))
	isDeleted := errors.Is(who.Err, auth.ErrUserDeleted)
	return &mqtt.Error{Code: loginCode(result), Reason: result.Reason(), LogFields: facts, Intended: isDeleted}
}

func loginCode(r auth.Result) mqtt.ReasonCode {
	switch r {
	case auth.NotAuthorized, auth.NamelessCertificate, auth.NoUsername, auth.HookDenied, auth.WrongProof, auth.NoScram:
		return mqtt.NotAuthorized
	case auth.Busy:
		return mqtt.ServerBusy
	case auth.KeysUnavailable, auth.HookUnavailable, auth.UsersUnavailable:
		return mqtt.ServerUnavailable
	}
	return mqtt.BadUserNameOrPassword
}

// endLogin disconnects the client, or refuses it if CONNACK has not been sent yet. Any goroutine
// may call it.
func (li *login) endLogin(why *mqtt.Error) {
	li.mu.Lock()
	msg, ended := msgRefused, li.hasEnded()
	if li.isLive() {
		msg = msgDisconnected
		code := why.Code
		if code == mqtt.Banned { // Banned is only valid in CONNACK
			code = mqtt.AdministrativeAction
		}
		li.endLocked(code, why.Reason)
	} else {
		li.refuseLocked(why)
	}
	li.mu.Unlock()
	if !ended {
		li.report(msg, why)
	}
}

// claim returns the names under which the failures of a CONNECT are counted.
func (li *login) claim(p *mqtt.Connect) limit.Claim {
	switch user := string(p.Username); {
	case p.HasAuthMethod:
		return limit.Claim{User: auth.ScramName(p.AuthData)}
	case user == "":
		r := auth.Request{TLS: li.peer.TLS, ProxyCommonName: li.peer.ProxyCommonName}
		return limit.Claim{User: r.CommonName()}
	case user == li.env.opts.Limits.FleetUser:
		return limit.Claim{User: user, Device: &limit.Device{Listener: li.peer.Listener, ClientID: p.ClientID, Password: p.Password}}
	default:
		return limit.Claim{User: user}
	}
}

// countAuthResult applies the rate limits to the result of an authentication, which succeeded if
// fault is nil. A non-nil result refuses the client.
func (li *login) countAuthResult(claim limit.Claim, fault *mqtt.Error) *mqtt.Error {
	if fault == nil {
		return li.env.connections.Authenticated(li.limitKey(), claim, li.env.opts.Now())
	}
	if refusal(fault.Code) == RefusedLogin && fault.Code != mqtt.Banned {
		li.env.connections.Failed(li.peer.Addr, claim, li.env.opts.Now())
	}
	return fault
}
