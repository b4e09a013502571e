package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// State is where a connected client stands at one moment.
type State struct {
	Client    string
	Principal string // who the session belongs to; empty: nobody who logged in
	Peer      Peer
	Version   mqtt.Version
	Connected time.Time // when CONNECT was accepted
	KeepAlive time.Duration
	Expiry    uint32 // seconds that the session outlives the connection; 0xFFFFFFFF for ever
	Will      string // topic of the will; empty: there is none

	Received, Sent int64 // PUBLISH packets of this connection

	Unacknowledged int   // messages of QoS 1 and 2 that were sent, and that the client has not acknowledged to the end
	Window         int   // most of these at a time
	Receiving      int   // messages of QoS 1 and 2 from the client that the server has not acknowledged
	Full           bool  // the connection takes no more at present
	Behind         bool  // the client catches up from the log
	Lag            int64 // offsets that it is behind the end of the log; 0 also while that is not known
	Filters        int   // subscriptions
}

// Filter is a subscription of a connected client.
type Filter struct {
	store.Subscription // Filter as subscribed, "$share/..." included
	// Only says which of the topics that match the client may read; nil: all.
	Only func(topic string) bool
}

// Clients lists the connected clients, in no order. The list is the caller's.
func (m *Manager) Clients() []*Client {
	m.mu.Lock()
	all := make([]*Client, 0, len(m.clients))
	for _, c := range m.clients {
		all = append(all, c)
	}
	m.mu.Unlock() // before the clients are looked at, which takes longer than the list
	return slices.DeleteFunc(all, func(c *Client) bool { return !c.isLive() })
}

// Client returns the connected client with this id; nil: there is none.
func (m *Manager) Client(id string) *Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.clients[id]; c != nil && c.isLive() {
		return c
	}
	return nil
}

// ID is the client id.
func (c *Client) ID() string { return c.id }

// State looks at a client of Clients; false: its connection has ended.
func (c *Client) State() (State, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return State{}, false
	}
	s := State{
		Client: c.id, Principal: c.principal, Peer: c.peer, Version: c.version,
		Connected: time.UnixMilli(c.since), KeepAlive: c.KeepAlive(), Expiry: c.expiry,
		Received: c.in.count.Load(), Sent: c.out.count,
		Unacknowledged: c.out.window.Len(), Window: c.out.sendWindow, Receiving: c.in.qos1.Len() + c.in.received.Len(),
		Full: c.conn.Full(), Filters: c.subs.countFiltersLocked(),
	}
	if c.will != nil {
		s.Will = c.will.Topic
	}
	s.Behind, s.Lag = c.out.cursors.Lag(c.m.opts.Store.Next)
	return s, true
}

// Filters lists the subscriptions of a client, in no order. What it gets without SUBSCRIBE is among them under the filter store.P2P.
func (c *Client) Filters() []Filter {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]Filter, 0, len(c.subs.byName))
	for _, s := range c.subs.byName {
		all = append(all, Filter{s.stored(), s.Only})
	}
	return all
}

// GroupStates lists the shared subscriptions that this process knows, in no order.
func (m *Manager) GroupStates() []share.State { return m.groups.States() }

// CatchUpBytes returns how much of Limits.CatchUpBytes is in use.
func (m *Manager) CatchUpBytes() int64 {
	m.payloads.mu.Lock()
	defer m.payloads.mu.Unlock()
	return m.payloads.used
}
