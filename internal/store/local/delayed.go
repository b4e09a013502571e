package local

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Delay implements store.Delays. It writes one record, which also has the message's effect on the
// publisher's session (see txn.settlePublisher).
func (s *Store) Delay(d *store.Delayed, done store.Completion, token uint64) {
	m := &d.Message
	if m.Will {
		if exists, err := s.hasWill(m.Client, m.WillID); err != nil || !exists {
			completeUnwritten(done, token, err)
			return
		}
	}
	key := d.NewKey(0)
	publication := *m
	publication.Client = key
	if err := s.checkSize(&publication); err != nil {
		completeUnwritten(done, token, err)
		return
	}
	class := space.Ordinary
	if m.Will {
		class = space.Favored
	}
	s.change(view.DelayedChange(key, d), class, withoutPosition{done}, token)
	if m.Will {
		s.hurry()
	}
}

// withoutPosition hides the position of a change from a caller that expects a message's position.
type withoutPosition struct{ done store.Completion }

// Appended implements store.Completion.
func (w withoutPosition) Appended(token uint64, _ store.Position, err error) {
	completeUnwritten(w.done, token, err)
}

// settlePublisher deletes the will that the delayed message in c came from, or records the packet
// ID of its QoS 2 PUBLISH.
func (t *txn) settlePublisher(c *store.Change) error {
	d, err := view.ParseDelayed(c.Client, c.Principal, c.Will)
	switch {
	case err != nil || d.Message.Client == "":
		return err
	case d.Message.Will:
		return t.deleteWill(d.Publisher, willNumber(d.Message.WillID))
	}
	return t.Received(d.Publisher, d.Message.PacketID)
}

// A large delayed message is stored in fragments too (fragments.go). They hold the body of its
// change, and last as long as its session. The payload of its will is the header of that change.

func delayedFragments(key string) []byte { return append([]byte{keyDelayedFragment}, key...) }

// updateDelayedFragments writes or deletes the fragments if c stores or removes a large delayed
// message. In the first case, it replaces the content of c.Will.
func (t *txn) updateDelayedFragments(h *header, body []byte, c *store.Change) error {
	if !store.IsDelayedKey(c.Client) {
		return nil
	}
	_, _, size := store.SplitDelayedKey(c.Client)
	switch {
	case size < largeRecord:
	case c.Kind == store.Remove: // the other fields of the change take less than a fragment
		return deleteFragments(t.writeOnly(), delayedFragments(c.Client), size+fragmentSize)
	case c.Kind == store.Connect && c.Will != nil:
		c.Will.Payload, c.Will.Forward = make([]byte, recordHeader), nil
		h.put(c.Will.Payload, t.v.s.salt)
		return writeFragments(delayedFragments(c.Client), body, t.v.put)
	}
	return nil
}

// delayedStub reports whether the content of d is in fragments, and returns their header.
func (v *sessionView) delayedStub(d *store.Delayed) (h header, isStub bool) {
	if _, _, size := store.SplitDelayedKey(d.Key); size < largeRecord || len(d.Message.Payload) != recordHeader {
		return h, false
	}
	return parseHeader(d.Message.Payload, v.s.salt)
}

// completeDelayed reads the content of d if that is in fragments. Without them, d counts as spent,
// because it has just been removed, or a repair has reported its loss.
func (v *sessionView) completeDelayed(d *store.Delayed) error {
	h, isStub := v.delayedStub(d)
	if !isStub {
		return nil
	}
	body, err := v.s.large.load(&h, func() ([]byte, error) { return readFragments(v.db, delayedFragments(d.Key), &h, v.s.salt) })
	var c store.Change
	if err == nil {
		c, err = view.ParseChange(body)
	}
	d.Message.Payload = nil
	view.SetDelayedContent(d, c.Will)
	return ignore(err, errStored)
}

// LoadDelayed implements store.Delays.
func (s *Store) LoadDelayed(key string) (d *store.Delayed, err error) {
	err = s.withView(func() error {
		d, err = view.LoadDelayed(s.view.db, key)
		if err != nil || d == nil {
			return err
		}
		return s.view.completeDelayed(d)
	})
	return d, err
}

// EachDelayed implements store.Delays.
func (s *Store) EachDelayed(q store.DelayedQuery, visit func(*store.Delayed) bool) error {
	return s.withView(func() error {
		return view.EachDelayed(s.view.db, q, func(d *store.Delayed) error {
			if err := s.view.completeDelayed(d); err != nil {
				return err
			}
			if !visit(d) {
				return kv.Stop
			}
			return nil
		})
	})
}

// CountDelayed implements store.Delays.
func (s *Store) CountDelayed() (messages, bytes int64) { return s.view.tally.CountDelayed() }

// TakeEarliest implements store.Delays.
func (s *Store) TakeEarliest() int64 { return s.view.tally.TakeEarliest() }

// OwnsPartition returns true, because no other node shares the embedded store.
func (s *Store) OwnsPartition(int) bool { return true }

// NewSequence implements store.Delays. The log refuses a message only before Append returns.
func (s *Store) NewSequence() store.AppendFunc { return s.Append }
