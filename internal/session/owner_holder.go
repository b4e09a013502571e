package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A user name that is deleted and enrolled again has a new holder, who must not resume the sessions
// of the former one. Their principals are equal, so a session of such a name has a
// store.HolderMark. Times alone would not do, because a session that is inherited is older than its
// user, and because the clocks of a cluster differ.

// belongsToFormerHolder reports whether the name of a session's user has been deleted and enrolled
// again since it used the session.
func (e *env) belongsToFormerHolder(s *store.Session) bool {
	return s.Expiry != 0 && e.opts.Users.LastDeletion(s.Principal).Disowns(s.HolderMark(), s.Created)
}

// belongsToDeletedUser reports whether a session's user has been deleted, and no other method, such
// as a certificate, has admitted that name to the session since.
func (e *env) belongsToDeletedUser(s *store.Session) bool {
	d := e.opts.Users.LastDeletion(s.Principal)
	return d.IsCurrent && s.HolderMark() < d.Version
}

// owns reports whether a session, which may be nil, belongs to the client's user.
func (c *Client) owns(s *store.Session) bool {
	return s != nil && s.Principal == c.principal && !c.m.belongsToFormerHolder(s)
}

// holderMark returns the change that marks a session as one of the client's user, or nil if it
// needs none. s is nil for a session that is new to that user.
func (c *Client) holderMark(s *store.Session) *store.Change {
	deletion := c.m.opts.Users.LastDeletion(c.principal).Version
	if deletion == 0 || (s != nil && s.HolderMark() >= deletion) {
		return nil
	}
	return &store.Change{Kind: store.Subscribe, Client: c.id, Subscription: store.HolderMark(c.principal, deletion)}
}

// markHolder is called once this node owns the session. old is the session that is being resumed,
// if any. A non-nil result refuses the CONNECT.
func (c *Client) markHolder(old *store.Session) *mqtt.Error {
	if old != nil && !c.owns(old) { // this node had not read of it, and the next CONNECT deletes it
		return c.connackFault(store.ErrTakenOver)
	}
	// The mark precedes the changes for which the client gets an acknowledgment.
	if mark := c.holderMark(old); mark != nil && c.expiry != 0 {
		c.m.opts.Store.Change(mark, nil, 0)
	}
	return nil
}
