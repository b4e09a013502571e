package local

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A will belongs to its session until the will message is in the log. If the session ends first, or
// the client reconnects after the will became due, the will is detached from the session and stored
// under the client ID. It is then published regardless of what happens to the session.
//
// For example, pump-7 starts a clean session while the will of its old session is waiting for its
// delay. Connect writes the new session with WillAt set to store.Immediately, which makes the view
// detach the old will. PendingWills then lists it, and appending its message deletes it.

// appendWill publishes a will and thereby deletes it. It does nothing if the will no longer exists.
func (s *Store) appendWill(m *store.Message, done store.Completion, token uint64) {
	exists, err := s.hasWill(m.Client, m.WillID)
	switch {
	case err == nil:
		err = s.failure.get()
	case !errors.Is(err, store.ErrClosed):
		err = s.fail("read the view", err)
	}
	if err != nil || !exists {
		completeUnwritten(done, token, err)
		return
	}
	msg := *m
	if m.QoS > 0 && !m.Withdrawn {
		msg.PacketID = willNumber(m.WillID)
		s.appendMessage(&msg, done, token)
		s.hurry() // the client's next CONNECT waits for it
		return
	}
	// A QoS 0 message leaves no record in the log to show that it was published, so the will is
	// deleted before the message is delivered. A retained will is stored as the topic's retained
	// message before that deletion. Otherwise a crash could leave a retained "online" status for a
	// dead client. Without a client, Will only marks the message.
	msg.Client, msg.Will = "", m.IsClientWill()
	if !m.Withdrawn {
		err = s.prepareQoS0Will(&msg)
	}
	if err == nil {
		err = s.changeSync(&store.Change{Kind: store.WillDone, Client: m.Client, Will: &store.Will{ID: m.WillID}})
	}
	if err != nil || m.Withdrawn {
		completeUnwritten(done, token, err)
		return
	}
	// Another retained message of the topic may have been delivered during that sync. Writing the
	// will again keeps the log in the order of delivery. On a full disk, the first record must do.
	isQueued := s.opts.Queued.Has(m.Topic) && s.queueQoS0(&msg, space.Favored)
	if isQueued || (m.Retain && s.appendRetainedQoS0(&msg, space.Favored) == nil) {
		completeUnwritten(done, token, nil)
		return
	}
	completeUnwritten(done, token, s.deliverDirect([]store.Message{msg}, 0))
}

// prepareQoS0Will waits for the messages that m must follow, and writes m if it is retained.
func (s *Store) prepareQoS0Will(m *store.Message) error {
	if err := cmp.Or(s.checkSize(m), s.awaitEarlier(m)); err != nil || !m.Retain {
		return err
	}
	s.sawRetained.Store(true)
	f := layOutMessage(m.RetainedValue()) // never queued, because its second record is
	return s.put(&f, m.RetainedValue(), space.Favored, nil, 0)
}

// EarlierWills implements store.Sessions.
func (s *Store) EarlierWills(client string) (list []store.PendingWill, err error) {
	err = s.withView(func() error {
		return kv.Each(s.view.db, detachedWillPrefix(client), func(_, value []byte) error {
			d := view.Decoder{B: value}
			list = append(list, store.PendingWill{Client: client, Principal: d.String(), Will: d.Will()})
			return d.Err
		})
	})
	return list, err
}

// hasWill reports whether the client's will with the given ID has yet to be published.
func (s *Store) hasWill(client string, id uint64) (exists bool, err error) {
	err = s.withView(func() error {
		w, err := view.WillOf(s.view.db, client)
		if err != nil {
			return err
		}
		exists = w != nil && w.ID == id
		if exists {
			return nil
		}
		value, err := kv.Get(s.view.db, detachedWillKey(client, id))
		exists = value != nil
		return err
	})
	return exists, err
}

// PendingWills implements store.Sessions.
func (s *Store) PendingWills(now time.Time, from string, max int) (list []store.PendingWill, next string, err error) {
	err = s.withView(func() error {
		if from == "" || from[0] != keyDetachedWill {
			list, next, err = s.willsOfSessions(now, from, max)
			if err != nil || next != "" {
				return err
			}
			from = string([]byte{keyDetachedWill})
		}
		size := 0
		return kv.Range(s.view.db, []byte(from), []byte{keyDetachedWill + 1}, func(key, value []byte) error {
			if len(list) >= max || size >= view.MaxWillPage {
				next = string(key)
				return kv.Stop
			}
			size += len(value)
			d := view.Decoder{B: value}
			list = append(list, store.PendingWill{Client: detachedWillClient(key), Principal: d.String(), Will: d.Will()})
			return d.Err
		})
	})
	return list, next, err
}

// willsOfSessions lists the wills that are due and still belong to their sessions, in the order in
// which they became due.
func (s *Store) willsOfSessions(now time.Time, from string, max int) (list []store.PendingWill, next string, err error) {
	var skip view.Skip
	if e := s.surveyor.events.Load(); e != nil && e.WillInGrace != nil {
		skip = func(client string, dueAt int64) (bool, error) { return e.WillInGrace(client, dueAt), nil }
	}
	sessions, next, err := view.LoadWillsDue(s.view.db, now, from, max, skip)
	for _, sess := range sessions {
		list = append(list, store.PendingWill{Client: sess.Client, Principal: sess.Principal, Will: sess.Will, Stopped: lostByServer(sess)})
	}
	return list, next, err
}

// EachWillDue implements store.HeldWills.
func (s *Store) EachWillDue(by time.Time, f func(client string, dueAt int64)) error {
	return s.withView(func() error { return view.EachWillDue(s.view.db, by, f) })
}

// HeldWill implements store.HeldWills.
func (s *Store) HeldWill(client string) (held *store.HeldWill, err error) {
	err = s.withView(func() error {
		snap := s.view.db.NewSnapshot()
		defer snap.Close() //nolint:errcheck // read-only
		head, w, err := view.WillOfLostConnection(snap, client)
		if err != nil || w == nil {
			return err
		}

		held = &store.HeldWill{Principal: head.Principal, Will: w, DueAt: head.WillDue, Stopped: head.Stopped}
		if head.Run >= s.opened { // for example, a drain has ended the connection
			held.LostAt = s.now()
		}
		return nil
	})
	return held, err
}

// WithdrawHeldWill implements store.HeldWills.
func (s *Store) WithdrawHeldWill(client string, id uint64) (withdrawn bool, err error) {
	exists, err := s.hasWill(client, id)
	if err != nil || !exists {
		return false, err
	}
	err = s.changeSync(&store.Change{Kind: store.WillDone, Client: client, Will: &store.Will{ID: id}})
	return err == nil, err
}

// lostByServer reports whether a session's connection ended because the broker stopped or crashed,
// rather than because the client went away.
func lostByServer(sess *store.Session) bool { return sess.Stopped || sess.Connected }

// detachWill copies the will of a session that is about to end or be resumed. It stores the copy
// under the client ID, so that the will is still published.
func (t *txn) detachWill(client string) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	w, err := t.Will(client)
	if err != nil || w == nil {
		return err
	}
	return t.Set(detachedWillKey(client, w.ID), view.AppendWill(view.AppendString(nil, head.Principal), w))
}

// deleteWill deletes the client's will with the given number, after it was published or withdrawn.
//
// In one of 65,535 takeovers, the wills of both connections have the same number. The detached will
// is then the one that has ended, because the new connection gets no CONNACK before that.
func (t *txn) deleteWill(client string, number uint16) error {
	var detached []byte
	err := t.Each(detachedWillPrefix(client), func(key, _ []byte) error {
		if willNumber(binary.BigEndian.Uint64(key[len(key)-8:])) == number {
			detached = append(detached, key...)
			return kv.Stop
		}
		return nil
	})
	if err != nil {
		return err
	}
	if detached != nil {
		return t.Delete(detached)
	}

	w, err := t.Will(client)
	if err != nil {
		return err
	}
	// Older versions wrote the number 0. They never detached a will from its session.
	if number == 0 || (w != nil && willNumber(w.ID) == number) {
		return t.WillDone(client)
	}
	return nil
}

// willNumber derives a nonzero 16-bit number from a will's ID. It is stored in the packet ID field
// of the will's record, and distinguishes the wills of one client.
func willNumber(id uint64) uint16 { return uint16(id%0xFFFF) + 1 }

// detachedWillPrefix returns the key prefix of a client's detached wills.
func detachedWillPrefix(client string) []byte {
	b := binary.BigEndian.AppendUint16([]byte{keyDetachedWill}, uint16(len(client)))
	return append(b, client...)
}

func detachedWillKey(client string, id uint64) []byte {
	return binary.BigEndian.AppendUint64(detachedWillPrefix(client), id)
}

// detachedWillClient returns the client ID in a key made by detachedWillKey.
func detachedWillClient(key []byte) string { return string(key[3 : len(key)-8]) }
