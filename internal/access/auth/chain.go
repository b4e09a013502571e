package auth

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
)

// The names of the authentication methods, as used in the login setting.
const (
	LoginFile        = "file"
	LoginUsers       = "users"
	LoginPassword    = "password"
	LoginToken       = "jwt"
	LoginHTTP        = "http"
	LoginSignature   = "signature"
	LoginCertificate = "certificate"
	LoginAnonymous   = "anonymous"
	// LoginFunction belongs to a program that embeds the broker. No setting can name it.
	LoginFunction = "function"
)

// Method is a named authentication method in a Chain.
type Method struct {
	Name string // one of the Login constants
	Authenticator
}

// Chain tries authentication methods in order. The first method that recognizes the client decides.
type Chain struct {
	methods atomic.Pointer[[]Method]
	stats   *Stats
}

// Stats counts successful authentications by method, and clients that were refused because of a
// server-side problem.
type Stats struct {
	File, Users, Token, HTTP, Signature, Certificate, Anonymous atomic.Int64

	Busy        atomic.Int64 // too many clients were authenticating at once
	Unavailable atomic.Int64 // an authentication server, its keys or the users were unavailable
}

// NewChain returns a Chain of the given methods. The caller must not modify them afterwards.
func NewChain(methods ...Method) *Chain { return (&Chain{stats: new(Stats)}).WithMethods(methods...) }

// WithMethods returns a new Chain of the given methods that shares c's counters.
func (c *Chain) WithMethods(methods ...Method) *Chain {
	next := &Chain{stats: c.stats}
	next.SetMethods(methods...)
	return next
}

// SetMethods replaces the methods. It may be called while the chain is in use.
func (c *Chain) SetMethods(methods ...Method) { c.methods.Store(&methods) }

// Stats returns the live counters.
func (c *Chain) Stats() *Stats { return c.stats }

// Method returns the method with the given name, or nil.
func (c *Chain) Method(name string) Authenticator {
	for _, l := range *c.methods.Load() {
		if l.Name == name {
			return l.Authenticator
		}
	}
	return nil
}

// MethodNames returns the names of the methods, in order.
func (c *Chain) MethodNames() (names []string) {
	for _, l := range *c.methods.Load() {
		names = append(names, l.Name)
	}
	return names
}

// Authenticate implements Authenticator.
func (c *Chain) Authenticate(r *Request) (Identity, Result) {
	methods := *c.methods.Load()
	who, result, by := decide(methods, r)
	if result == NotKnown {
		who.Err = explainSDKSuffix(r.Username, who.Err)
	}

	// Every password method hashes once, so that timing does not reveal which of them has the user.
	// Decoys run only after a refusal, so the clients of one method never pay for another's hashes.
	for _, l := range methods {
		m, hasHashes := l.Authenticator.(passwordMethod)
		mustHideUser := result.Reason() == wrongCredentials && r.HasUsername
		if hasHashes && mustHideUser && l.Name != by && m.decoy(r) {
			who, result = Identity{}, Busy // as a user who exists would have been
		}
	}

	c.stats.count(by, result)
	return who, result
}

// decide returns the answer and the name of the first method that recognizes the client.
func decide(methods []Method, r *Request) (who Identity, result Result, by string) {
	var errs []string
	unavailable := false // a later method can still admit the client, but not refuse it for good
	deleted := false
	for i, l := range methods {
		if m, ok := l.Authenticator.(passwordMethod); ok {
			who, result = m.verify(r)
		} else {
			who, result = l.Authenticate(r)
		}

		isRefusal := result != NotKnown && result != Allowed && result != Busy
		switch {
		case result == UsersUnavailable:
			unavailable = true
		case isRefusal && unavailable: // the list might have admitted the client
			return Identity{}, UsersUnavailable, LoginUsers
		case result == WrongPassword:
			return who.explainPrecedence(r.Username, l, methods[i+1:]), result, l.Name
		case result != NotKnown:
			return who.yieldToEarlier(methods), result, l.Name
		case errors.Is(who.Err, ErrUserDeleted):
			deleted = true
		case who.Err != nil:
			errs = append(errs, l.Name+": "+who.Err.Error())
		}
	}

	switch {
	case unavailable:
		return Identity{}, UsersUnavailable, LoginUsers
	case deleted:
		return Identity{Err: fmt.Errorf("%s: %w", strings.Join(append(errs, LoginUsers), "; "), ErrUserDeleted)}, NotKnown, ""
	case errs == nil:
		return Identity{}, NotKnown, ""
	}
	return Identity{Err: errors.New(strings.Join(errs, "; "))}, NotKnown, ""
}

// MayAdmit reports whether a client could authenticate as the given principal, and whether it could
// then have Identity.Rules. Both are true if that cannot be known without its credentials.
func (c *Chain) MayAdmit(principal string) (admits, withRules bool) {
	for _, l := range *c.methods.Load() {
		switch m := l.Authenticator.(type) {
		case *Anonymous:
			admits = admits || principal == "" || m.TrustUsername
		case passwordMethod:
			admits = admits || m.Has(principal)
		case *Signature:
			admits = admits || principal == m.Username
		case *SingleUser:
			admits = admits || principal == m.Username
		case loginFunction:
			admits = true
		case *Certificate:
			admits = admits || principal != ""
		default:
			return true, true
		}
	}
	return admits, false
}

// Begin implements Exchanger.
func (c *Chain) Begin(method string, r *Request) Exchange {
	var methods []passwordMethod
	all := *c.methods.Load()
	for _, l := range all {
		if m, ok := l.Authenticator.(passwordMethod); ok {
			methods = append(methods, m)
		}
	}
	if e := beginScram(method, r, nil, methods...); e != nil {
		return chainExchange{e, all, c.stats}
	}
	return nil
}

// chainExchange is an Exchange with the methods of a Chain. It records its result in Stats.
type chainExchange struct {
	Exchange
	methods []Method
	stats   *Stats
}

// Step implements Exchange.
func (e chainExchange) Step(data []byte) (answer []byte, who Identity, result Result) {
	answer, who, result = e.Exchange.Step(data)
	login := LoginFile
	if who.isStored {
		login = LoginUsers
	}
	e.stats.count(login, result)
	return answer, who.yieldToEarlier(e.methods), result
}

func (s *Stats) count(login string, r Result) {
	switch r {
	case Busy:
		s.Busy.Add(1)
	case KeysUnavailable, HookUnavailable, UsersUnavailable:
		s.Unavailable.Add(1)
	case Allowed:
		if login != LoginFunction { // the program sees each of these itself
			s.of(login).Add(1)
		}
	}
}

func (s *Stats) of(login string) *atomic.Int64 {
	switch login {
	case LoginFile, LoginPassword:
		return &s.File
	case LoginUsers:
		return &s.Users
	case LoginToken:
		return &s.Token
	case LoginHTTP:
		return &s.HTTP
	case LoginSignature:
		return &s.Signature
	case LoginCertificate:
		return &s.Certificate
	}
	return &s.Anonymous
}
