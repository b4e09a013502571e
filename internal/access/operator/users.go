// Package operator manages the users of the console and the API, with their passwords and roles.
package operator

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Role determines what a user may do.
type Role string

// The roles.
const (
	NoRole      Role = ""
	Viewer      Role = "viewer"      // may view everything except payloads
	Operator    Role = "operator"    // may view and do everything
	Publisher   Role = "publisher"   // may publish, and get its replies and receipts
	Provisioner Role = "provisioner" // may list, set and delete MQTT users
)

// Right is a class of operations that a role may be allowed to perform.
type Right int

// The rights.
const (
	View      Right = iota // view clients, topics and settings
	Manage                 // disconnect, delete sessions, clear retained messages, read payloads
	Publish                // publish to any topic
	ViewUsers              // list MQTT users
	Provision              // set, import and delete MQTT users
)

// May reports whether a role has a right.
func (r Role) May(do Right) bool {
	switch r {
	case Operator:
		return true
	case Viewer:
		return do == View || do == ViewUsers
	case Provisioner:
		return do == Provision || do == ViewUsers
	case Publisher:
		return do == Publish
	}
	return false
}

// Users is a parsed users file. Each line has the form name:hash:role, with the same hash formats
// as a client password file. The role defaults to Viewer.
type Users struct {
	passwords *auth.Passwords
	roles     map[string]Role
}

// ParseUsers parses a users file. An invalid line is reported as an *auth.LineError.
func ParseUsers(b []byte) (*Users, error) {
	u := &Users{roles: map[string]Role{}}
	var plain bytes.Buffer // the file with the roles removed
	for line := range bytes.Lines(b) {
		name, text, role := splitRole(string(line))
		if role == NoRole {
			role = Viewer
		}
		u.roles[name] = role
		plain.WriteString(text + "\n")
	}
	var err error
	u.passwords, err = auth.ParsePasswords(plain.Bytes())
	return u, err
}

// Admin is the name of the user that WithAdmin adds.
const Admin = "admin"

// WithAdmin returns a copy of a users file with Admin added as an operator with the given hash.
func WithAdmin(users []byte, hash string) ([]byte, error) {
	out, found := auth.SetPassword(bytes.Clone(users), Admin, hash+":"+string(Operator))
	if found {
		return nil, fmt.Errorf("the users file already defines the user %s: remove one of the two definitions", Admin)
	}
	return out, nil
}

// Count returns the number of users.
func (u *Users) Count() int { return u.passwords.Users() }

// Names returns the sorted names of the users that have the given role.
func (u *Users) Names(role Role) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(u.roles)) {
		if u.roles[name] == role && name != "" && !strings.HasPrefix(name, "#") {
			all = append(all, name)
		}
	}
	return all
}

// RolesIn returns the role of each user whose line in the file specifies a role. The result is
// empty for a client password file.
func RolesIn(file []byte) map[string]Role {
	all := map[string]Role{}
	for line := range bytes.Lines(file) {
		if name, _, role := splitRole(string(line)); role != NoRole && !strings.HasPrefix(name, "#") {
			all[name] = role
		}
	}
	return all
}

// splitRole separates the role from the rest of a line. It returns NoRole if the line has none.
func splitRole(line string) (name, text string, role Role) {
	text = strings.TrimSpace(line)
	name, rest, _ := strings.Cut(text, ":")
	if i := strings.LastIndexByte(rest, ':'); i >= 0 {
		switch is := Role(strings.TrimSpace(rest[i+1:])); is {
		case Viewer, Operator, Publisher, Provisioner:
			role, text = is, name+":"+rest[:i]
		}
	}
	return strings.TrimSpace(name), text, role
}
