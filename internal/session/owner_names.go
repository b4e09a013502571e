package session

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A user's name is reserved as a client ID only once that user has connected with it. Until then,
// the device may still need its old login. The first connection leaves a hidden session, so that
// every node knows of it, also after a restart and if the client uses clean sessions.

// maxNameWrites limits the names that wait for the store at a time, because a whole fleet may
// connect for the first time at once.
const maxNameWrites = 256

// usedNames holds the first connections that are not stored yet, so that no CONNECT has to wait for
// that. It has at most one entry for each stored user and each user of a password file.
type usedNames struct {
	mu        sync.Mutex       // a leaf lock
	pending   map[string]int64 // users.Deletion.Version, by name
	isWriting bool
}

// hasUsedName reports whether the current holder of a user name has connected with it as the ID.
func (m *Manager) hasUsedName(name string) (bool, error) {
	deletion := m.opts.Users.LastDeletion(name).Version
	m.usedNames.mu.Lock()
	version, isPending := m.usedNames.pending[name]
	m.usedNames.mu.Unlock()
	if isPending && version >= deletion {
		return true, nil
	}

	s, err := m.opts.Store.Load(store.NameKey(name))
	return s != nil && s.HolderMark() >= deletion, err
}

// reserveOwnName is called for an accepted connection. If the store fails, the client's next
// connection tries again.
func (c *Client) reserveOwnName() {
	m := c.m
	if !m.isolatesIDs() || c.id != c.principal || !m.mayReserveName(c.id) {
		return
	}
	if used, err := m.hasUsedName(c.id); used || err != nil {
		return
	}

	deletion, names := m.opts.Users.LastDeletion(c.id).Version, &m.usedNames
	names.mu.Lock()
	defer names.mu.Unlock()
	if names.pending == nil {
		names.pending = map[string]int64{}
	}
	names.pending[c.id] = deletion
	if !names.isWriting {
		names.isWriting = true
		m.stopped.Go(m.storeUsedNames)
	}
}

// storeUsedNames writes the pending names until none is left, or the node stops.
func (m *Manager) storeUsedNames() {
	for batch := m.usedNames.next(nil); len(batch) > 0; batch = m.usedNames.next(batch) {
		results := make(store.Waiter, len(batch))
		for name, deletion := range batch {
			key := store.NameKey(name)
			m.opts.Store.Change(&store.Change{Kind: store.Connect, Client: key, Principal: name}, nil, 0)
			if deletion != 0 {
				mark := store.HolderMark(name, deletion)
				m.opts.Store.Change(&store.Change{Kind: store.Subscribe, Client: key, Subscription: mark}, nil, 0)
			}
			m.opts.Store.Change(&store.Change{Kind: store.Detach, Client: key}, results, 0)
		}

		for range batch {
			select {
			case <-results:
			case <-m.stop:
				return
			}
		}
	}
}

// next removes the names that have been written, and returns the next ones to write.
func (n *usedNames) next(written map[string]int64) map[string]int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, deletion := range written {
		if n.pending[name] == deletion {
			delete(n.pending, name)
		}
	}
	if len(n.pending) == 0 {
		n.pending, n.isWriting = nil, false // a map never shrinks
		return nil
	}

	batch := map[string]int64{}
	for name, deletion := range n.pending {
		if len(batch) == maxNameWrites {
			break
		}
		batch[name] = deletion
	}
	return batch
}
