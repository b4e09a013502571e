package auth

import (
	"errors"
	"fmt"
	"strings"
)

// Binding ties client IDs to users. This keeps one user from taking another user's client ID and
// thereby gaining access to the topics that the ACL grants to that ID.
type Binding string

// The values of the bindClientId setting. The zero value acts like BindOff.
const (
	BindOff     Binding = "off"     // any client ID
	BindEqual   Binding = "equal"   // the client ID must be the user name
	BindPrefix  Binding = "prefix"  // the client ID must be the user name, or "user:anything"
	BindReplace Binding = "replace" // the user name replaces the client ID
)

// Enabled reports whether b restricts client IDs.
func (b Binding) Enabled() bool { return b != "" && b != BindOff }

// ClientID returns the client ID that an authenticated client has to use. id is the client ID that
// the client sent, or the random one that the server has assigned.
func (b Binding) ClientID(who *Identity, id string, assigned bool) (string, error) {
	user := who.Principal
	switch {
	case who.OnlyClientID != "" && id != who.OnlyClientID:
		return "", fmt.Errorf("want %q, as in the password file", who.OnlyClientID)
	case !b.Enabled() || who.OwnsClientID || (user == "" && assigned):
		return id, nil
	case user == "":
		return "", errors.New("an anonymous client must send an empty client ID")
	case b == BindPrefix && assigned:
		return user + ":" + id, nil
	case b == BindPrefix:
		// The owner is everything before the last colon. Otherwise the user "a" could take the IDs
		// of the user "a:b".
		owner := id
		if i := strings.LastIndexByte(id, ':'); i >= 0 {
			owner = id[:i]
		}
		if owner != user {
			return "", fmt.Errorf("want %q followed by text without a colon", user+":")
		}
		return id, nil
	case b == BindEqual && !assigned && id != user:
		return "", fmt.Errorf("want %q", user)
	}
	return user, nil
}
