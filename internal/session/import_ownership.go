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
	// The import would replace an expired session without counting its backlog.
	m.removeIfExpired(id, m.now(), connectLimits())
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
	return carrier.Get(s.Store, at)
}
