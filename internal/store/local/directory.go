package local

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Clients implements store.Directory. It lists the clients that have a stored session.
func (s *Store) Clients(q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	err = s.withView(func() error { found, next, err = view.Clients(s.view.db, q); return err })
	return found, next, err
}

var _ store.Directory = (*Store)(nil)
