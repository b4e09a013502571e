package local

import (
	"cmp"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// awaitRoomLocked waits until the pending batch, the user's share and the disk have room for a
// record of n bytes, of which the view keeps the given number. It returns that batch, and releases
// mu while it waits.
func (s *Store) awaitRoomLocked(class space.Class, n, inView int, c *charge) (*batch, error) {
	r := space.Request{Class: class, Bytes: int64(n), View: int64(inView)}
	for {
		b, err := s.awaitBatchLocked(n)
		if err != nil {
			return nil, err
		}
		if c.applies && !s.isWithinShareLocked(c, &r) {
			if err := s.resolveShareLocked(c, &r); err != nil {
				return nil, err
			}
			continue
		}

		switch reserved, verdict := s.ledger.Reserve(&r); verdict {
		case space.Refuse:
			return nil, s.reclaimer.fullError()
		case space.Wait:
			s.mu.Unlock()
			s.awaitReclaimer(&r)
			s.mu.Lock()
		case space.Go:
			b.reserved, b.viewBytes = b.reserved+reserved, b.viewBytes+r.View
			s.shares.grown += r.Cost()
			if s.isOversized(n) {
				s.hasOversized, b.hasOversized = true, true
			}
			if s.checkpoint.body != nil {
				s.addCheckpointLocked()
			}
			return b, nil
		}
	}
}

func (s *Store) awaitReclaimer(r *space.Request) {
	s.opts.BeforeWait()
	s.mu.Lock()
	s.hurryLocked()
	s.mu.Unlock()
	r.Await()
}

// awaitDiskSpace waits until n bytes of messages would be accepted, or returns store.ErrFull.
func (s *Store) awaitDiskSpace(n int64) error {
	for r := (space.Request{Class: space.Ordinary, Bytes: n}); ; s.awaitReclaimer(&r) {
		switch reserved, verdict := s.ledger.Reserve(&r); verdict {
		case space.Refuse:
			return cmp.Or(s.Accepting(), s.reclaimer.fullError())
		case space.Go:
			s.ledger.Cancel(reserved)
			return nil
		case space.Wait:
		}
	}
}

// classOfMessage reads the view only if the disk is short of space, because the class does not
// matter otherwise.
func (s *Store) classOfMessage(m *store.Message) space.Class {
	switch {
	case m.Will:
		return space.Favored
	case m.Birth && len(m.Payload) > 0:
		return space.Birth
	case !m.Retain || len(m.Payload) > 0:
		return space.Ordinary
	}
	deletes := s.mayExist(func() (bool, error) {
		value, err := kv.Get(s.view.db, retainedKey(m.Topic))
		return value != nil, err
	})
	if deletes {
		return space.Draining
	}
	return space.Favored
}

func (s *Store) classOfChange(c *store.Change) space.Class {
	switch filter := c.Subscription.Filter; c.Kind {
	case store.Receive:
		return space.Ordinary
	case store.Send2:
		return space.Draining
	case store.Connect:
		if s.mayExist(func() (bool, error) { return view.HasSession(s.view.db, c.Client) }) {
			return space.Draining
		}
		return space.Favored
	case store.Subscribe: // most clients subscribe again after each CONNECT
		if c.Subscription.Kind() == store.KindEnded { // part of an UNSUBSCRIBE
			return space.Concluding
		}
		if c.Subscription.Kind() == store.KindOwner { // part of a CONNECT that may empty a backlog
			return space.Draining
		}
		if filter == store.P2P || s.mayExist(func() (bool, error) { return view.HasSubscription(s.view.db, c.Client, filter) }) ||
			s.editsConsumer(c) {
			return space.Draining
		}
		// A subscription that waited for space would hold up the checkpoint that frees it.
		if strings.HasPrefix(filter, "$share/") || !s.ledger.IsFull() {
			return space.Favored
		}
		return space.Ordinary
	default:
		return space.Concluding
	}
}

// editsConsumer reports whether a Subscribe change is part of an operator's change to a consumer,
// which may be the only reader that can empty the disk.
func (s *Store) editsConsumer(c *store.Change) bool {
	if sub := &c.Subscription; !store.KindOf(c.Client).IsConsumer() ||
		(sub.Kind() == store.KindFact && sub.Filter != store.Fact(store.StaleFact).Filter &&
			sub.Filter != store.Fact(store.RolledBackFact).Filter) {
		return false
	}
	return s.mayExist(func() (bool, error) {
		head, err := view.HeadOf(s.view.db, c.Client)
		return head != nil && head.Principal == store.ConsumerPrincipal, err
	})
}

// mayExist returns the result of a lookup in the view, or true if the disk has enough space.
func (s *Store) mayExist(lookUp func() (bool, error)) (found bool) {
	if !s.ledger.Usage().Lacks(0) {
		return true
	}
	s.opts.BeforeWait()
	err := s.withView(func() (err error) { found, err = lookUp(); return err })
	return found || err != nil
}
