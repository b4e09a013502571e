// Package dynsec converts the configuration of mosquitto's dynamic security plugin,
// dynamic-security.json, to a password file and an ACL file. The result never grants more than the
// plugin does. Where the ACL format cannot express a rule, it grants less, and says so.
package dynsec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// ErrInvalid is wrapped by the errors of Convert, unless ErrTooLarge is.
var ErrInvalid = errors.New("not a valid dynamic-security.json")

// config is the file. Like the plugin's parser, encoding/json ignores the case of names.
type config struct {
	DefaultACLAccess *struct{ PublishClientSend, PublishClientReceive, Subscribe bool }
	Clients          []user
	Groups           []group
	Roles            []role
	AnonymousGroup   string

	roles  map[string]*role
	groups map[string]*group
	member map[string][]reference // the groups of each user
}

type user struct {
	Username        string
	ClientID        *string
	Disabled        bool
	Password, Salt  string
	Iterations      int
	EncodedPassword string `json:"encoded_password"` // mosquitto 2.1
	Roles           []reference
}

// hash returns the text after the colon in a password file, or "" if the user has no password.
func (u *user) hash() string {
	if u.Password == "" && u.EncodedPassword == "" {
		return ""
	}
	hash := cmp.Or(u.EncodedPassword, fmt.Sprintf("$7$%d$%s$%s", u.Iterations, u.Salt, u.Password))
	if u.ClientID != nil {
		hash += auth.TieToClientID(*u.ClientID)
	}
	return hash
}

// ParseClient parses one entry of the list "clients". The hash is empty if the user is disabled or
// has no password, and is not validated. The error quotes no value.
func ParseClient(entry []byte) (name, hash string, err error) {
	var u user
	err = json.Unmarshal(entry, &u)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		return "", "", fmt.Errorf("the field %s has the wrong type: want %v", strings.ToLower(wrong.Field), wrong.Type.Kind())
	}
	switch {
	case err != nil:
		return "", "", errors.New("want an object")
	case u.Disabled:
		return u.Username, "", nil
	case u.Password != "" && u.EncodedPassword == "" && u.Salt == "":
		return "", "", errors.New("the password has no salt, so it is not a hash of the dynamic security plugin")
	}
	return u.Username, u.hash(), nil
}

type group struct {
	Groupname string
	Roles     []reference
	Clients   []reference
}

type role struct {
	Rolename string
	// mosquitto 2.1 refuses all subscriptions with wildcards if this is false.
	AllowWildcardSubs *bool
	ACLs              []entry
}

// reference names a role or a user. In config.member, Rolename holds the name of a group.
type reference struct {
	Rolename, Username string
	Priority           *int
}

type entry struct {
	ACLType, Topic string
	Priority       int
	Allow          bool
}

// Matches reports whether a file that begins with the given bytes looks like the plugin's.
func Matches(start []byte) bool {
	start = bytes.ReplaceAll(start, []byte{0}, nil) // this leaves the ASCII letters of UTF-16
	return bytes.HasPrefix(bytes.TrimLeft(start, "\ufeff\xff\xfe \t\r\n"), []byte("{")) &&
		slices.ContainsFunc([]string{`"clients"`, `"defaultACLAccess"`, `"roles"`, `"groups"`},
			func(key string) bool { return bytes.Contains(start, []byte(key)) })
}

func parse(text []byte) (*config, error) {
	if err := checkEntries(text); err != nil {
		return nil, err
	}

	c := &config{roles: map[string]*role{}, groups: map[string]*group{}, member: map[string][]reference{}}
	err := json.Unmarshal(text, c)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("line %d: %w; look for a comment, a comma too many or too few, "+
			"an invisible character, or text without double quotes",
			1+bytes.Count(text[:syntax.Offset], []byte("\n")), err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if c.DefaultACLAccess == nil && !slices.ContainsFunc(c.Clients, func(u user) bool { return u.Username != "" }) {
		return nil, fmt.Errorf("%w: it has neither clients nor defaultACLAccess", ErrInvalid)
	}
	// The first definition of a name counts.
	for i := range c.Roles {
		if r := &c.Roles[i]; c.roles[r.Rolename] == nil {
			c.roles[r.Rolename] = r
		}
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if g.Groupname == "" || c.groups[g.Groupname] != nil {
			continue
		}
		c.groups[g.Groupname] = g
		for _, m := range g.Clients {
			c.member[m.Username] = append(c.member[m.Username], reference{Rolename: g.Groupname, Priority: m.Priority})
		}
	}
	return c, nil
}

// inOrder returns the names of roles or groups in the order in which the plugin checks them: by
// descending priority, and then by name.
func inOrder(refs []reference) (names []string) {
	priority := func(r reference) int { return *cmp.Or(r.Priority, new(-1)) }
	seen := map[string]bool{"": true}
	refs = slices.DeleteFunc(slices.Clone(refs), func(r reference) bool {
		repeated := seen[r.Rolename]
		seen[r.Rolename] = true
		return repeated
	})
	slices.SortFunc(refs, func(a, b reference) int {
		return cmp.Or(cmp.Compare(priority(b), priority(a)), cmp.Compare(a.Rolename, b.Rolename))
	})
	for _, r := range refs {
		names = append(names, r.Rolename)
	}
	return names
}

// rolesOf returns a client's own roles, followed by the roles of its groups.
func (c *config) rolesOf(own, groups []reference) (roles []*role) {
	names := inOrder(own)
	for _, name := range inOrder(groups) {
		if g := c.groups[name]; g != nil {
			names = append(names, inOrder(g.Roles)...)
		}
	}
	for _, name := range names {
		if r := c.roles[name]; r != nil {
			roles = append(roles, r)
		}
	}
	return roles
}

// entries returns the role's ACLs of one type, in the order in which the plugin checks them.
func (r *role) entries(aclType string) (list []entry) {
	seen := map[string]bool{}
	for _, e := range r.ACLs {
		if strings.EqualFold(e.ACLType, aclType) && !seen[e.Topic] {
			seen[e.Topic], list = true, append(list, e)
		}
	}
	slices.SortStableFunc(list, func(a, b entry) int { return cmp.Compare(b.Priority, a.Priority) })
	return list
}
