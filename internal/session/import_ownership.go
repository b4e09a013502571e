package session

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// Reserve keeps clients from connecting to this node with the given ID until release is called, so
// that an import can write the session. It returns nil if the ID is in use on this node, unless a
// consumer has it, which is then detached.
func (m *Manager) Reserve(id string) (release func()) {
	if m.consumers.has(id) {
		const detachTimeout = 10 * time.Second
		ctx, cancel := context.WithTimeout(context.Background(), detachTimeout)
		defer cancel()
		if own, _, err := m.evict(ctx, id); err == nil {
			return func() { m.forget(own) }
		}
	}
	m.removeIfExpired(id, m.now()) // the import would replace it without counting its backlog
	c := newPlaceholder(m, id)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clients[id] != nil {
		return nil
	}
	m.clients[id] = c
	return func() {
		m.forget(c)
		m.wakeSuspensionSearch() // the imported session may be a member of a group
	}
}

// SharedGroups returns the shared subscription groups of this node.
func (m *Manager) SharedGroups() *share.Groups { return m.groups }

// unwrappingStore lets shared subscription groups dispatch imported messages, which they know only
// by their positions.
type unwrappingStore struct{ store.Store }

// Get implements store.Log.
func (s unwrappingStore) Get(at store.Position) (store.Record, error) {
	rec, _, err := carrier.Get(s.Store, at)
	return rec, err
}

// adoptSession makes the client's user the owner of a session that was imported without a user that
// this broker can verify. It returns the session as it is stored afterwards.
func (c *Client) adoptSession(s *store.Session) (*store.Session, error) {
	sessions := c.m.opts.Store
	revision, err := c.m.offlineRevision(s)
	if err != nil {
		return nil, err
	}

	// Only the previous principal may connect, and only a connected session can change its
	// principal.
	s, err = sessions.Connect(&store.Change{
		Kind: store.Connect, Client: c.id, Principal: s.Principal, Expiry: s.Expiry, Revision: revision,
	})
	if err != nil {
		return nil, err
	}
	if s == nil { // the session has just ended, and Connect has started an empty one
		return nil, c.m.change(&store.Change{Kind: store.Remove, Client: c.id})
	}
	sessions.Change(&store.Change{Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: s.Expiry}, nil, 0)
	if err := c.m.change(c.m.restoringDetach(s)); err != nil {
		return nil, err
	}
	return sessions.Load(c.id)
}

// mayAdopt reports whether the client may take over an imported session from its nominal owner.
// Without authentication, no client has a principal, whatever user name the other broker recorded.
func (c *Client) mayAdopt(s *store.Session) bool {
	if s.Principal == c.principal || s.Principal == store.Importing || s.ConnectedElsewhere || c.m.isExpired(s) {
		return false
	}
	_, imported := s.Imported()
	return s.Principal == store.AnyUser || (imported && c.m.opts.NoAuth)
}
