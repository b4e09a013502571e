package model

import (
	"slices"
	"strings"
)

// The steps in this file change who a client is. A device that gets a login of its own must keep
// its session, so the oracle makes no allowance for that. A name that is enrolled again must not.

// formerUser returns the user that a client with the option former logs in as at first.
func formerUser(s step) string {
	if s.text("former") == "anonymous" {
		return ""
	}
	return "former-" + s.client()
}

// addHeirs lets clients start with another login. Only an anonymous session is inherited whatever
// the permissions are, and the ACL file of a script has no rules for it.
func (g *generator) addHeirs() {
	acl := g.script.declaration("world").text("acl")
	if acl == "file" || g.enabled["stored-users"] {
		return
	}

	var heirs []string
	for i, s := range g.script {
		switch {
		case s.verb() != "client" || s.number("site") > 0:
		case heirs == nil && (acl != "" || g.chance(40)): // two anonymous clients would be one user
			g.script[i], heirs = append(slices.Clip(s), "former=anonymous"), append(heirs, s.client())
		case acl == "":
			g.script[i], heirs = append(slices.Clip(s), "former=user"), append(heirs, s.client())
		}
	}
	if heirs == nil {
		return
	}
	if slices.ContainsFunc(g.script, func(s step) bool { return s.text("former") == "anonymous" }) {
		g.addSettings("allowAnonymous=true")
	}

	g.weave(2*len(heirs), func() {
		heir := g.oneOf(heirs)
		if g.enabled["cuts"] && g.chance(20) {
			g.add("cut", heir, g.fuse())
		}
		g.add("connect", heir, "own", g.with("clean", 10, "clean"), g.anyNode())
	})
}

// mayHaveUser reports whether a message may be stored with the given user.
func (m *message) mayHaveUser(user string) bool {
	if m.users == nil { // no connection of a client has carried it
		return user == strings.TrimPrefix(m.from.name, "operator")
	}
	return slices.Contains(m.users, user)
}

// followEnrollments gives up the session if the client's user may have been deleted and created
// again. If that is certain, the broker has to report that it has no session.
func (c *client) followEnrollments() {
	var deletion *userChange
	for i, u := range c.w.userChanges {
		switch {
		case u.user != c.name || u.undone != never:
		case u.deletes && u.result != userNotFound:
			deletion = u
		case deletion != nil && i >= c.seenUserChanges && (u.result == userCreated || u.result == resultUnknown):
			// A node with a wrong clock records a wrong time of the enrollment.
			isCertain := deletion.result == userDeleted && u.result == userCreated && !c.site.disturbed(span{deletion.from, c.w.now()}) &&
				u.node.impairments == nil
			hadSession := c.session != nil
			c.giveUpSession()
			c.mustClean = !isCertain || !hadSession
		}
	}
	c.seenUserChanges = len(c.w.userChanges)
}
