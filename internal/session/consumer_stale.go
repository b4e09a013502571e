package session

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MarkBridge adds store.StaleFact or store.RolledBackFact to a bridge's session. A bridge that is
// running restarts.
func (m *Manager) MarkBridge(ctx context.Context, id, fact string) error {
	own, _, err := m.evict(ctx, id)
	if err != nil {
		return err
	}
	defer m.forget(own)
	old, err := m.opts.Store.Load(id)
	if err != nil || old == nil {
		return err
	}
	err = m.editDetached(old, func(s *store.Session) ([]store.Change, error) {
		return []store.Change{subscribing(s.Client, store.Fact(fact))}, nil
	})
	if errors.Is(err, ErrNoRecipient) { // it has expired
		return nil
	}
	return err
}
