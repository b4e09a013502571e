package session

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A device that gets a login of its own is the heir of its former user. It replaces that user's
// connection and continues its session, like any client that reconnects. An imported session whose
// user is unknown finds its owner in the same way.
//
// The node connects to the session in the former user's name, changes the principal, and detaches.
// The heir then resumes its own session. The store needs no rule of its own for that, and a crash
// at any step leaves the whole session with one of the two users.

// hasClaimOn reports whether the client may be the heir of another user, whatever the session is.
func (c *Client) hasClaimOn(owner string) bool {
	switch {
	case owner == store.AnyUser:
		return true
	case c.principal == "" || owner == c.principal || owner == store.Importing || owner == store.ConsumerPrincipal:
		return false
	}
	return owner == "" || c.isBoundToID() || (c.id == c.principal && !c.m.bindsIDAnywhere(owner, c.id))
}

// isHeirOf reports whether the client inherits s, which may be nil. It can wait for the
// authorization server. A non-nil fault refuses the CONNECT.
func (c *Client) isHeirOf(s *store.Session) (isHeir bool, fault *mqtt.Error) {
	if s == nil || s.Principal == c.principal || s.Principal == store.Importing {
		return false, nil
	}
	if c.m.isExpired(s) { // the device's return may still cancel its will
		return s.Will != nil && c.hasClaimOn(s.Principal), nil
	}
	// Without authentication, nobody is the user that the other broker has recorded.
	if _, imported := s.Imported(); imported && c.m.opts.NoAuth && s.Kind() == store.KindClient {
		return true, nil
	}

	switch {
	case !c.hasClaimOn(s.Principal):
		return false, nil
	case s.Principal == "" || s.Principal == store.AnyUser: // delivery skips what it may not read
		return true, nil
	}
	return c.authz.mayReadAll(s)
}

// mayReadAll reports whether the client may read every topic that a session has subscribed to.
func (az *authorizer) mayReadAll(stored *store.Session) (allowed bool, fault *mqtt.Error) {
	may := az.perms.Load().WithDeniedFilters(nil, "")
	var asked []auth.AuthzRequest
	for sub := range stored.Filters() {
		s := subscriptionOf(sub)
		if s.p2p() { // the client has not asked for it
			continue
		}
		if d, only := may.MaySubscribe(s.name()); !d.Allowed || only != nil {
			return false, nil
		}
		asked = append(asked, az.requestFor(s))
	}
	if az.remote == nil {
		return true, nil
	}

	refused, err := az.askAll(asked)
	if err != nil {
		return false, authzUnavailable(mqtt.ServerUnavailable, err)
	}
	return !slices.Contains(refused, true), nil
}

// connectionOnly stands for a user's open connection that has no stored session.
func connectionOnly(client, principal string) *store.Session {
	return &store.Session{Client: client, Principal: principal, Connected: true, ConnectedElsewhere: true}
}

// checkHeirOf returns an error unless the client may replace another user's connection to this
// node.
func (c *Client) checkHeirOf(p *mqtt.Connect, other *Client) *mqtt.Error {
	if !c.hasClaimOn(other.principal) { // a stranger must not make the node load the session
		return connectedUserFault(other)
	}

	stored, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return c.connackFault(err)
	}
	if stored == nil || stored.Principal != other.principal {
		stored = connectionOnly(c.id, other.principal)
	}
	switch isHeir, fault := c.checkID(p, stored); {
	case fault != nil:
		return fault
	case !isHeir:
		return connectedUserFault(other)
	}
	return c.checkBeforeTakeover(p, other)
}

// inherit ends the former user's connection to any node, and makes its session one of the client's
// user. It returns that session, or nil if there was none to continue.
func (c *Client) inherit(p *mqtt.Connect, former *store.Session) (*store.Session, *mqtt.Error) {
	// This node may not have read of the session that the former user has now. An expiry interval
	// of 0 would end that session if the node crashed.
	s, err := c.m.connectOver(former, &store.Change{
		Kind: store.Connect, Client: c.id, Principal: former.Principal, Expiry: max(former.Expiry, c.m.opts.Limits.expiry(p.SessionExpiry)),
		WaitUntil: c.waitUntil, Yields: true,
	})
	if errors.Is(err, store.ErrOvertaken) {
		err = errSessionChanged
	}
	if err != nil {
		return nil, c.connackFault(err)
	}

	// If a step fails, Closed gives up the client ID, and tries until the store has accepted that.
	var fault *mqtt.Error
	if s == nil {
		c.acquire(holdsWill)
		c.m.groups.Forget(former)
		fault = c.endFormerConnection()
	} else {
		c.acquire(holdsSession)
		s, fault = c.takeFormerSession(s)
	}
	if fault != nil {
		return nil, fault
	}
	c.acquire(holdsClientID)
	return s, nil
}

// endFormerConnection is the rest of inherit if the former user's session has ended with its
// connection. Store.Connect may have started an empty one.
func (c *Client) endFormerConnection() *mqtt.Error {
	if fault := c.publishEarlierWills(); fault != nil {
		return fault
	}
	if err := c.m.change(&store.Change{Kind: store.Remove, Client: c.id}); err != nil {
		return c.connackFault(err)
	}
	return nil
}

// takeFormerSession is the rest of inherit for the session s. The result still has the will that
// has been canceled, so that the CONNECT is treated like any other that cancels one.
func (c *Client) takeFormerSession(s *store.Session) (*store.Session, *mqtt.Error) {
	if fault := c.changeUser(s); fault != nil {
		c.restoreSession(s)
		return nil, fault
	}

	inherited := *s
	inherited.Principal, inherited.ExpiresAt = c.principal, 0
	detached := inherited
	detached.Will, detached.WillAt, detached.Stopped = nil, 0, false
	if err := c.m.change(c.m.restoringDetach(&detached)); err != nil {
		c.restoreSession(&detached)
		return nil, c.connackFault(err)
	}
	c.m.log.Info("a client has inherited its session from another user", "client", c.id, "user", c.principal, "owner", s.Principal,
		"address", c.peer.Addr)
	return &inherited, nil
}

// changeUser makes the client's user the principal of a session that this node owns.
func (c *Client) changeUser(s *store.Session) *mqtt.Error {
	// The former user may have subscribed to more in the meantime. The next CONNECT will know that.
	resumed := *s
	resumed.Connected, resumed.ExpiresAt = true, 0
	switch isHeir, fault := c.isHeirOf(&resumed); {
	case fault != nil:
		return fault
	case !isHeir:
		return c.connackFault(store.ErrTakenOver)
	}
	// A will that is due is published with the name and the permissions of the current principal.
	if fault := c.publishEarlierWills(); fault != nil {
		return fault
	}

	// The marks come first, because they do no harm if the session stays with the former user.
	var marks store.WriteGroup
	if mark := c.holderMark(nil); mark != nil {
		c.m.opts.Store.Change(mark, marks.Add(), 0)
	}
	unreleased := s.Received
	if intents, ok := c.m.opts.Store.(store.Intents); ok {
		unreleased = slices.Concat(unreleased, intents.IntentIDs(c.id))
	}
	for _, id := range unreleased {
		c.m.opts.Store.Change(&store.Change{Kind: store.Subscribe, Client: c.id, Subscription: store.InheritedID(id)}, marks.Add(), 0)
	}

	err := marks.Wait()
	if err == nil {
		err = c.m.change(&store.Change{Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: s.Expiry})
	}
	if err != nil {
		return c.connackFault(err)
	}
	return nil
}
