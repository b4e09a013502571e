package session

import (
	"context"
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The remedies for a client ID that belongs to another user.
const (
	ownerHint    = "give the client its own ID, or free this one with rocketmqtt sessions delete CLIENT"
	namesakeHint = "the ID is the owner's user name; give the client its own ID, or let it log in as the owner"
)

// otherUsersIDFault refuses a client ID. Only the log names the owner.
func otherUsersIDFault(owner, hint string, fields ...any) *mqtt.Error {
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: otherUsersID, LogFields: append(fields, "owner", owner, "hint", hint)}
}

// isolatesIDs reports whether the rule of owner_rule.go applies. Without authentication, no owner
// could return to its session.
func (e *env) isolatesIDs() bool { return e.opts.IsolateUsers && !e.opts.NoAuth }

// checkIDBeforeClaim runs checkID in advance. A refused CONNECT keeps a claimed ID until its
// connection has ended, so a stream of them could otherwise lock the owner out.
func (c *Client) checkIDBeforeClaim(p *mqtt.Connect) *mqtt.Error {
	if !c.m.isolatesIDs() || len(p.ClientID) == 0 {
		return nil
	}

	// Most devices may use their ID whoever has a session there, which saves loading it.
	worst := c.describeIDRequest(p, nil)
	worst.owner = protected
	if worst.decide() == idAllowed {
		return nil
	}

	// A stranger must not make the node load the session of a connected client.
	if other := c.m.Client(c.id); other != nil && other.principal != c.principal {
		return otherUsersIDFault(other.principal, ownerHint, "other", other.peer.Addr)
	}

	stored, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return c.connackFault(err)
	}
	return c.checkID(p, stored)
}

// checkID refuses a client ID that belongs to another user. stored may be nil. It can wait for
// RocketMQ, because a user that was added through another node must not lose its session here.
func (c *Client) checkID(p *mqtt.Connect, stored *store.Session) *mqtt.Error {
	if !c.m.isolatesIDs() || len(p.ClientID) == 0 { // an assigned ID is either random or bound
		return nil
	}

	request := c.describeIDRequest(p, stored)
	var err error
	if request.decide() == idNeedsUserList && c.m.opts.Users.Ready() {
		err = c.m.opts.Users.RefreshAll(context.Background()) // it has its own timeout
		request = c.describeIDRequest(p, stored)
		if err == nil && request.owner == maybeProtected {
			request.owner = unprotected
		}
	}

	switch request.decide() {
	case idAllowed:
		return nil
	case idOfNamesake:
		return otherUsersIDFault(c.id, namesakeHint)
	case idOfOwner:
		return otherUsersIDFault(stored.Principal, ownerHint)
	default:
		return c.login.loginFault(auth.Identity{Err: err}, auth.UsersUnavailable, nil)
	}
}

// describeIDRequest collects the facts for the rule. It does not block.
func (c *Client) describeIDRequest(p *mqtt.Connect, stored *store.Session) idRequest {
	r := idRequest{
		isBound:   c.m.bindsID(c.peer.Listener, c.principal, c.id),
		isOwnName: c.id == c.principal,
		namesake:  c.m.protectionOfName(c.id),
	}
	switch {
	case stored == nil:
	case stored.Principal == c.principal:
		r.resumes = !p.CleanStart && stored.Expiry != 0 && !c.m.isExpired(stored)
	// A CONNECT can cancel a pending will, even if its session has ended.
	case !c.m.isExpired(stored) || stored.Will != nil:
		r.owner = c.m.protectionOfSession(stored)
		r.ownerIsBound = c.m.bindsIDAnywhere(stored.Principal, c.id)
	}
	return r
}

// protectionOfName returns the protection of the client ID that equals a user name. A stale list of
// users is good enough here, because an outage would otherwise refuse most new sessions.
func (e *env) protectionOfName(name string) protection {
	found, mayUseName := e.findUser(name)
	switch {
	case found && mayUseName && !e.isUserBanned(name):
		return protected
	case !found && e.awaitsUsers():
		return maybeProtected
	}
	return unprotected
}

// protectionOfSession returns the protection of a session against other users.
func (e *env) protectionOfSession(s *store.Session) protection {
	// Anonymous sessions and the placeholders of an import have no valid user name.
	if auth.CheckPrincipal(s.Principal) != nil || e.isUserBanned(s.Principal) {
		return unprotected
	}
	if found, _ := e.findUser(s.Principal); found {
		return protected
	}
	// A connected client keeps its ID in any case, so its user is not worth a request.
	if e.opts.Users == nil || s.ConnectedElsewhere {
		return unprotected
	}
	return maybeProtected
}

// findUser looks for a name among the stored users and in the password files of all listeners.
// mayUseName is false if clientid= ties the user to another client ID everywhere.
func (e *env) findUser(name string) (found, mayUseName bool) {
	for _, chain := range e.opts.Chains {
		tiedID, ok := chain.FindUser(name)
		if ok && (tiedID == "" || tiedID == name) {
			return true, true
		}
		found = found || ok
	}
	if found || e.opts.Users == nil {
		return found, false
	}

	// Another node may accept the stored users although this one does not.
	user, ok := e.opts.Users.Find(name)
	return ok && !user.Revoked, user.ClientID == "" || user.ClientID == name
}

// awaitsUsers reports whether the node accepts the stored users, but has never read them.
func (e *env) awaitsUsers() bool {
	if e.opts.Users == nil || e.opts.Users.Ready() {
		return false
	}
	for _, chain := range e.opts.Chains {
		if chain.Method(auth.LoginUsers) != nil {
			return true
		}
	}
	return false
}

// isUserBanned reports whether an operator has banned a user. Automatic bans apply to client IDs,
// so a bad network cannot expose a session.
func (e *env) isUserBanned(name string) bool { return e.opts.Bans.Check("", name, netip.Addr{}) != nil }

// bindsID reports whether bindClientId or clientid= gives a client ID to a user on a listener.
func (e *env) bindsID(listener, user, id string) bool {
	if chain := e.opts.Chains[listener]; chain != nil {
		if tiedID, _ := chain.FindUser(user); tiedID == id {
			return true
		}
	}
	binding := e.policies.of(listener).Binding
	if !binding.Enabled() {
		return false
	}
	bound, err := binding.ClientID(&auth.Identity{Principal: user}, id, false)
	return err == nil && bound == id
}

// bindsIDAnywhere is bindsID for all listeners that have the user.
func (e *env) bindsIDAnywhere(user, id string) bool {
	for listener, chain := range e.opts.Chains {
		if _, found := chain.FindUser(user); found && e.bindsID(listener, user, id) {
			return true
		}
	}
	return false
}
