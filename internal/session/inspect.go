package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// State describes a connected client at one point in time.
type State struct {
	Client    string
	Principal string // the user that owns the session; empty for an anonymous client
	Peer      Peer
	Version   mqtt.Version
	Connected time.Time // when CONNECT was accepted
	KeepAlive time.Duration
	Expiry    uint32 // session expiry interval in seconds; 0xFFFFFFFF means never
	Will      string // the will topic, or empty if there is no will
	// OldPassword is set if the client has logged in with a password that a rotation has replaced.
	OldPassword bool

	Received, Sent int64 // PUBLISH packets on this connection
	// Acknowledged counts the completed QoS 1 and 2 deliveries of this connection. It wraps around.
	Acknowledged uint32

	Unacknowledged int   // outgoing QoS 1 and 2 messages that are not fully acknowledged
	Window         int   // the limit for Unacknowledged
	Receiving      int   // incoming QoS 1 and 2 messages that are not fully acknowledged
	Full           bool  // the connection's output queue is full
	Behind         bool  // the client is catching up from the log
	Lag            int64 // distance from the end of the log in offsets, or 0 if unknown
	Filters        int   // number of subscriptions
}

// Filter is a subscription of a connected client.
type Filter struct {
	store.Subscription // the embedded Filter field includes any "$share/name/" prefix
	// Only reports whether the client may read a matching topic. It is nil if the client may read
	// all of them.
	Only func(topic string) bool
}

// Clients returns a new slice of the connected clients, in no particular order.
func (m *Manager) Clients() []*Client {
	return slices.DeleteFunc(m.allClients(), func(c *Client) bool { return !c.isLive() })
}

// Client returns the connected client with the given ID, or nil if there is none.
func (m *Manager) Client(id string) *Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.clients[id]; c != nil && c.isLive() {
		return c
	}
	return nil
}

// ID returns the client ID.
func (c *Client) ID() string { return c.id }

// Principal returns State.Principal, which never changes.
func (c *Client) Principal() string { return c.principal }

// State returns the client's current state, or false if its connection has ended.
func (c *Client) State() (State, bool) {
	oldPassword := c.login.usesOldPassword()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return State{}, false
	}
	s := State{
		Client: c.id, Principal: c.principal, Peer: c.peer, Version: c.version,
		Connected: c.m.opts.Clock.ToWall(c.acceptedAt), KeepAlive: c.KeepAlive(), Expiry: c.expiry,
		Received: c.in.count.Load(), Sent: c.out.writer.count, Acknowledged: c.out.acked,
		Unacknowledged: c.out.window.Len(), Window: c.out.window.limit, Receiving: c.in.countReceiving(),
		Full: c.conn.Full(), Filters: c.subs.countFiltersLocked(), OldPassword: oldPassword,
	}
	if c.will != nil {
		s.Will = c.will.Topic
	}
	s.Behind, s.Lag = c.out.cursors.Lag(c.m.opts.Store.Next)
	return s, true
}

// Filters returns the client's subscriptions, in no particular order. The implicit p2p subscription
// is included, with the filter store.P2P.
func (c *Client) Filters() []Filter {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]Filter, 0, len(c.subs.all))
	for _, s := range c.subs.all {
		all = append(all, Filter{s.stored(), s.Only})
	}
	return all
}

// MayRead returns the decision of the client's rules about receiving messages on a topic.
func (c *Client) MayRead(name string) acl.Decision { return c.authz.perms.Load().MayRead(name) }

// Permissions returns the client's rules. nil allows everything.
func (c *Client) Permissions() *acl.Permissions { return c.authz.perms.Load() }

// PossiblePermissions returns the rules that a client gets when it connects with the given ID and
// user, once for each distinct ACL file that can apply. The result is empty if its credentials can
// bring their own rules.
func (m *Manager) PossiblePermissions(client, user string) (anyOf []*acl.Permissions) {
	for _, rules := range m.possibleRules(user) {
		anyOf = append(anyOf, rules.For(client, user, nil))
	}
	return anyOf
}

// HasAuthorizer reports whether an authorization server also decides about topics.
func (m *Manager) HasAuthorizer() bool { return m.opts.Authorizer != nil }

// GroupStates returns the shared subscription groups on this node, in no particular order.
func (m *Manager) GroupStates() []share.State { return m.groups.States() }

// CatchUpBytes returns how much of Limits.CatchUpBytes is in use.
func (m *Manager) CatchUpBytes() int64 {
	m.payloads.mu.Lock()
	defer m.payloads.mu.Unlock()
	return m.payloads.used
}
