package api

import (
	"crypto/rand"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// logins holds the active browser logins. A cookie contains only a random token, so logging out or
// restarting the process invalidates it.
type logins struct {
	mu  sync.Mutex
	all map[string]*login // keyed by the token in the cookie
}

type login struct {
	who        operator.Caller
	stillValid func() bool // reports whether the password and role are unchanged
	expires    time.Time
}

const (
	cookieName    = "rocketmqtt"
	loginLifetime = 8 * time.Hour
	maxLogins     = 1000 // at the limit, a new login evicts the oldest
)

func (l *logins) find(r *http.Request) (operator.Caller, bool) {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return operator.Caller{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	one := l.all[c.Value]
	if one == nil {
		return operator.Caller{}, false
	}
	if time.Now().After(one.expires) || !one.stillValid() {
		delete(l.all, c.Value)
		return operator.Caller{}, false
	}
	return one.who, true
}

func (l *logins) add(who operator.Caller, stillValid func() bool) (token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[string]*login{}
	}
	if len(l.all) >= maxLogins {
		oldest := ""
		for token, one := range l.all {
			if oldest == "" || one.expires.Before(l.all[oldest].expires) {
				oldest = token
			}
		}
		delete(l.all, oldest)
	}
	token = rand.Text()
	l.all[token] = &login{who, stillValid, time.Now().Add(loginLifetime)}
	return token
}

// LogIn checks a user name and password, and sets the login cookie. It returns the user's role, or
// a Fault if the login is refused.
func (ac *AccessControl) LogIn(w http.ResponseWriter, r *http.Request, name, password string) (operator.Role, *Fault) {
	if ac.accounts == nil {
		return operator.Operator, nil
	}
	who, stillValid, answer := ac.accounts.LogIn(name, password, ac.addressOf(r))
	if p := refusedLogin(answer); p != nil {
		return operator.NoRole, p
	}
	http.SetCookie(w, cookie(r, ac.logins.add(who, stillValid), int(loginLifetime/time.Second)))
	return who.Role, nil
}

// LogOut invalidates the browser's login and deletes its cookie.
func (ac *AccessControl) LogOut(w http.ResponseWriter, r *http.Request) {
	if c, err := r.Cookie(cookieName); err == nil {
		ac.logins.mu.Lock()
		delete(ac.logins.all, c.Value)
		ac.logins.mu.Unlock()
	}
	http.SetCookie(w, cookie(r, "", -1))
}

// HasLoginCookie reports whether the browser has sent a login cookie, whether or not it is valid.
func HasLoginCookie(r *http.Request) bool { return len(r.CookiesNamed(cookieName)) > 0 }

func cookie(r *http.Request, value string, age int) *http.Cookie {
	secure := r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https")
	return &http.Cookie{
		Name: cookieName, Value: value, Path: PathPrefix(r.Context()) + "/", MaxAge: age,
		HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
}
