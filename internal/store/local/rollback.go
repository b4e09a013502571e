package local

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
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

// RemoveStateOf durably removes the sessions, wills and delayed messages of the given users. It
// must be called before any session is resumed.
func (s *Store) RemoveStateOf(users []string) (sessions, delayed int, err error) {
	if len(users) == 0 {
		return 0, 0, nil
	}
	isListed := make(map[string]bool, len(users))
	for _, name := range users {
		isListed[name] = true
	}
	snap := s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	var writes store.WriteGroup

	inSessions := view.EachSession(snap, func(sess *store.Session) error {
		if sess.Kind() == store.KindClient && isListed[sess.Principal] {
			s.Change(&store.Change{Kind: store.Remove, Client: sess.Client}, writes.Add(), 0)
			sessions++
		}
		return nil
	})
	inDelayed := view.EachDelayed(snap, store.DelayedQuery{}, func(d *store.Delayed) error {
		if isListed[d.User] {
			s.Change(&store.Change{Kind: store.Remove, Client: d.Key}, writes.Add(), 0)
			delayed++
		}
		return nil
	})
	inWills := kv.Each(snap, []byte{keyDetachedWill}, func(key, value []byte) error {
		d := view.Decoder{B: value}
		client, principal, will := detachedWillClient(key), d.String(), d.Will()
		if d.Err == nil && isListed[principal] && !store.KindOf(client).IsHidden() {
			s.Change(&store.Change{Kind: store.WillDone, Client: client, Will: &store.Will{ID: will.ID}}, writes.Add(), 0)
		}
		return d.Err
	})
	s.hurry()
	return sessions, delayed, cmp.Or(inSessions, inDelayed, inWills, writes.Wait())
}
