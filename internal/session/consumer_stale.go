package session

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// OfferBridgeID makes a bridge continue with an imported client ID. The caller must hold the ID of
// the session; see Manager.Reserve.
func OfferBridgeID(st store.Store, now func() time.Time, before *store.Session, id store.BridgeID) error {
	if own := cmp.Or(before.ImportedBridgeID(), before.BridgeID()); own != nil && *own == id {
		return nil
	}
	e := &env{opts: Options{Store: st, Now: now}}
	return e.editDetached(before, func(s *store.Session) ([]store.Change, error) {
		changes := s.RolledBackMarks() // another broker has used that remote session
		if earlier := s.ImportedBridgeID(); earlier != nil {
			changes = append(changes, unsubscribing(s.Client, store.Fact(earlier.ImportedFact()).Filter))
		}
		return append(changes, subscribing(s.Client, store.Fact(id.ImportedFact()))), nil
	})
}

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
