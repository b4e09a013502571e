package api

import (
	"context"
	"net/http"
	"net/netip"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// Gate finds out who asks, and refuses what no role may do. Nothing but what it lets through reaches the API and the pages.
type Gate struct {
	accounts *operator.Accounts // nil: nobody has to log in, and only this machine may ask
	logins   logins
	origins  *http.CrossOriginProtection

	// Forwarders are the proxies whose X-Forwarded-For header is trusted, so that one client's
	// failed attempts do not lock out all others behind the same proxy. It is set before use.
	Forwarders listen.Networks
}

// NewGate makes a gate. Without accounts everybody on this machine is an operator.
func NewGate(accounts *operator.Accounts) *Gate {
	return &Gate{accounts: accounts, origins: http.NewCrossOriginProtection()}
}

// NeedsLogin reports whether people have to log in.
func (g *Gate) NeedsLogin() bool { return g.accounts != nil }

type whoKey struct{}

// WhoOf is who sent the request. Its role is operator.Nobody when he has not logged in.
func WhoOf(ctx context.Context) operator.Who {
	who, _ := ctx.Value(whoKey{}).(operator.Who)
	return who
}

// As is ctx with who.
func As(ctx context.Context, who operator.Who) context.Context {
	return context.WithValue(ctx, whoKey{}, who)
}

type validKey struct{}

// StillValid reports whether the user of a request still has the same password and role, and has
// not logged out. A handler that keeps a connection open must check it from time to time.
func StillValid(ctx context.Context) bool {
	valid, _ := ctx.Value(validKey{}).(func() bool)
	return valid == nil || valid()
}

// wrap has requests that pass reach next.
func (g *Gate) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header())
		if err := g.origins.Check(r); err != nil { // a page of somebody else's can change nothing
			(&Fault{Title: "the request comes from another site", Status: http.StatusForbidden, Detail: err.Error(), Hint: "open the console itself, at the address that its page has"}).write(w)
			return
		}
		who, valid, problem := g.identify(r)
		if problem != nil {
			if problem.Status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", `Basic realm="rocketmqtt", charset="UTF-8"`)
			}
			problem.write(w)
			return
		}
		if who.Role != operator.Nobody {
			listen.Authenticated(r.Context())
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(As(r.Context(), who), validKey{}, valid)))
	})
}

// setHeaders: no page has anything of another origin, nor is in a frame of one.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// identify also returns the function for StillValid, which may be nil.
func (g *Gate) identify(r *http.Request) (who operator.Who, valid func() bool, problem *Fault) {
	from := g.addressOf(r)
	if g.accounts == nil {
		return operator.Who{Role: operator.Operator, From: from.String()}, nil, checkLocal(r, from)
	}
	if who, ok := g.logins.find(r); ok {
		who.From = from.String()
		return who, func() bool { _, ok := g.logins.find(r); return ok }, nil
	}
	name, password, ok := r.BasicAuth()
	if !ok {
		return operator.Who{From: from.String()}, nil, nil
	}
	who, valid, answer := g.accounts.LogIn(name, password, from)
	who.From = from.String()
	return who, valid, refusedLogin(answer)
}

func (g *Gate) addressOf(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)     // the zero value is trusted nowhere
	client, _ := g.Forwarders.Client(peer, r.Header) // the proxy's own address is good enough
	return client.Addr().Unmap()
}

func refusedLogin(answer operator.Answer) *Fault {
	switch answer {
	case operator.Wrong:
		return &Fault{Title: "wrong user name or password", Status: http.StatusUnauthorized, Hint: "rocketmqtt passwd FILE USER sets a new password in the file of consoleUsers"}
	case operator.TooMany:
		return &Fault{Title: "too many logins have failed", Status: http.StatusTooManyRequests, Hint: "wait a second, and try again"}
	}
	return nil
}

// checkLocal: without a login only this machine is served, under a name of its own: a page elsewhere may give its own name this address (DNS rebinding), and a proxy may bring
// somebody else's request.
func checkLocal(r *http.Request, from netip.Addr) *Fault {
	const hint = "set consoleUsers or consolePassword, so that people log in"
	host := r.Host
	if h, _, ok := strings.Cut(host, "]"); ok {
		host = strings.TrimPrefix(h, "[")
	} else if i := strings.LastIndexByte(host, ':'); i >= 0 {
		host = host[:i]
	}
	addr, err := netip.ParseAddr(host)
	local := strings.EqualFold(host, "localhost") || err == nil && addr.IsLoopback()
	switch {
	case !from.IsLoopback():
		return &Fault{Title: "only this machine may ask without a login", Status: http.StatusForbidden, Hint: hint}
	case !local:
		return &Fault{Title: "without a login the console is at localhost only", Status: http.StatusMisdirectedRequest, Detail: "the request is for another host", Hint: "open http://localhost, or " + hint}
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		if r.Header.Get(name) != "" {
			return &Fault{Title: "a proxy has forwarded the request", Status: http.StatusForbidden, Detail: "it has the header " + name, Hint: hint}
		}
	}
	return nil
}
