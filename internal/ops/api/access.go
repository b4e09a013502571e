package api

import (
	"context"
	"net/http"
	"net/netip"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// AccessControl identifies the caller of each request, and rejects requests that no role may make,
// such as cross-site ones. Every request on the console port passes through it before it reaches
// the API or the pages.
type AccessControl struct {
	accounts *operator.Accounts // nil if there is no login and only local requests are served
	logins   logins
	origins  *http.CrossOriginProtection

	// Forwarders are the proxies whose X-Forwarded-For header is trusted, so that one client's
	// failed attempts do not lock out all others behind the same proxy. Their PrefixHeader is
	// trusted too. The field must be set before the AccessControl is used.
	Forwarders listen.Networks
}

// NewAccessControl returns an AccessControl. If accounts is nil, every local caller is an operator.
func NewAccessControl(accounts *operator.Accounts) *AccessControl {
	return &AccessControl{accounts: accounts, origins: http.NewCrossOriginProtection()}
}

// NeedsLogin reports whether users have to log in.
func (ac *AccessControl) NeedsLogin() bool { return ac.accounts != nil }

type validKey struct{}

// StillValid reports whether the user of a request still has the same password and role, and has
// not logged out. A handler that keeps a connection open must check it from time to time.
func StillValid(ctx context.Context) bool {
	valid, _ := ctx.Value(validKey{}).(func() bool)
	return valid == nil || valid()
}

// wrap returns a handler that passes accepted requests to next, with the caller in their context.
func (ac *AccessControl) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header())
		if err := ac.origins.Check(r); err != nil { // prevents cross-site request forgery
			crossSiteFault(r, err).write(w)
			return
		}
		w, r = ac.withPrefix(w, r)
		who, valid, problem := ac.identify(r)
		if problem != nil {
			if problem.Status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", `Basic realm="rocketmqtt", charset="UTF-8"`)
			}
			problem.write(w)
			return
		}
		if who.Role != operator.NoRole {
			listen.Authenticated(r.Context())
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(operator.WithCaller(r.Context(), who), validKey{}, valid)))
	})
}

// setHeaders sets the security headers. Among other things, they forbid loading resources from
// other origins and embedding the page in a frame.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy",
		"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; "+
			"base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// identify authenticates a request by its cookie or by HTTP Basic authentication. It also returns
// the function that StillValid calls, which may be nil.
func (ac *AccessControl) identify(r *http.Request) (who operator.Caller, valid func() bool, problem *Fault) {
	from := ac.addressOf(r)
	if ac.accounts == nil {
		return operator.Caller{Role: operator.Operator, From: from.String()}, nil, checkLocal(r, from)
	}
	if who, ok := ac.logins.find(r); ok {
		who.From = from.String()
		return who, func() bool { _, ok := ac.logins.find(r); return ok }, nil
	}
	name, password, ok := r.BasicAuth()
	if !ok {
		return operator.Caller{From: from.String()}, nil, nil
	}
	who, valid, answer := ac.accounts.LogIn(name, password, from)
	who.From = from.String()
	return who, valid, refusedLogin(answer)
}

func (ac *AccessControl) addressOf(r *http.Request) netip.Addr {
	// on error, the zero value matches no trusted network
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	// on error, this falls back to the proxy's address
	client, _ := ac.Forwarders.Client(peer, r.Header)
	return client.Addr().Unmap()
}

func refusedLogin(answer operator.LoginResult) *Fault {
	switch answer {
	case operator.LoginFailed:
		return &Fault{
			Title: "wrong user name or password", Status: http.StatusUnauthorized,
			Hint: "set a new password with rocketmqtt passwd FILE USER, where FILE is the consoleUsers file",
		}
	case operator.LoginThrottled:
		return &Fault{Title: "too many failed logins", Status: http.StatusTooManyRequests, Hint: "wait a second and try again"}
	}
	return nil
}

// checkLocal restricts a console without a login to local requests. A loopback address is not
// enough. The Host header must be local too, because another site can point its own name at this
// address (DNS rebinding). There must also be no proxy headers, because a local proxy may forward
// remote requests.
func checkLocal(r *http.Request, from netip.Addr) *Fault {
	const hint = "set consoleUsers or consolePassword to enable logins"
	host := r.Host
	if h, _, ok := strings.Cut(host, "]"); ok {
		host = strings.TrimPrefix(h, "[")
	} else if i := strings.LastIndexByte(host, ':'); i >= 0 {
		host = host[:i]
	}
	addr, err := netip.ParseAddr(host)
	local := strings.EqualFold(host, "localhost") || (err == nil && addr.IsLoopback())
	switch {
	case !from.IsLoopback():
		return &Fault{Title: "without a login, only local requests are allowed", Status: http.StatusForbidden, Hint: hint}
	case !local:
		return &Fault{
			Title: "without a login, the console is only available at localhost", Status: http.StatusMisdirectedRequest,
			Detail: "the request is for a different host", Hint: "open http://localhost, or " + hint,
		}
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		if r.Header.Get(name) != "" {
			return &Fault{
				Title: "the request was forwarded by a proxy", Status: http.StatusForbidden,
				Detail: "it has the header " + name, Hint: hint,
			}
		}
	}
	return nil
}
