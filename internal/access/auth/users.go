package auth

import (
	"crypto/hmac"
	"errors"
	"slices"
	"sync"
)

// UserList holds the users that operators manage through the API. Its methods do not block.
type UserList interface {
	// Ready reports whether the node has the list.
	Ready() bool
	// Count returns the number of users.
	Count() int
	// Hashes returns the hashes of a user's valid passwords, newest first, or nil.
	Hashes(name string) []string
	// IsDeleted reports whether an operator has deleted a user, and has not added it again.
	IsDeleted(name string) bool
	// DecoyHashes returns the Hashes of the name that an arbitrary number selects.
	DecoyHashes(n uint64) []string
}

// Users authenticates clients against a UserList. The principal is the user name.
type Users struct {
	verifier
	list   UserList
	except string

	mu sync.Mutex
	// verified holds a keyed digest of the last correct password for each slow hash. It is indexed
	// by the name and the position in Hashes, so the list bounds its size.
	verified map[uint64][16]byte
}

// NewUsers returns the method for a list. It leaves the name except to the other methods.
func NewUsers(list UserList, except string) *Users {
	return &Users{verifier: newVerifier(), list: list, except: except, verified: map[uint64][16]byte{}}
}

// Except returns the argument of NewUsers.
func (u *Users) Except() string { return u.except }

// Authenticate implements Authenticator.
func (u *Users) Authenticate(r *Request) (Identity, Result) { return authenticateAlone(u, r) }

// Has reports whether a user exists, or might because the list is unavailable.
func (u *Users) Has(name string) bool {
	return name != "" && name != u.except && (!u.list.Ready() || u.list.Hashes(name) != nil)
}

func (u *Users) verify(r *Request) (Identity, Result) {
	if r.Username == "" || r.Username == u.except {
		return Identity{}, NotKnown
	}
	if !u.list.Ready() { // a part of the list may lack a revocation
		return Identity{}, UsersUnavailable
	}
	hashes := u.list.Hashes(r.Username)
	if hashes == nil {
		if u.isDeleted(r.Username) {
			return Identity{Err: ErrUserDeleted}, NotKnown
		}
		if u.list.Count() == 0 { // the log does not mention a feature that is not in use
			return Identity{}, NotKnown
		}
		return Identity{Err: errNoSuchUser}, NotKnown
	}
	switch text, result := u.match(r, hashes, true); result {
	case Allowed:
		return u.identity(r.Username, text), Allowed
	case WrongPassword:
		return Identity{Err: errWrongUserPassword}, result
	default:
		return Identity{}, result
	}
}

func (u *Users) isDeleted(name string) bool { return name != u.except && u.list.IsDeleted(name) }

// ErrUserDeleted is wrapped by Identity.Err if an operator has deleted the stored user, and no
// other method recognizes the client. The client gets the same answer as for a wrong password.
var ErrUserDeleted error = &HintError{
	Err:  errors.New("the user was deleted"),
	Hint: "an operator has deleted this user; add it again only if that was a mistake (rocketmqtt users add USER)",
}

// errWrongUserPassword suggests no new password. The usual cause is a device that has missed a
// rotation, and another one would lock out the devices that have not.
var errWrongUserPassword = &HintError{
	Err: errors.New("the password is wrong or has been replaced"),
	Hint: "give the client its user's current password (rocketmqtt users show USER says when that was set). " +
		"If it is lost, see docs/guides/provisioning.md#a-wrong-password",
}

func (u *Users) decoy(r *Request) (busy bool) {
	_, result := u.match(r, u.list.DecoyHashes(u.number(r.Username)), false)
	return result == Busy
}

// candidate is one of a user's valid hashes.
type candidate struct {
	*hash
	text  string
	index int // in UserList.Hashes
}

// match returns the hash that the client's password matches. It tries the cheap and the cached ones
// first. If the hashes are the client's own, it caches a match.
func (u *Users) match(r *Request, hashes []string, own bool) (text string, result Result) {
	var slow []candidate
	for i, text := range hashes {
		h, err := parseUserHash(text)
		switch c := (candidate{h, text, i}); {
		case err != nil:
		case h.isCheap():
			if r.HasPassword && slices.ContainsFunc(h.readings(r.Password), h.matches) {
				return text, Allowed
			}
		case r.HasPassword && u.isCached(r, c):
			return text, Allowed
		default:
			slow = append(slow, c)
		}
	}
	if slow == nil {
		return "", WrongPassword
	}
	result = u.limited(r, func() bool {
		text = u.matchSlow(r, slow, own)
		return text != ""
	})
	return text, result
}

// matchSlow returns the text of the candidate that the client's password matches, or "".
func (u *Users) matchSlow(r *Request, slow []candidate, own bool) string {
	// A burst of logins by one user has queued before the first of them filled the cache.
	for _, c := range slow {
		if u.isCached(r, c) {
			return c.text
		}
	}
	for _, c := range slow {
		for _, password := range c.readings(r.Password) {
			if c.matches(password) {
				if own {
					u.cache(r.Username, c, password)
				}
				return c.text
			}
		}
	}
	return ""
}

func (u *Users) cacheEntry(name string, c candidate, password []byte) (key uint64, digest [16]byte) {
	return u.number(name) + uint64(c.index), [16]byte(u.digest(append([]byte(c.text+"\n"), password...))[:])
}

func (u *Users) isCached(r *Request, c candidate) bool {
	return slices.ContainsFunc(c.readings(r.Password), func(password []byte) bool {
		key, digest := u.cacheEntry(r.Username, c, password)
		u.mu.Lock()
		defer u.mu.Unlock()
		last, ok := u.verified[key]
		return ok && hmac.Equal(last[:], digest[:])
	})
}

func (u *Users) cache(name string, c candidate, password []byte) {
	key, digest := u.cacheEntry(name, c, password)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.verified[key] = digest
}

func (u *Users) hashes(name string) []string {
	if name == u.except {
		return nil
	}
	return u.list.Hashes(name)
}

func (u *Users) identity(name, text string) Identity {
	return Identity{Principal: name, OnlyClientID: TiedClientID(text), hash: text, isStored: true}.decidedBy([]hashSource{u})
}

// scramUser returns the user's newest SCRAM hash, which only an import can have set.
func (u *Users) scramUser(name string) (*hash, Identity, Result) {
	if !u.list.Ready() {
		return nil, Identity{}, UsersUnavailable
	}
	for _, text := range u.list.Hashes(name) {
		if h, err := parseUserHash(text); err == nil && h.kind == scramHash {
			return h, u.identity(name, text), Allowed
		}
	}
	return nil, Identity{}, NoScram
}
