package dynsec

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Result holds the converted files.
type Result struct {
	Passwords, ACL []byte
	Users          int // in the password file
	LeftOut        []LeftOut
}

// LeftOut describes something that the plugin allows and the files do not.
type LeftOut struct{ What, Name, Reason string }

const reasonNarrowed = "an ACL file cannot express a grant that overrides a denial, a denial of only reading or only writing, " +
	"or a topic with %c or %u, so some access was removed; review the section"

const reasonName = "a password file cannot hold a name with a colon or a leading #, so only its rules were converted; " +
	"store the users with rocketmqtt users import dynamic-security.json"

type converter struct {
	*config
	passwords, acl bytes.Buffer
	result         Result
}

// Convert converts the contents of a dynamic-security.json, in UTF-8.
func Convert(text []byte) (*Result, error) {
	cfg, err := parse(text)
	if err != nil {
		return nil, err
	}
	c := converter{config: cfg}
	const banner = "# Converted from dynamic-security.json by rocketmqtt import.\n"
	c.passwords.WriteString(banner)
	c.acl.WriteString(banner + "\n# Only the lines below let a client join a shared subscription.\npattern deny $share/#\n")
	c.writeSection("(anonymous)", "\n# Anonymous clients, if they may connect.\n",
		c.rolesOf(nil, []reference{{Rolename: c.AnonymousGroup}}))
	seen := map[string]bool{}
	for i := range c.Clients {
		if u := &c.Clients[i]; !seen[u.Username] {
			seen[u.Username] = true
			c.writeUser(u)
		}
		if c.acl.Len() > maxACLBytes {
			return nil, fmt.Errorf("%w: the ACL file would have more than the %d MiB that a broker loads", ErrTooLarge, maxACLBytes>>20)
		}
	}
	c.reportUndefinedRoles()
	c.result.Passwords, c.result.ACL = c.passwords.Bytes(), c.acl.Bytes()
	return &c.result, nil
}

func (c *converter) leaveOut(what, name, reason string) {
	c.result.LeftOut = append(c.result.LeftOut, LeftOut{what, name, reason})
}

// reportUndefinedRoles reports misspelled roles, which the plugin ignores silently.
func (c *converter) reportUndefinedRoles() {
	seen := map[string]bool{}
	report := func(refs []reference) {
		for _, r := range refs {
			if c.roles[r.Rolename] == nil && !seen[r.Rolename] {
				seen[r.Rolename] = true
				c.leaveOut("role", r.Rolename, "it is assigned, but not defined")
			}
		}
	}
	for i := range c.Clients {
		report(c.Clients[i].Roles)
	}
	for i := range c.Groups {
		report(c.Groups[i].Roles)
	}
}

func (c *converter) writeUser(u *user) {
	switch {
	case u.Disabled:
		c.leaveOut("user", u.Username, "it is disabled")
		return
	case auth.CheckPrincipal(u.Username) != nil || strings.TrimSpace(u.Username) != u.Username:
		c.leaveOut("user", u.Username, "an ACL file cannot hold its name")
		return
	}
	hash := u.hash()
	_, err := auth.ParsePasswords([]byte("user:" + hash))
	switch {
	case hash == "": // it may authenticate with a certificate
		c.leaveOut("password", u.Username, "the user has none; only its rules were converted")
	case err != nil || strings.ContainsAny(hash, "\r\n"):
		c.leaveOut("user", u.Username, "its password hash or client ID is invalid")
		return
	case auth.CheckUserName(u.Username) != nil:
		c.leaveOut("password", u.Username, reasonName)
	default:
		c.passwords.WriteString(u.Username + ":" + hash + "\n")
		c.result.Users++
	}
	c.writeSection(u.Username, "\nuser "+u.Username+"\n", c.rolesOf(u.Roles, c.member[u.Username]))
}

// writeSection writes the rules of a user after a heading. If the broker would reject them, for
// example because a denial has * for a wildcard, the user gets no access at all.
func (c *converter) writeSection(name, heading string, roles []*role) {
	start := c.acl.Len()
	c.acl.WriteString(heading)
	c.writeRules(name, roles)
	if _, err := acl.Parse("rules", c.acl.Bytes()[start:]); err != nil {
		c.acl.Truncate(start)
		first, _, _ := strings.Cut(err.Error(), "\n")
		c.leaveOut("rule set", name, "all access was removed; correct the role and import again: "+first)
	}
}

func (c *converter) writeRules(name string, roles []*role) {
	dollar := dollarLevels(roles)
	var send, receive []entry
	for _, r := range roles {
		send = append(send, r.entries("publishClientSend")...)
		receive = append(receive, r.entries("publishClientReceive")...)
	}
	var sendDefault, receiveDefault, subscribeDefault []string
	if d := c.DefaultACLAccess; d != nil {
		sendDefault = everything(d.PublishClientSend, dollar[1:]) // clients cannot publish to $SYS
		receiveDefault, subscribeDefault = everything(d.PublishClientReceive, dollar), everything(d.Subscribe, dollar)
	}
	write := evaluate(send, sendDefault)
	received := evaluate(receive, receiveDefault)
	read := intersect(evaluate(slices.DeleteFunc(subscribeRules(roles, dollar), isAboutGroups), subscribeDefault), received)
	join := evaluateJoin(roles, subscribeDefault != nil)
	consume, consumed := throughGroups(join, received)
	deny := slices.Concat(write.deny, read.deny, consumed.deny, join.deny)
	if slices.ContainsFunc([]access{write, read, consumed}, func(a access) bool { return a.narrowed || a.isRestrictedBy(deny) }) {
		c.leaveOut("rule set", name, reasonNarrowed)
	}
	slices.Sort(deny)
	for _, lines := range []struct {
		access  string
		filters []string
	}{
		{"deny", slices.Compact(deny)},
		{"read", widest(read.allow)},
		{"write", widest(write.allow)},
		{"read", join.allow},
		{"consume", consume},
	} {
		for _, filter := range lines.filters {
			fmt.Fprintf(&c.acl, "topic %s %s\n", lines.access, filter)
		}
	}
}

// widest drops the filters that another one covers. The broker could take them for attempts to make
// topics read-only, and would reject the file.
func widest(filters []string) (kept []string) {
	for _, filter := range filters {
		if !coveredBy(kept, filter) {
			kept = slices.DeleteFunc(kept, func(earlier string) bool { return coveredBy([]string{filter}, earlier) })
			kept = append(kept, filter)
		}
	}
	return kept
}

// everything returns the filters of a default access.
func everything(allowed bool, dollar []string) (filters []string) {
	if !allowed {
		return nil
	}
	for _, first := range dollar {
		filters = append(filters, first+"/#")
	}
	return append(filters, "#")
}

// isRestrictedBy reports whether the denials of all directions take further topics away from a.
func (a *access) isRestrictedBy(deny []string) bool {
	return slices.ContainsFunc(deny, func(d string) bool { return overlapsAny(a.allow, d) && !coveredBy(a.deny, d) })
}
