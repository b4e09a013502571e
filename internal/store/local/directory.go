package local

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Clients lists clients with a session; see store.Directory.
func (s *Store) Clients(q *store.ClientQuery) (found []store.Known, next string, err error) {
	err = s.withView(func() error { found, next, err = view.Clients(s.view.db, q); return err })
	return found, next, err
}

// CompareClients orders client ids as Clients does.
func (s *Store) CompareClients(a, b string) int { return view.CompareClients(a, b) }

var _ store.Directory = (*Store)(nil)
