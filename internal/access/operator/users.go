// Package operator says who may use the console and the API, and for what.
package operator

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Role is what somebody may do.
type Role string

// Roles.
const (
	Nobody    Role = ""
	Viewer    Role = "viewer"    // may see everything but payloads
	Operator  Role = "operator"  // may see and do everything
	Publisher Role = "publisher" // may publish, and nothing else: a back end
)

// Right is one thing that a role may do.
type Right int

// Rights.
const (
	See     Right = iota // clients, topics, settings
	Act                  // end connections and sessions, clear retained messages, read payloads
	Publish              // messages to any topic
)

// May reports whether a role has a right.
func (r Role) May(do Right) bool {
	switch r {
	case Operator:
		return true
	case Viewer:
		return do == See
	case Publisher:
		return do == Publish
	}
	return false
}

// Users is a file of users as it was read: lines of name:hash:role, with the hashes of clients' password files. A line without a role is a viewer's.
type Users struct {
	passwords *auth.Passwords
	roles     map[string]Role
}

// ParseUsers reads a file of users. An error is an *auth.LineError where a line is wrong.
func ParseUsers(b []byte) (*Users, error) {
	u := &Users{roles: map[string]Role{}}
	var plain bytes.Buffer // the same without roles
	for line := range bytes.Lines(b) {
		name, text, role := splitRole(string(line))
		if role == Nobody {
			role = Viewer
		}
		u.roles[name] = role
		plain.WriteString(text + "\n")
	}
	var err error
	u.passwords, err = auth.ParsePasswords(plain.Bytes())
	return u, err
}

// Admin is the user that a password alone makes.
const Admin = "admin"

// WithAdmin returns the users, and Admin as an operator with this password.
func WithAdmin(users []byte, password string) ([]byte, error) {
	const iterations = 10_000
	hash, err := auth.HashPassword(password, iterations)
	if err != nil {
		return nil, err
	}
	out, found := auth.SetPassword(bytes.Clone(users), Admin, hash+":"+string(Operator))
	if found {
		return nil, fmt.Errorf("there is a user %s in the file too: take one of them away", Admin)
	}
	return out, nil
}

// Count is how many users there are.
func (u *Users) Count() int { return u.passwords.Users() }

// Names lists the users with a role, in order.
func (u *Users) Names(role Role) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(u.roles)) {
		if u.roles[name] == role && name != "" && !strings.HasPrefix(name, "#") {
			all = append(all, name)
		}
	}
	return all
}

// RolesIn lists the roles that the lines of a file say, by user. A client's password file has none.
func RolesIn(file []byte) map[string]Role {
	all := map[string]Role{}
	for line := range bytes.Lines(file) {
		if name, _, role := splitRole(string(line)); role != Nobody && !strings.HasPrefix(name, "#") {
			all[name] = role
		}
	}
	return all
}

// splitRole takes the role off a line; Nobody: it has none.
func splitRole(line string) (name, text string, role Role) {
	text = strings.TrimSpace(line)
	name, rest, _ := strings.Cut(text, ":")
	if i := strings.LastIndexByte(rest, ':'); i >= 0 {
		switch is := Role(strings.TrimSpace(rest[i+1:])); is {
		case Viewer, Operator, Publisher:
			role, text = is, name+":"+rest[:i]
		}
	}
	return strings.TrimSpace(name), text, role
}
