package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sweep removes the sessions whose expiry has passed, a bounded number at a time.
func (m *Manager) sweep() {
	ids, err := m.opts.Store.Expired(m.opts.Now(), sweepMost)
	if err != nil {
		m.log.Error("listing expired sessions failed", "err", err)
		return
	}
	for _, id := range ids {
		m.alone(id, func(old *store.Session) {
			if !m.over(old) {
				return
			}
			if err := m.remove(old); err != nil && !errors.Is(err, store.ErrTaken) { // else another process was faster
				m.log.Error("removing an expired session failed; it is tried again", "client", id, "err", err)
			}
		})
	}
}

// sweepMost is how many sessions one sweep deals with.
const sweepMost = 1000

// alone calls f with the stored session of a client that is not connected, and owns the client id meanwhile.
func (m *Manager) alone(id string, f func(*store.Session)) {
	c := newPlaceholder(m, id)
	m.mu.Lock()
	if m.closing || m.clients[id] != nil {
		m.mu.Unlock()
		return
	}
	m.clients[id] = c
	m.mu.Unlock()
	defer m.forget(c)
	old, err := m.opts.Store.Load(id)
	if err != nil {
		m.log.Error("loading a session failed", "client", id, "err", err)
	}
	if err == nil && old != nil {
		f(old)
	}
}

// remove ends a session that is not connected. If it still has a will, that is due now [MQTT-3.1.2-8].
func (m *Manager) remove(old *store.Session) error {
	ch := &store.Change{Kind: store.Remove, Client: old.Client}
	if m.opts.Capabilities.Will && old.Will != nil && old.WillAt != 0 {
		ch.WillAt = store.AtOnce
	}
	if err := m.change(ch); err != nil {
		return err
	}
	m.groups.Forget(old)
	return nil
}

// over reports whether the time of a session has passed that is not connected to this process.
func (m *Manager) over(s *store.Session) bool {
	return s.Expiry == 0 && !s.Connected || s.ExpiresAt != 0 && m.now() >= s.ExpiresAt
}
