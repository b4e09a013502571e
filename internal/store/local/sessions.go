package local

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Load implements store.Sessions. For a session that was connected when the broker crashed, Cursor
// includes the last checkpoint of that run, and ExpiresAt is counted from the following startup.
func (s *Store) Load(client string) (sess *store.Session, err error) {
	err = s.withView(func() error {
		snap := s.view.db.NewSnapshot()
		defer snap.Close() //nolint:errcheck // read-only
		var head *view.Head
		sess, head, err = view.Load(snap, client)
		if err == nil && sess != nil && head.Connected {
			sess.SentUpTo = []store.Position{{Offset: s.opened}}
		}
		return err
	})
	return sess, err
}

// Revision implements store.Sessions. The end of a connection renews the session's expiry time and
// its positions in the log, so a hash of the session will do.
func (s *Store) Revision(client string) (revision uint64, err error) {
	err = s.withView(func() error { revision, err = view.HashSession(s.view.db, client); return err })
	return max(revision, 1), err
}

// withView calls f and keeps the view open until it returns. It returns store.ErrClosed if the
// store is closed.
func (s *Store) withView(f func() error) error {
	if !s.users.enter() {
		return store.ErrClosed
	}
	defer s.users.leave()
	return f()
}

// Groups implements store.Shares.
func (s *Store) Groups() (groups []store.Group, err error) {
	err = s.withView(func() error { groups, err = view.Groups(s.view.db); return err })
	return groups, err
}

// GroupMembers implements store.Shares.
func (s *Store) GroupMembers(filter, after string, max int) (clients []string, err error) {
	err = s.withView(func() error { clients, err = view.GroupMembers(s.view.db, filter, after, max); return err })
	return clients, err
}

// WholeShare returns nil, because the store is not clustered.
func (s *Store) WholeShare(string) (*store.Share, error) { return nil, nil }

// Clustered returns false, because no other node shares the embedded store.
func (s *Store) Clustered() bool { return false }

// Share implements store.Shares. It is never called, because the store is not clustered.
func (s *Store) Share(string, int64) (*store.Share, error) { return nil, nil }

// RewindShare implements store.Shares. It is never called, because the store is not clustered.
func (s *Store) RewindShare(*store.GroupRewind) error { return nil }

// ShareEpoch implements store.Shares. A standalone broker is never declared dead.
func (s *Store) ShareEpoch(string) (epoch uint64, certain bool) { return 0, true }

// Report implements store.Shares. It is never called, because the store is not clustered.
func (s *Store) Report(_ *store.ShareReport, done store.Completion, token uint64) {
	done.Appended(token, store.Position{}, nil)
}

// Expired implements store.Sessions. The clients are sorted by expiry time, earliest first.
func (s *Store) Expired(now time.Time, max int) (clients []string, err error) {
	err = s.withView(func() error { clients, err = view.Expired(s.view.db, now, max, nil); return err })
	return clients, err
}

// CountSessions returns the number of persistent sessions.
func (s *Store) CountSessions() int64 { return s.view.tally.Persistent() }

// Usage implements store.Sessions.
func (s *Store) Usage() *store.Usage { return &s.view.tally.Usage }

// Bookmark returns a copy of the value of the last store.Bookmark change for q, or nil if there is
// none. It reflects every change that completed before the call.
func (s *Store) Bookmark(q store.Queue) (value []byte, err error) {
	err = s.withView(func() error { value, err = view.Bookmark(s.view.db, q); return err })
	return value, err
}
