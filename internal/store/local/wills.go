package local

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A will is a part of its session until its message is in the log. When the session ends before, or a client comes back after its will was due, the client id owes the
// will: so it is published whatever becomes of the session meanwhile.
//
// Example: pump-7 begins a new session while the will of the old one waits for its delay. Connect writes the new session with WillAt set to store.AtOnce. The view moves
// the old will to the wills that are owed. PendingWills lists it there, and its message ends it.

// appendWill publishes a will, if the client still owes it, and ends the will with that.
func (s *Store) appendWill(m *store.Message, done store.Completion, token uint64) {
	owes, err := s.owes(m.Client, m.WillID)
	switch {
	case err == nil:
		err = s.failure.get()
	case !errors.Is(err, store.ErrClosed):
		err = s.fail("read the view of sessions", err)
	}
	if err != nil || !owes {
		answer(done, token, err)
		return
	}
	msg := *m
	if m.QoS > 0 && !m.Withdrawn {
		msg.PacketID = willNumber(m.WillID)
		if done != nil {
			done = afterSink{done}
		}
		s.appendMessage(&msg, done, token)
		return
	}
	// No record of a QoS 0 message shows that it was published, so the will ends before it is
	// delivered. It is retained before it ends, or a crash could leave a dead client retained as
	// online.
	msg.Client, msg.Will = "", false
	if !m.Withdrawn {
		err = s.prepareQoS0(&msg)
	}
	if err == nil {
		err = s.changed(&store.Change{Kind: store.WillDone, Client: m.Client, Will: &store.Will{ID: m.WillID}})
	}
	if err != nil || m.Withdrawn {
		answer(done, token, err)
		return
	}
	s.direct(&msg, done, token)
}

// afterSink marks the completion of a will, which the finisher calls after the sink instead of
// before it. Otherwise a QoS 0 message of the client's next connection, which bypasses the log,
// could reach subscribers first.
type afterSink struct{ store.Completion }

// OwedWills lists the wills that a client's earlier connections left; see store.Store.
func (s *Store) OwedWills(client string) (list []store.PendingWill, err error) {
	err = s.withView(func() error {
		return kv.Each(s.view.db, owedPrefix(client), func(_, value []byte) error {
			d := view.Decoder{B: value}
			list = append(list, store.PendingWill{Client: client, Principal: d.String(), Will: d.Will()})
			return d.Err
		})
	})
	return list, err
}

// owes says whether a will of the client is still to be published.
func (s *Store) owes(client string, id uint64) (owes bool, err error) {
	err = s.withView(func() error {
		sess, _, err := view.Load(s.view.db, client)
		if err != nil {
			return err
		}
		if owes = sess != nil && sess.Will != nil && sess.Will.ID == id; owes {
			return nil
		}
		value, err := kv.Get(s.view.db, owedKey(client, id))
		owes = value != nil
		return err
	})
	return owes, err
}

// PendingWills lists the wills that are to be published; see store.Store.
func (s *Store) PendingWills(now time.Time, from string, max int) (list []store.PendingWill, next string, err error) {
	err = s.withView(func() error {
		if from == "" {
			if list, err = s.willsOfSessions(now, max); err != nil {
				return err
			}
			from = string([]byte{keyOwed})
		}
		return kv.Range(s.view.db, []byte(from), []byte{keyOwed + 1}, func(key, value []byte) error {
			if len(list) >= max {
				next = string(key)
				return kv.Stop
			}
			d := view.Decoder{B: value}
			list = append(list, store.PendingWill{Client: owedBy(key), Principal: d.String(), Will: d.Will()})
			return d.Err
		})
	})
	return list, next, err
}

// willsOfSessions lists the wills that are due and still a part of their sessions. The one that is due longest comes first.
func (s *Store) willsOfSessions(now time.Time, max int) (list []store.PendingWill, err error) {
	sessions, err := view.LoadWillsDue(s.view.db, now, max, nil)
	for _, sess := range sessions {
		list = append(list, store.PendingWill{Client: sess.Client, Principal: sess.Principal, Will: sess.Will, Stopped: lostByServer(sess)})
	}
	return list, err
}

// lostByServer says that the connection of a session ended with the process that served it. It was not the client that went away.
func lostByServer(sess *store.Session) bool { return sess.Stopped || sess.Connected }

// oweWill has the will of a session that is about to end, or to go on, be owed by its client id.
func (t *txn) oweWill(client string) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	w, err := t.Will(client)
	if err != nil || w == nil {
		return err
	}
	return t.Set(owedKey(client, w.ID), view.AppendWill(view.AppendString(nil, head.Principal), w))
}

// endWill ends the will of a client that has a number: it is published, or nobody wants it any more.
func (t *txn) endWill(client string, number uint16) error {
	w, err := t.Will(client)
	if err != nil {
		return err
	}
	if number == 0 || w != nil && willNumber(w.ID) == number { // 0: of a version that ended every will while it was a part of its session
		return t.WillDone(client)
	}
	var ended []byte
	err = t.Each(owedPrefix(client), func(key, _ []byte) error {
		if willNumber(binary.BigEndian.Uint64(key[len(key)-8:])) == number {
			ended = append(ended, key...)
			return kv.Stop
		}
		return nil
	})
	if err != nil || ended == nil {
		return err
	}
	return t.Delete(ended)
}

// willNumber tells the wills of one client apart in the records of their messages, where a packet id would stand. It is not 0.
func willNumber(id uint64) uint16 { return uint16(id%0xFFFF) + 1 }

// owedPrefix is what the keys of the wills begin with that a client owes.
func owedPrefix(client string) []byte {
	b := binary.BigEndian.AppendUint16([]byte{keyOwed}, uint16(len(client)))
	return append(b, client...)
}

func owedKey(client string, id uint64) []byte {
	return binary.BigEndian.AppendUint64(owedPrefix(client), id)
}

// owedBy is the client in a key of owedKey.
func owedBy(key []byte) string { return string(key[3 : len(key)-8]) }
