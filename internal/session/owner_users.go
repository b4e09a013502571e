package session

import (
	"context"
	"net/netip"
	"time"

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

// awaitOtherUser waits briefly if another user is connected with the client's ID. A device that
// changes its login closes one connection and opens the next, and this node may learn of the two in
// the opposite order.
func (c *Client) awaitOtherUser() {
	const poll = 5 * time.Millisecond
	isTaken := func() bool {
		if other := c.m.Client(c.id); other != nil {
			return other.principal != c.principal
		}
		other, _ := c.findOtherUser() // checkStoredSession reports the error
		return other != nil
	}
	for left := min(c.m.opts.DisconnectLag, c.connectTime().ForQueues()/2); left > 0 && isTaken(); left -= poll {
		time.Sleep(poll)
	}
}

// findOtherUser returns the connection of another user with the client's ID that the session log
// lists, or nil.
func (c *Client) findOtherUser() (*store.Session, error) {
	owners, ok := c.m.opts.Store.(store.Owners)
	if !ok || (c.m.opts.NoAuth && c.principal == "") {
		return nil, nil
	}
	principal, connected, err := owners.ConnectedAs(c.id)
	if err != nil || !connected || principal == c.principal {
		return nil, err
	}
	return connectionOnly(c.id, principal), nil
}

// checkIDBeforeClaim runs checkID in advance. A refused CONNECT keeps a claimed ID until its
// connection has ended, so a stream of them could otherwise lock the owner out.
func (c *Client) checkIDBeforeClaim(p *mqtt.Connect) *mqtt.Error {
	// Most devices may use their ID whoever has a session there, which saves loading it.
	if !c.m.isolatesIDs() || len(p.ClientID) == 0 || c.isBoundToID() {
		return nil
	}
	if c.id == c.principal && c.m.mayReserveName(c.id) {
		return nil
	}
	if other := c.m.Client(c.id); other != nil && other.principal != c.principal {
		return nil // claim decides before it takes the ID
	}

	stored, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return c.connackFault(err)
	}
	_, fault := c.checkID(p, stored)
	return fault
}

// checkID refuses a client ID that belongs to another user, and reports whether the client is the
// heir of stored, which may be nil. It can wait for RocketMQ, because a user that was added through
// another node must not lose its session here.
func (c *Client) checkID(p *mqtt.Connect, stored *store.Session) (isHeir bool, fault *mqtt.Error) {
	isHeir, fault = c.isHeirOf(stored)
	if fault != nil || !c.m.isolatesIDs() || len(p.ClientID) == 0 { // such an ID is random or bound
		return isHeir, fault
	}

	request := c.describeIDRequest(p, stored, isHeir)
	var err error
	request.namesake, err = c.protectionOfName()
	if err != nil {
		return false, c.connackFault(err)
	}
	if request.decide() == idNeedsUserList && c.m.opts.Users.Ready() {
		err = c.m.opts.Users.RefreshAll(context.Background()) // it has its own timeout
		request.owner = c.describeIDRequest(p, stored, isHeir).owner
		if err == nil && request.owner == maybeProtected {
			request.owner = unprotected
		}
	}

	switch request.decide() {
	case idAllowed:
		return isHeir, nil
	case idOfNamesake:
		return false, otherUsersIDFault(c.id, namesakeHint)
	case idOfOwner:
		return false, otherUsersIDFault(stored.Principal, ownerHint)
	default:
		return false, c.login.loginFault(auth.Identity{Err: err}, auth.UsersUnavailable, nil)
	}
}

// describeIDRequest collects the facts for the rule, apart from the namesake. It does not block.
func (c *Client) describeIDRequest(p *mqtt.Connect, stored *store.Session, isHeir bool) idRequest {
	r := idRequest{inherits: isHeir}
	ownerIsBound := false
	switch {
	case stored == nil:
	case c.owns(stored):
		r.resumes = !p.CleanStart && stored.Expiry != 0 && !c.m.isExpired(stored)
	// A CONNECT can cancel a pending will, even if its session has ended.
	case !c.m.isExpired(stored) || stored.Will != nil:
		r.owner = c.m.protectionOfSession(stored)
		ownerIsBound = c.m.bindsIDAnywhere(stored.Principal, c.id)
	}
	r.isGiven = c.isBoundToID() || (c.id == c.principal && c.m.mayReserveName(c.id) && !ownerIsBound)
	return r
}

// protectionOfName returns the protection of the client's ID as another user's name. A stale list
// of users is good enough here, because an outage would otherwise refuse most new sessions.
func (c *Client) protectionOfName() (protection, error) {
	p := protected
	switch {
	case c.id == c.principal:
		return unprotected, nil
	case c.m.mayReserveName(c.id):
	case c.m.awaitsUsers():
		p = maybeProtected
	default:
		return unprotected, nil
	}
	if used, err := c.m.hasUsedName(c.id); !used || err != nil {
		return unprotected, err
	}
	return p, nil
}

// mayReserveName reports whether a user keeps its name as a client ID once it has connected with
// it. That applies only to stored users and password-file users. The broker cannot know whether any
// other user still exists, and unlike a session, a name never expires.
func (e *env) mayReserveName(name string) bool {
	found, mayUseName := e.findUser(name)
	return found && mayUseName && !e.isUserBanned(name)
}

// protectionOfSession returns the protection of a session against other users.
func (e *env) protectionOfSession(s *store.Session) protection {
	// Anonymous sessions and the placeholders of an import have no valid user name.
	if auth.CheckPrincipal(s.Principal) != nil || e.isUserBanned(s.Principal) || e.belongsToFormerHolder(s) {
		return unprotected
	}
	switch found, _ := e.findUser(s.Principal); {
	case found:
		return protected
	case e.belongsToDeletedUser(s):
		return unprotected
	case e.mayAdmit(s.Principal) && !e.awaitsUsers():
		return protected
	// A connected client keeps its ID in any case, so its user is not worth a request.
	case e.opts.Users == nil || s.ConnectedElsewhere:
		return unprotected
	}
	return maybeProtected
}

// mayAdmit reports whether any listener may accept a user, for example with a token.
func (e *env) mayAdmit(name string) bool {
	for _, chain := range e.opts.Chains {
		if admits, _ := chain.MayAdmit(name); admits {
			return true
		}
	}
	return e.opts.Chains == nil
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

// isBoundToID reports whether bindClientId or clientid= gives the client's ID to its user.
func (c *Client) isBoundToID() bool { return c.m.bindsID(c.peer.Listener, c.principal, c.id) }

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

// bindsIDAnywhere is bindsID for all listeners that may accept the user.
func (e *env) bindsIDAnywhere(user, id string) bool {
	for listener, chain := range e.opts.Chains {
		if admits, _ := chain.MayAdmit(user); admits && e.bindsID(listener, user, id) {
			return true
		}
	}
	return false
}
