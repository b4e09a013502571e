package api

import (
	"crypto/rand"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// logins are those of browsers: a cookie has a random name for each, and nothing else. So a login ends when somebody logs out, and with the process.
type logins struct {
	mu  sync.Mutex
	all map[string]*login // by the cookie's value
}

type login struct {
	who     operator.Who
	holds   func() bool // the password and the role are as they were
	expires time.Time
}

const (
	cookieName = "rocketmqtt"
	loginTime  = 8 * time.Hour
	mostLogins = 1000 // beyond, the oldest one ends
)

func (l *logins) find(r *http.Request) (operator.Who, bool) {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return operator.Who{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	one := l.all[c.Value]
	if one == nil {
		return operator.Who{}, false
	}
	if time.Now().After(one.expires) || !one.holds() {
		delete(l.all, c.Value)
		return operator.Who{}, false
	}
	return one.who, true
}

func (l *logins) add(who operator.Who, holds func() bool) (token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[string]*login{}
	}
	if len(l.all) >= mostLogins {
		oldest := ""
		for token, one := range l.all {
			if oldest == "" || one.expires.Before(l.all[oldest].expires) {
				oldest = token
			}
		}
		delete(l.all, oldest)
	}
	token = rand.Text()
	l.all[token] = &login{who, holds, time.Now().Add(loginTime)}
	return token
}

// LogIn looks at a name and a password, and has the browser stay logged in. A Fault says why not.
func (g *Gate) LogIn(w http.ResponseWriter, r *http.Request, name, password string) *Fault {
	if g.accounts == nil {
		return nil
	}
	who, holds, answer := g.accounts.LogIn(name, password, g.addressOf(r))
	if p := refusedLogin(answer); p != nil {
		return p
	}
	http.SetCookie(w, cookie(r, g.logins.add(who, holds), int(loginTime/time.Second)))
	return nil
}

// LogOut ends the login of the browser.
func (g *Gate) LogOut(w http.ResponseWriter, r *http.Request) {
	if c, err := r.Cookie(cookieName); err == nil {
		g.logins.mu.Lock()
		delete(g.logins.all, c.Value)
		g.logins.mu.Unlock()
	}
	http.SetCookie(w, cookie(r, "", -1))
}

func cookie(r *http.Request, value string, age int) *http.Cookie {
	secure := r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https")
	return &http.Cookie{Name: cookieName, Value: value, Path: "/", MaxAge: age, HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode}
}
