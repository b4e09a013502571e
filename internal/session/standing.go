package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Standing is what a session's state shows about one message. It never shows an acknowledgment; see
// package receipt.
type Standing byte

// The standings.
const (
	NoSession Standing = iota // neither a connection to this node nor a persistent session
	NotDue                    // the session is past the message, or does not get it from the log
	Due                       // the message waits in the log
	Expired                   // it would be due, but has expired
	InFlight                  // it is in the send window
	InDoubt                   // it is due, but a node that has failed may have sent it
	Elsewhere                 // it was due when the client's node last stored the session
	Changing                  // the client is connecting or disconnecting
)

// StandingOf returns the standing of a stored message with a client. It may block on the network.
func (m *Manager) StandingOf(client string, rec *store.Record) (Standing, error) {
	if s, found := m.standingIfConnected(client, rec); found {
		return s, nil
	}
	stored, err := m.opts.Store.Load(client)
	if s, found := m.standingIfConnected(client, rec); found {
		return s, nil
	}
	if err != nil || stored == nil || stored.Expiry == 0 || (stored.ExpiresAt != 0 && stored.ExpiresAt <= m.now()) {
		return NoSession, err
	}
	if slices.ContainsFunc(stored.Inflight, func(in store.Inflight) bool { return in.At == rec.Position && !in.Released }) {
		return InFlight, nil
	}
	due, err := m.isDue(stored, rec)
	if err == nil && !due {
		due, err = m.isRenewed(stored, rec)
	}
	switch {
	case err != nil || !due:
		return NotDue, err
	case stored.ConnectedElsewhere:
		return Elsewhere, nil
	}
	// In a cluster, only Store.Connect finds out how far a failed node may have come.
	failed := m.opts.Store.Clustered() && (stored.Connected || stored.UncleanDisconnect)
	return m.standingOfDue(rec, failed || rec.Below(stored.SentUpTo)), nil
}

func (m *Manager) standingOfDue(rec *store.Record, mayHaveSent bool) Standing {
	switch {
	case mayHaveSent:
		return InDoubt
	case rec.Expires != 0 && m.now() > rec.Expires:
		return Expired
	}
	return Due
}

// isDue reports whether a stored session has yet to read rec from the log.
func (m *Manager) isDue(s *store.Session, rec *store.Record) (bool, error) {
	if _, _, wanted := m.Stored(s).Unsent(rec); !wanted || cursor.Has(s.Cursor, rec.Queue) {
		return wanted && !rec.Below(s.Cursor), nil
	}
	missed, err := m.Missed(s)
	if err != nil {
		return false, err
	}
	defer missed.Close()
	c := missed.cursors.Find(rec.Queue)
	if c == nil {
		return false, nil
	}
	from, err := cursor.Locate(m.opts.Store, *c)
	return from.Offset <= rec.Offset, err
}

// isRenewed reports whether a command is waiting in the carriers of a renewed backlog.
func (m *Manager) isRenewed(s *store.Session, rec *store.Record) (bool, error) {
	if b, _ := s.Imported(); b.Size == 0 || !receipt.IsMarked(rec) {
		return false, nil
	}
	missed, err := m.Missed(s)
	if err != nil {
		return false, err
	}
	defer missed.Close()
	for pending, err := range missed.ImportedBacklog(m.counting.ctx) {
		if err != nil || pending.Origin == rec.Origin {
			return err == nil, err
		}
	}
	return false, nil
}

func (m *Manager) standingIfConnected(client string, rec *store.Record) (_ Standing, found bool) {
	m.mu.Lock()
	c := m.clients[client]
	m.mu.Unlock()
	if c == nil {
		return NoSession, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isLive() {
		return Changing, true
	}
	for e := range c.out.window.All() {
		if e.At == rec.Position && !e.Released {
			return InFlight, true
		}
	}
	next := m.opts.Router.Done(rec.Queue)
	switch p := c.out.cursors.Find(rec.Queue); {
	case p == nil:
	case p.Since != 0:
		return Changing, true
	case p.Live:
		next = max(next, p.Next)
	default:
		next = p.Next
	}
	d, result := c.out.mergeMatchingLocked(c.out.addressLocked(rec))
	if rec.Offset < next || result != selected || !d.waitsInLog(rec, c.out.qos2.resumedLocked(), c.out.early.p) {
		return NotDue, true
	}
	return m.standingOfDue(rec, c.out.resend.mayHaveSentLocked(rec.Position)), true
}
