package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sweep removes up to maxSweep expired sessions. It stops waiting for the removals once they make
// no progress, because one of them can take as long as the outage of a RocketMQ broker.
func (m *Manager) sweep() {
	if m.wills.InGrace() {
		return
	}
	now := m.opts.Now()
	ids, err := m.opts.Store.Expired(now, maxSweep)
	if err != nil {
		m.log.Error("failed to list expired sessions", "err", err)
		return
	}

	// The removals share their syncs, as the CONNECTs that created the sessions did. One at a time,
	// they would fall behind a fleet that keeps changing its client IDs.
	limits := sweepLimits(len(ids))
	finished := make(chan struct{}, maxConcurrentRemovals)
	for running := 0; (running > 0 || len(ids) > 0) && m.counting.ctx.Err() == nil; {
		if len(ids) > 0 && running < maxConcurrentRemovals {
			id := ids[0]
			ids = ids[1:]
			running++
			m.stopped.Go(func() {
				m.removeIfExpired(id, now.UnixMilli(), limits)
				finished <- struct{}{}
			})
			continue
		}

		select {
		case <-finished:
			running--
		case <-time.After(m.opts.Limits.ProgressInterval):
			return // a waiting removal holds its client ID, so later sweeps do not repeat it
		}
	}
}

// removeIfExpired removes a session if it had expired by the given time.
func (m *Manager) removeIfExpired(id string, by int64, limits countLimits) {
	// The client may visit another node at any moment. The revision makes the store reject the
	// removal in that case, so it has to be read before the session.
	revision, err := m.opts.Store.Revision(id)
	if err == nil {
		m.withOfflineSession(id, func(old *store.Session) {
			if old.ExpiresAt == 0 || old.ExpiresAt > by {
				return
			}
			err = m.removeExpired(old, revision, limits)
		})
	}

	// Another node may have removed or taken over the session first.
	if err != nil && !errors.Is(err, store.ErrTakenOver) {
		m.log.Error("failed to remove an expired session; will retry", "client", id, "err", err)
	}
}

// removeExpired removes an expired session and reports its backlog, or leaves it to a later sweep.
func (m *Manager) removeExpired(old *store.Session, revision uint64, limits countLimits) error {
	if m.outlivesExpiredMembers(old) {
		return nil
	}
	lost := m.countBacklog(old, limits)
	if m.counting.ctx.Err() != nil { // the shutdown may have cut the count short
		return nil
	}

	if err := m.removeRevision(old, revision); err != nil {
		return err
	}
	m.reportLoss(lost, drop.SessionExpired)
	m.expired.Add(1)
	return nil
}

// ExpiredSessions returns how many sessions this node has removed because they had expired.
func (m *Manager) ExpiredSessions() int64 { return m.expired.Load() }

// maxSweep is the maximum number of sessions that one sweep removes.
const maxSweep = 1000

// maxConcurrentRemovals limits the expired sessions that a sweep holds in memory.
const maxConcurrentRemovals = 64

// withOfflineSession calls f with the stored session of an offline client, and keeps the client
// from connecting to this node until f returns. It does nothing if the client is connected here or
// has no session.
func (m *Manager) withOfflineSession(id string, f func(*store.Session)) {
	c := m.holdOfflineID(id)
	if c == nil {
		return
	}
	defer m.forget(c)
	old, err := m.opts.Store.Load(id)
	if err != nil {
		m.log.Error("failed to load a session", "client", id, "err", err)
	}
	if err == nil && old != nil {
		f(old)
	}
}

// holdOfflineID keeps a client from connecting to this node until the result is passed to forget.
// It returns nil if the client ID is in use here, or the node is shutting down.
func (m *Manager) holdOfflineID(id string) *Client {
	c := newPlaceholder(m, id)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closing || m.clients[id] != nil {
		return nil
	}
	m.clients[id] = c
	return c
}

// remove deletes the session of an offline client. If the session still has a will, the will
// becomes due immediately [MQTT-3.1.2-8].
func (m *Manager) remove(old *store.Session) error { return m.removeRevision(old, 0) }

// isExpired reports whether s has expired. The session's client must not be connected to this node.
func (m *Manager) isExpired(s *store.Session) bool {
	return (s.Expiry == 0 && !s.Connected) || (s.ExpiresAt != 0 && m.now() >= s.ExpiresAt)
}
