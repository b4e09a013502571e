package local

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Connect implements store.Sessions. No other node shares the embedded store, so there is never a
// handoff.
func (s *Store) Connect(c *store.Change) (*store.Session, error) {
	stored, err := s.Load(c.Client)
	if err != nil {
		return nil, err
	}
	old := stored
	if stored != nil && s.isSessionExpired(stored) {
		old = nil
	}
	if old != nil && old.Principal != c.Principal {
		return nil, fmt.Errorf("connect client %.200q: %w", c.Client, store.ErrPrincipal)
	}
	if c.Clean {
		old = nil
	}
	ch := connectChange(c, stored != nil, old != nil)
	if ch == nil {
		return nil, nil
	}
	if s.shouldPublishWill(stored, old != nil) {
		ch.WillAt, stored.Will, stored.WillAt = store.Immediately, nil, 0
	}
	if err := s.changeSync(ch); err != nil {
		return nil, err
	}
	return old, nil
}

// shouldPublishWill reports whether the will of the stored session must be published now that its
// client is reconnecting. That is the case if the will delay has passed or the session is not
// resumed [MQTT-3.1.3-9]. If the connection ended because the broker stopped, the will is discarded
// instead, unless Options.NoWillGrace is set.
func (s *Store) shouldPublishWill(stored *store.Session, resumes bool) bool {
	if s.opts.DropWills || stored == nil || stored.Will == nil || stored.WillAt == 0 {
		return false
	}
	discard := lostByServer(stored) && !s.opts.NoWillGrace
	return !discard && (!resumes || stored.WillAt <= s.now())
}

// connectChange returns the change to write for a new connection, or nil if no change is needed.
// The exists argument is true if the client has a stored session, and resumes is true if the
// connection resumes that session.
func connectChange(c *store.Change, exists, resumes bool) *store.Change {
	switch {
	case resumes || c.Expiry != 0 || c.Will != nil:
		ch := *c
		ch.Clean = !resumes
		return &ch
	case exists:
		return &store.Change{Kind: store.Remove, Client: c.Client}
	}
	return nil
}

// isSessionExpired reports whether a session has expired. A session with an expiry interval of 0
// ended with its connection, even if that was never recorded.
func (s *Store) isSessionExpired(sess *store.Session) bool {
	return sess.Expiry == 0 || (sess.ExpiresAt != 0 && s.now() >= sess.ExpiresAt)
}

// changeSync writes c and waits until it is durable.
func (s *Store) changeSync(c *store.Change) error {
	w := store.NewWaiter()
	s.Change(c, w, 0)
	return w.Wait()
}

// Announce does nothing, because there are no other nodes to notify.
func (s *Store) Announce(string, string) {}

// Gone does nothing, because there are no other nodes to notify.
func (s *Store) Gone(string) {}
