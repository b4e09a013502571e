package local

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// NoteRollback durably applies store.Session.AfterRollback to every session, including the bridges
// that are not configured now. It must be called before any session is resumed.
func (s *Store) NoteRollback() error {
	snap := s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	var writes store.WriteGroup
	err := view.EachSession(snap, func(sess *store.Session) error {
		for _, c := range sess.AfterRollback() {
			s.Change(&c, writes.Add(), 0)
		}
		return nil
	})
	s.hurry()
	if err := cmp.Or(err, writes.Wait()); err != nil {
		return err
	}
	return s.view.flush()
}
