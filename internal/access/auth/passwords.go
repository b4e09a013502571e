package auth

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"
)

// Passwords is a parsed password file. Each line has the form name:hash, and the hashes that
// mosquitto's tools and mosquitto-go-auth write are supported. A line that begins with # is a
// comment.
type Passwords struct {
	users map[string]*user
	all   []*user // in file order
	scram []*user // the users that have a SCRAM hash
}

// user is one line of the file. It does not hold the parsed hash, which would double its size, and
// it never refers to the whole file, because it can outlive many versions of that.
type user struct {
	name string
	text string // the rest of the line
	// the only client ID that the user may use, or "" for any; see clientIDOption
	clientID string
	// set when a reload removes the user or changes the hash
	removed      atomic.Bool
	lastVerified atomic.Pointer[[sha256.Size]byte] // keyed digest of the last correct password
}

// hash parses the user's hash, which is known to be valid.
func (u *user) hash() *hash {
	text, _, _ := cutClientID(u.text)
	h, _ := parseFileHash(text)
	return h
}

// ParsePasswords parses a password file. The error is a *LineError for the first invalid line.
func ParsePasswords(b []byte) (*Passwords, error) {
	p, invalid := SalvagePasswords(b)
	if len(invalid) > 0 {
		return nil, invalid[0]
	}
	return p, nil
}

// maxLineErrors is the maximum number of invalid lines that are reported for one file.
const maxLineErrors = 10

// SalvagePasswords parses a password file that may contain invalid lines, and reports the first few
// of them. It leaves out every user who is named on an invalid line or on two lines, because it is
// unknown which password was meant.
func SalvagePasswords(b []byte) (p *Passwords, invalid []*LineError) {
	return salvagePasswords(b, nil)
}

// Salvage is like SalvagePasswords, for the next version of f. The result shares the unchanged
// users with f, so that the two versions need little more memory than one.
func (f *PasswordFile) Salvage(b []byte) (p *Passwords, invalid []*LineError) {
	return salvagePasswords(b, f.current.Load().users)
}

func salvagePasswords(b []byte, known map[string]*user) (p *Passwords, invalid []*LineError) {
	p = &Passwords{users: make(map[string]*user, len(known)), all: make([]*user, 0, len(known))}
	number := 0
	for line := range bytes.Lines(b) {
		number++
		u, err := parseUser(line, known)
		if u != nil && p.users[u.name] != nil {
			err = errors.New("the user already appears on an earlier line: delete one of the two")
		}
		switch {
		case err != nil && len(invalid) < maxLineErrors:
			invalid = append(invalid, &LineError{number, err})
		case err == nil && u != nil:
			p.users[u.name], p.all = u, append(p.all, u)
		}
	}
	if len(invalid) > 0 {
		p.removeAmbiguous(b)
	}
	for _, u := range p.all {
		if strings.HasPrefix(u.text, ScramSHA256+"$") {
			p.scram = append(p.scram, u)
		}
	}
	return p, invalid
}

// removeAmbiguous removes the users who are named on several lines of the file, valid or not.
func (p *Passwords) removeAmbiguous(b []byte) {
	seen := map[*user]bool{}
	for line := range bytes.Lines(b) {
		name, _, named := bytes.Cut(line, []byte(":"))
		switch u := p.users[string(bytes.TrimSpace(name))]; {
		case u == nil || !named:
		case seen[u]:
			delete(p.users, u.name)
		default:
			seen[u] = true
		}
	}
	p.all = slices.DeleteFunc(p.all, func(u *user) bool { return p.users[u.name] == nil })
}

// LineError is an error on a specific line of a file.
type LineError struct {
	Line int // 1-based
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the underlying error.
func (e *LineError) Unwrap() error { return e.Err }

// Users returns the number of users.
func (p *Passwords) Users() int { return len(p.all) }

// parseUser parses one line, or returns the known user who has that line. It returns nil for a
// comment or a blank line.
func parseUser(line []byte, known map[string]*user) (*user, error) {
	if bytes.HasPrefix(line, []byte("#")) || len(bytes.TrimSpace(line)) == 0 {
		return nil, nil
	}
	before, after, ok := bytes.Cut(line, []byte(":"))
	if !ok {
		return nil, errors.New("missing colon: want name:hash, or a comment that begins with #")
	}
	before, after = bytes.TrimSpace(before), bytes.TrimSpace(after)
	if u := known[string(before)]; u != nil && u.text == string(after) {
		return u, nil
	}

	name, text := string(before), string(after)
	if err := CheckUserName(name); err != nil {
		return nil, err
	}
	hashText, clientID, badID := cutClientID(text)
	_, err := parseFileHash(hashText)
	if err := cmp.Or(err, badID); err != nil {
		return nil, err
	}
	return &user{name: name, text: text, clientID: clientID}, nil
}

// clientIDOption may follow the hash, to tie the user to a quoted client ID. A parser that does not
// know it finds a malformed hash, so the restriction cannot be lost unnoticed.
const clientIDOption = " clientid="

// TieToClientID returns the text that follows the hash of a user who may use only one client ID.
func TieToClientID(id string) string { return clientIDOption + strconv.Quote(id) }

// CheckUserName returns an error if name cannot be stored in a password file.
func CheckUserName(name string) error {
	if strings.HasPrefix(name, "#") || strings.Contains(name, ":") || strings.TrimSpace(name) != name {
		return errors.New("a user name must not contain a colon, begin or end with a space, or begin with #")
	}
	return CheckPrincipal(name)
}

// CheckPrincipal returns an error if name cannot be a principal. The empty name is reserved for
// anonymous clients.
func CheckPrincipal(name string) error {
	switch {
	case name == "":
		return errors.New("the user name is empty")
	case !utf8.ValidString(name):
		return errors.New("the user name is not valid UTF-8")
	case strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the user name contains control characters")
	case IsReserved(name):
		return fmt.Errorf("the user name %s is reserved", name)
	}
	return nil
}

// IsReserved reports whether a name is one of the principals of package store. Their sessions are
// trusted and count against no user's share, so no client may authenticate as one of them.
func IsReserved(name string) bool { return name == "$bridge" || strings.HasPrefix(name, "\x7f(") }

// SetPassword returns a copy of the password file b, with the user's hash set to the given one. It
// replaces the user's line or appends a new one, and leaves all other lines unchanged. An empty
// hash removes the user. found reports whether b contained the user.
func SetPassword(b []byte, name, hash string) (changed []byte, found bool) {
	var out bytes.Buffer
	for line := range bytes.Lines(b) {
		before, after, ok := strings.Cut(string(line), ":")
		isOwnLine := ok && !strings.HasPrefix(before, "#") && strings.TrimSpace(before) == name
		if !isOwnLine {
			out.Write(line)
			continue
		}

		// a new password keeps the client ID
		if i := strings.Index(after, clientIDOption); i >= 0 && hash != "" {
			hash += strings.TrimRight(after[i:], " \t\r\n")
		}
		if !found && hash != "" { // a second line is dropped, because it would lock the user out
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

// PasswordFile authenticates clients against a password file. The principal is the user name.
type PasswordFile struct {
	verifier
	Path string // for messages
	// Exact makes a zero byte part of a password, whatever the hash. It is for files that are not
	// for MQTT clients, and must be set before the first use.
	Exact   bool
	current atomic.Pointer[Passwords]

	nonce func() string // overrides the random SCRAM nonce in tests
}

// NewPasswordFile returns a PasswordFile with the given initial users.
func NewPasswordFile(p *Passwords) *PasswordFile {
	f := &PasswordFile{verifier: newVerifier()}
	f.current.Store(p)
	return f
}

// ShareLimit makes f and other count against one limit on concurrent hashing. It must be called
// before f is used.
func (f *PasswordFile) ShareLimit(other *Users) { f.hashing = other.hashing }

// Reload replaces the users. The identities of users who were removed, or whose hash changed,
// become invalid. It returns the names of those users and of the new ones.
func (f *PasswordFile) Reload(next *Passwords) (changed []string) {
	old := f.current.Load()
	for i, u := range next.all {
		if before := old.users[u.name]; before != nil && before.text == u.text {
			next.all[i], next.users[u.name] = before, before
		} else {
			changed = append(changed, u.name)
		}
	}
	f.current.Store(next)
	for _, u := range old.all {
		if next.users[u.name] != u {
			u.removed.Store(true)
		}
		if next.users[u.name] == nil {
			changed = append(changed, u.name)
		}
	}
	return changed
}

// Authenticate implements Authenticator. Rejecting an unknown user takes as long as rejecting a
// wrong password, so timing does not reveal which users exist.
func (f *PasswordFile) Authenticate(r *Request) (Identity, Result) { return authenticateAlone(f, r) }

// Has reports whether the file has a user.
func (f *PasswordFile) Has(name string) bool { return f.current.Load().users[name] != nil }

func (f *PasswordFile) hashes(name string) []string {
	if u := f.current.Load().users[name]; u != nil {
		return []string{u.text}
	}
	return nil
}

var errNoSuchUser = errors.New("no such user")

func (f *PasswordFile) verify(r *Request) (Identity, Result) {
	u := f.current.Load().users[r.Username]
	switch {
	case !r.HasUsername:
		return Identity{Err: errors.New("no user name")}, NotKnown
	case u == nil:
		return Identity{Err: errNoSuchUser}, NotKnown
	case r.HasPassword && f.isCached(u, r.Password):
		return u.identity(), Allowed
	}
	result := f.limited(r, func() bool {
		// A burst of logins by one user has queued before the first of them filled the cache.
		if f.isCached(u, r.Password) {
			return true
		}
		for _, password := range f.readings(u, r.Password) {
			if u.hash().matches(password) {
				u.lastVerified.Store(f.digest(password))
				return true
			}
		}
		return false
	})
	if result != Allowed {
		return Identity{}, result
	}
	return u.identity(), Allowed
}

func (f *PasswordFile) decoy(r *Request) (busy bool) {
	u := f.decoyUser(f.current.Load(), r.Username)
	return u != nil && f.limited(r, func() bool { return slices.ContainsFunc(f.readings(u, r.Password), u.hash().matches) }) == Busy
}

func (f *PasswordFile) readings(u *user, sent []byte) [][]byte {
	if f.Exact {
		return [][]byte{sent}
	}
	return u.hash().readings(sent)
}

func (u *user) identity() Identity {
	return Identity{Principal: u.name, StillValid: u.stillValid, OnlyClientID: u.clientID, hash: u.text}
}

func (u *user) stillValid() bool { return !u.removed.Load() }

// isCached reports whether a client has sent the password that was last verified for u. Without
// this cache, a whole fleet that reconnects at once would cost minutes of CPU time.
func (f *PasswordFile) isCached(u *user, sent []byte) bool {
	last := u.lastVerified.Load()
	return last != nil &&
		slices.ContainsFunc(f.readings(u, sent), func(password []byte) bool { return hmac.Equal(last[:], f.digest(password)[:]) })
}

// decoyUser returns the user whose hash is checked when a client sends an unknown user name, or nil
// if the file is empty. A given name always maps to the same user, so unknown names take as long as
// known ones even if the hashes in the file differ in cost.
func (f *PasswordFile) decoyUser(p *Passwords, name string) *user {
	if len(p.all) == 0 {
		return nil
	}
	return p.all[f.number(name)%uint64(len(p.all))]
}
