package operator

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Who is somebody who asks.
type Who struct {
	Name string // empty: nobody had to log in
	Role Role
	From string // address, or "this machine"
}

// Accounts are the users, as of the last time that their file was read. Its methods may be called on any goroutine.
type Accounts struct {
	file  *auth.PasswordFile
	users atomic.Pointer[Users]

	mu    sync.Mutex
	tries map[netip.Addr]*tries
}

// tries are logins in a row that failed.
type tries struct {
	failed int
	next   time.Time // when the next one is looked at
}

const (
	freeTries = 10              // that are looked at at once
	tryEvery  = time.Second     // after that
	mostTries = 10_000          // addresses that are remembered
	forgetTry = 5 * time.Minute // after which one may be forgotten
)

// NewAccounts begins with u.
func NewAccounts(u *Users) *Accounts {
	a := &Accounts{file: auth.NewPasswordFile(u.passwords), tries: map[netip.Addr]*tries{}}
	a.users.Store(u)
	return a
}

// Renew has next decide from now on.
func (a *Accounts) Renew(next *Users) {
	a.users.Store(next)
	a.file.Renew(next.passwords)
}

// Answer is what became of a login.
type Answer int

// Answers.
const (
	Welcome Answer = iota
	Wrong          // name or password
	TooMany        // tries from this address, or of all: it is not looked at
)

// LogIn looks at a name and a password. holds reports later whether they still would do.
func (a *Accounts) LogIn(name, password string, from netip.Addr) (who Who, holds func() bool, answer Answer) {
	from = network(from)
	if !a.mayTry(from, time.Now()) {
		return Who{}, nil, TooMany
	}
	id, result := a.file.Authenticate(&auth.Request{HasUsername: true, Username: name, HasPassword: true, Password: []byte(password)})
	switch result {
	case auth.Allowed:
	case auth.Busy:
		return Who{}, nil, TooMany
	default:
		a.fail(from, time.Now())
		return Who{}, nil, Wrong
	}
	a.mu.Lock()
	delete(a.tries, from)
	a.mu.Unlock()
	role := a.users.Load().roles[id.Principal]
	return Who{Name: id.Principal, Role: role}, func() bool { return id.Holds() && a.users.Load().roles[id.Principal] == role }, Welcome
}

// network is what tries are counted by: a host has a whole network of IPv6.
func network(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		if p, err := a.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return a
}

func (a *Accounts) mayTry(from netip.Addr, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.tries[from]
	if t == nil || t.failed < freeTries {
		return true
	}
	if now.Before(t.next) {
		return false
	}
	t.next = now.Add(tryEvery)
	return true
}

func (a *Accounts) fail(from netip.Addr, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.tries[from]
	if t == nil {
		if len(a.tries) >= mostTries {
			a.forgetOldLocked(now)
		}
		t = &tries{}
		a.tries[from] = t
	}
	t.failed++
	t.next = now.Add(tryEvery)
}

// forgetOldLocked makes room: it forgets addresses that have not tried for long, or else any.
func (a *Accounts) forgetOldLocked(now time.Time) {
	for from, t := range a.tries {
		if now.Sub(t.next) > forgetTry {
			delete(a.tries, from)
		}
	}
	for from := range a.tries {
		if len(a.tries) < mostTries {
			return
		}
		delete(a.tries, from)
	}
}
