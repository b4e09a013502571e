package operator

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Accounts authenticates console users against the most recently loaded users file, and rate limits
// failed logins by address. It is safe for concurrent use.
type Accounts struct {
	file  *auth.PasswordFile
	users atomic.Pointer[Users]

	mu       sync.Mutex
	failures map[netip.Addr]*failures
}

// failures tracks the consecutive failed logins from one address.
type failures struct {
	count int
	next  time.Time // when the next attempt is allowed
}

const (
	freeAttempts    = 10              // failures before an address is rate limited
	attemptInterval = time.Second     // the interval between attempts once it is rate limited
	maxAddresses    = 10_000          // the maximum number of addresses that are tracked
	evictAfter      = 5 * time.Minute // idle time after which an address may be evicted
)

// NewAccounts returns Accounts with the given initial users.
func NewAccounts(u *Users) *Accounts {
	a := &Accounts{file: auth.NewPasswordFile(u.passwords), failures: map[netip.Addr]*failures{}}
	a.file.Exact = true
	a.users.Store(u)
	return a
}

// Reload replaces the users.
func (a *Accounts) Reload(next *Users) {
	a.users.Store(next)
	a.file.Reload(next.passwords)
}

// LoginResult is the outcome of a login attempt.
type LoginResult int

// The outcomes of a login attempt.
const (
	LoginOK        LoginResult = iota
	LoginFailed                // wrong user name or password
	LoginThrottled             // not checked: too many attempts from this address, or in total
)

// LogIn checks a user name and password. After a success, stillValid reports whether the user still
// has the same password and role.
func (a *Accounts) LogIn(name, password string, from netip.Addr) (who Caller, stillValid func() bool, outcome LoginResult) {
	from = network(from)
	if !a.allowAttempt(from, time.Now()) {
		return Caller{}, nil, LoginThrottled
	}
	const maxWait = 4 * time.Second // for the turn to hash the password
	id, result := a.file.Authenticate(&auth.Request{
		HasUsername: true, Username: name, HasPassword: true, Password: []byte(password), WaitUntil: time.Now().Add(maxWait),
	})
	switch result {
	case auth.Allowed:
	case auth.Busy:
		return Caller{}, nil, LoginThrottled
	default:
		a.recordFailure(from, time.Now())
		return Caller{}, nil, LoginFailed
	}
	a.mu.Lock()
	delete(a.failures, from)
	a.mu.Unlock()
	role := a.users.Load().roles[id.Principal]
	return Caller{Name: id.Principal, Role: role}, func() bool {
		return id.StillValid() && a.users.Load().roles[id.Principal] == role
	}, LoginOK
}

// network returns the address under which failures are counted. IPv6 addresses are grouped by /64,
// because one host usually has a whole /64.
func network(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		if p, err := a.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return a
}

func (a *Accounts) allowAttempt(from netip.Addr, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.failures[from]
	if t == nil || t.count < freeAttempts {
		return true
	}
	if now.Before(t.next) {
		return false
	}
	t.next = now.Add(attemptInterval)
	return true
}

func (a *Accounts) recordFailure(from netip.Addr, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.failures[from]
	if t == nil {
		if len(a.failures) >= maxAddresses {
			a.evictLocked(now)
		}
		t = &failures{}
		a.failures[from] = t
	}
	t.count++
	t.next = now.Add(attemptInterval)
}

// evictLocked makes room for a new address. It removes idle addresses, and then arbitrary ones if
// the table is still full.
func (a *Accounts) evictLocked(now time.Time) {
	for from, t := range a.failures {
		if now.Sub(t.next) > evictAfter {
			delete(a.failures, from)
		}
	}
	for from := range a.failures {
		if len(a.failures) < maxAddresses {
			return
		}
		delete(a.failures, from)
	}
}
