package auth

import (
	"errors"
	"strings"
	"sync/atomic"
)

// The logins that there are, as the key login names them.
const (
	LoginFile        = "file"
	LoginToken       = "jwt"
	LoginHTTP        = "http"
	LoginSignature   = "signature"
	LoginCertificate = "certificate"
	LoginAnonymous   = "anonymous"
)

// Login is one of a Chain.
type Login struct {
	Name string // one of those above
	Authenticator
}

// Chain asks logins in their order. The first one that knows the client decides.
type Chain struct {
	logins []Login
	stats  *Stats
}

// Stats counts how clients logged in, and who could not though nothing is wrong with them.
type Stats struct {
	File, Token, HTTP, Signature, Certificate, Anonymous atomic.Int64

	Busy        atomic.Int64 // too many passwords were being checked
	Unavailable atomic.Int64 // a login could not be asked
}

// NewChain returns a Chain of logins, which nobody may change afterwards.
func NewChain(logins ...Login) *Chain { return &Chain{logins, new(Stats)} }

// Beside returns another Chain, which counts with c.
func (c *Chain) Beside(logins ...Login) *Chain { return &Chain{logins, c.stats} }

// Stats returns the counters, which go on counting.
func (c *Chain) Stats() *Stats { return c.stats }

// Authenticate implements Authenticator.
func (c *Chain) Authenticate(r *Request) (Identity, Result) {
	var faults []string
	for _, l := range c.logins {
		who, result := l.Authenticate(r)
		if result != NotKnown {
			c.stats.count(l.Name, result)
			return who, result
		}
		if who.Fault != nil {
			faults = append(faults, l.Name+": "+who.Fault.Error())
		}
	}
	if faults == nil {
		return Identity{}, NotKnown
	}
	return Identity{Fault: errors.New(strings.Join(faults, "; "))}, NotKnown
}

// Begin implements Exchanger.
func (c *Chain) Begin(method string, r *Request) Exchange {
	for _, l := range c.logins {
		if x, ok := l.Authenticator.(Exchanger); ok {
			if e := x.Begin(method, r); e != nil {
				return countedExchange{e, c.stats, l.Name}
			}
		}
	}
	return nil
}

// countedExchange has the login counted.
type countedExchange struct {
	Exchange
	stats *Stats
	login string
}

// Step implements Exchange.
func (e countedExchange) Step(data []byte) (answer []byte, who Identity, result Result) {
	answer, who, result = e.Exchange.Step(data)
	e.stats.count(e.login, result)
	return answer, who, result
}

func (s *Stats) count(login string, r Result) {
	switch r {
	case Busy:
		s.Busy.Add(1)
	case KeysAway, HookAway:
		s.Unavailable.Add(1)
	case Allowed:
		s.of(login).Add(1)
	}
}

func (s *Stats) of(login string) *atomic.Int64 {
	switch login {
	case LoginFile:
		return &s.File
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
