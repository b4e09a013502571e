package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file applies the limits that all clients share to a CONNECT. See docs/design/isolation.md.

// countConnection counts the connection against its user. other is the same user's connection that
// it is about to take over, or nil.
func (c *Client) countConnection(other *Client) *mqtt.Error {
	var old limit.Client
	if other != nil {
		old = other.limitKey()
	}
	fault := c.m.connections.Join(c.limitKey(), old)
	if fault == nil && other != nil {
		c.charged.Store(other.charged.Swap(0)) // the session stays in memory
	}
	return fault
}

// needsSessionShare reports whether p adds to the persistent sessions of a user that is limited to
// its share. stored is the session with the client's ID, or nil.
func (c *Client) needsSessionShare(p *mqtt.Connect, stored *store.Session) bool {
	isCounted := stored != nil && stored.Expiry != 0 && stored.Principal == c.principal
	return c.m.opts.Shares.IsOn() && c.m.opts.Limits.expiry(p.SessionExpiry) != 0 && !isCounted
}

// checkSessionLimit returns an error if there is no room for the session that p asks for.
func (c *Client) checkSessionLimit(p *mqtt.Connect, stored *store.Session) *mqtt.Error {
	limits := &c.m.opts.Limits
	free := limits.Sessions - c.m.opts.Store.CountSessions()
	if stored == nil && limits.expiry(p.SessionExpiry) != 0 && free <= 0 {
		return c.m.tooManySessions(nil)
	}

	if !c.needsSessionShare(p, stored) {
		return nil
	}
	if stored != nil && stored.Expiry != 0 { // it replaces another user's session
		free++
	}
	if err := c.m.opts.Store.Usage().Sessions.Check(store.HolderOf(c.principal), 1, free); err != nil {
		return c.m.tooManySessions(err)
	}
	return nil
}

// reserveSession keeps concurrent CONNECTs from passing the user's share together. Unless it fails,
// the caller must call release once the session has been stored.
func (c *Client) reserveSession(p *mqtt.Connect, stored *store.Session) (release func(), fault *mqtt.Error) {
	if !c.needsSessionShare(p, stored) {
		return func() {}, nil
	}
	usage, user := &c.m.opts.Store.Usage().Sessions, store.HolderOf(c.principal)
	if err := usage.Reserve(user, 1, c.m.opts.Limits.Sessions); err != nil {
		return nil, c.m.tooManySessions(err)
	}
	return func() { usage.Release(user, 1) }, nil
}

func (m *Manager) tooManySessions(cause error) *mqtt.Error {
	e := &mqtt.Error{
		Code: mqtt.QuotaExceeded, Reason: tooManySessions, LogFields: []any{"limit", m.opts.Limits.Sessions, "key", "maxSessions"},
	}
	return limit.Explain(e, m.opts.Store.Usage().Sessions.Largest("the sessions"), cause,
		"raise maxSessions, or delete unused sessions with rocketmqtt sessions delete --offline")
}

// LargestRetainer returns the user that held most when a message last could not be retained.
func (m *Manager) LargestRetainer() fair.Holder {
	h, _ := m.largestRetainer.Load().(fair.Holder)
	return h
}
