package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

// Passwords is a password file as it was read: lines of name:hash, with those of mosquitto's tools. A line that begins with # is a comment.
type Passwords struct {
	users map[string]*user
	all   []*user // in the order of the file
	scram []*user // those who can log in by SCRAM
}

// user is one line of the file.
type user struct {
	name   string
	text   string // of the hash
	hash   *hash
	gone   atomic.Bool                       // the file has it no more, or with another password
	proved atomic.Pointer[[sha256.Size]byte] // digest of the password that was right last
}

// ParsePasswords reads a password file. The error names the first line that is wrong.
func ParsePasswords(b []byte) (*Passwords, error) {
	p := &Passwords{users: map[string]*user{}}
	number := 0
	for line := range bytes.Lines(b) {
		number++
		u, err := parseUser(string(line))
		if err == nil && u != nil && p.users[u.name] != nil {
			err = errors.New("the user stands in a line above too: delete one of them")
		}
		if err != nil {
			return nil, &LineError{number, err}
		}
		if u != nil {
			p.users[u.name] = u
			p.all = append(p.all, u)
			if u.hash.kind == scramHash {
				p.scram = append(p.scram, u)
			}
		}
	}
	return p, nil
}

// LineError says which line of a file is wrong.
type LineError struct {
	Line int // from 1
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns what is wrong.
func (e *LineError) Unwrap() error { return e.Err }

// Users is how many there are.
func (p *Passwords) Users() int { return len(p.all) }

// parseUser reads one line; nil: it has no user.
func parseUser(line string) (*user, error) {
	if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
		return nil, nil
	}
	name, text, ok := strings.Cut(line, ":")
	name, text = strings.TrimSpace(name), strings.TrimSpace(text)
	if !ok {
		return nil, errors.New("no colon: want name:hash, or a # at the beginning of a comment")
	}
	if err := CheckUserName(name); err != nil {
		return nil, err
	}
	h, err := parseHash(text)
	if err != nil {
		return nil, err
	}
	return &user{name: name, text: text, hash: h}, nil
}

// CheckUserName says why a password file cannot have a user of that name; nil: it can.
func CheckUserName(name string) error {
	if strings.HasPrefix(name, "#") || strings.Contains(name, ":") || strings.TrimSpace(name) != name {
		return errors.New("a user name has no colon, no space at its ends, and no # at the beginning")
	}
	return checkName(name)
}

// checkName says why nobody can be called so: an empty name would stand for who has not logged in.
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("the user name is empty")
	case !utf8.ValidString(name):
		return errors.New("the user name is not UTF-8")
	case strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the user name has control characters")
	}
	return nil
}

// SetPassword returns the file b with that hash for the user, in the user's line or a new one at the end, and all other lines as they were. An empty hash
// removes the user. found: the file had the user.
func SetPassword(b []byte, name, hash string) (changed []byte, found bool) {
	var out bytes.Buffer
	for line := range bytes.Lines(b) {
		before, _, ok := strings.Cut(string(line), ":")
		if !ok || strings.HasPrefix(before, "#") || strings.TrimSpace(before) != name {
			out.Write(line)
			continue
		}
		if !found && hash != "" {
			fmt.Fprintf(&out, "%s:%s\n", name, hash)
		}
		found = true
	}
	if !found && hash != "" {
		if n := out.Len(); n > 0 && out.Bytes()[n-1] != '\n' {
			out.WriteByte('\n')
		}
		fmt.Fprintf(&out, "%s:%s\n", name, hash)
	}
	return out.Bytes(), found
}

// PasswordFile is the login by user names and passwords of a file. The principal is the user name.
type PasswordFile struct {
	now  atomic.Pointer[Passwords]
	key  [sha256.Size]byte // of the digests in user.proved; it is made up anew at each start
	gate *throttle.Gate

	nonce func() string // of SCRAM, for tests; nil: random
}

// NewPasswordFile begins with p.
func NewPasswordFile(p *Passwords) *PasswordFile {
	// Half of the CPUs hash passwords at most, so that connected clients are still served. The
	// timeout is shorter than that of clients and than connectTimeout.
	const maxWaiting, timeout = 5000, 5 * time.Second
	f := &PasswordFile{key: randomKey(), gate: throttle.NewGate(max(1, cores.Count()/2), maxWaiting, timeout)}
	f.now.Store(p)
	return f
}

// Renew has next decide from now on. The logins of users who are not in it with the same password do not hold any more.
func (f *PasswordFile) Renew(next *Passwords) {
	old := f.now.Load()
	kept := map[*user]bool{}
	for i, u := range next.all {
		if before := old.users[u.name]; before != nil && before.text == u.text {
			next.all[i], next.users[u.name] = before, before
			kept[before] = true
		}
	}
	f.now.Store(next)
	for _, u := range old.all {
		if !kept[u] {
			u.gone.Store(true)
		}
	}
}

// Authenticate implements Authenticator. A user that the file does not have takes as long as one with a wrong password.
func (f *PasswordFile) Authenticate(r *Request) (Identity, Result) {
	if !r.HasUsername {
		return Identity{Fault: errors.New("no user name")}, NotKnown
	}
	users := f.now.Load()
	u := users.users[r.Username]
	if u != nil && r.HasPassword && f.provedBefore(u, r.Password) {
		return u.identity(), Allowed
	}
	against := u
	if u == nil {
		against = f.anyUser(users, r.Username)
	}
	right := false
	if against != nil {
		if !f.gate.Enter() {
			return Identity{}, Busy
		}
		if r.Gone != nil && r.Gone() {
			f.gate.Leave()
			return Identity{}, Busy
		}
		right = against.hash.fits(r.Password)
		f.gate.Leave()
	}
	switch {
	case u == nil:
		return Identity{Fault: errors.New("no such user")}, NotKnown
	case !right || !r.HasPassword:
		return Identity{}, WrongPassword
	}
	u.proved.Store(f.digest(r.Password))
	return u.identity(), Allowed
}

func (u *user) identity() Identity { return Identity{Principal: u.name, Holds: u.holds} }

func (u *user) holds() bool { return !u.gone.Load() }

// provedBefore reports whether password was right the last time: a whole fleet that comes back at once would need minutes of a processor else.
func (f *PasswordFile) provedBefore(u *user, password []byte) bool {
	last := u.proved.Load()
	return last != nil && hmac.Equal(last[:], f.digest(password)[:])
}

func (f *PasswordFile) digest(b []byte) *[sha256.Size]byte {
	mac := hmac.New(sha256.New, f.key[:])
	mac.Write(b)
	return (*[sha256.Size]byte)(mac.Sum(nil))
}

// anyUser returns the one whose hash an unknown name is checked against, always the same for a name: so unknown names take as long as known ones also when
// the hashes of a file differ in cost. nil: there is no user.
func (f *PasswordFile) anyUser(p *Passwords, name string) *user {
	if len(p.all) == 0 {
		return nil
	}
	return p.all[binary.BigEndian.Uint64(f.digest([]byte(name))[:])%uint64(len(p.all))]
}

func randomKey() (k [32]byte) {
	_, _ = rand.Read(k[:]) // never fails
	return k
}
