package local

import (
	"cmp"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// A QoS 0 message bypasses the log, and normally goes to the sink on its publisher's goroutine. If
// it would overtake a message that is waiting for its sync (see streamEnds), the store holds a copy
// instead. It delivers the copy right after that message, and the publisher continues
// meanwhile. For example, "opening" gets offset 7, "open" is held until delivery reaches 8, and the
// next QoS 1 message gets offset 8 and shares the sync with "opening".
//
// A retained or queued message is delivered in the same way, but is also written to the log. Nobody
// waits for that. For a queued one, the delivery is its early copy; see store.Record.IsEarly.

const (
	// Beyond maxHeldBytes, a publisher waits for the disk, as it does when the batch is full.
	maxHeldBytes = 1 << 20
	heldOverhead = 192 // roughly the size of a heldMessage
)

// heldMessages are the QoS 0 messages that wait for a sync. Store.mu guards them.
type heldMessages struct {
	waiting []heldMessage // in the order of their arrival
	bytes   int
	copies  sinkBuffer
	// deliverBatch has taken the messages for the records below this offset, so it is too late to
	// add one. Otherwise a fast publisher could keep it from reaching the next batch.
	taken int64
	due   []heldMessage // reused by deliverBatch

	direct     []directDelivery // at most one for each publishing goroutine
	directDone sync.Cond        // takeHeld waits here
}

// directDelivery is a retained message that is in the log, and that its publisher is still passing
// to the sink. Later retained messages of its topic must not overtake it.
type directDelivery struct {
	key    uint64 // see topicKey
	offset int64
}

type heldMessage struct {
	end int64 // the message follows the records below this offset
	rec store.Record
}

// appendQoS0 also writes a retained message to the log, solely to update the view, so that clients
// that subscribe after the delivery can find it.
func (s *Store) appendQoS0(m *store.Message) error {
	if err := s.checkSize(m); err != nil {
		return err
	}
	if s.opts.Queued.Has(m.Topic) && s.queueQoS0(m, s.classOfMessage(m)) {
		return nil
	}
	if !m.Retain || s.hasNothingToClear(m) {
		return s.deliverInOrder([]store.Message{*m})
	}
	return s.appendRetainedQoS0(m, s.classOfMessage(m.RetainedValue()))
}

func (s *Store) appendRetainedQoS0(m *store.Message, class space.Class) error {
	f := layOutMessage(m.RetainedValue())
	return s.appendWrittenQoS0(m, &f, m.RetainedValue(), class)
}

// appendWrittenQoS0 delivers m, and writes the message stored, whose layout is f.
func (s *Store) appendWrittenQoS0(m *store.Message, f *messageLayout, stored *store.Message, class space.Class) error {
	key := topicKey(m)
	if held, err := s.writeQoS0(m, f, stored, class, key); held || err != nil {
		return err
	}
	var queuedAt int64
	if f.h.isQueued {
		queuedAt = f.h.offset
	}
	err := s.deliverDirect([]store.Message{*m}, queuedAt)
	if !m.Retain {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.held.direct = slices.DeleteFunc(s.held.direct, func(d directDelivery) bool { return d.key == key })
	s.held.directDone.Signal()
	return err
}

// writeQoS0 writes and holds m in one step, so that the order of delivery matches the log.
// maxHeldBytes does not apply, because the room in the batches limits these messages. If it does
// not hold a retained message, it lists it as a directDelivery.
func (s *Store) writeQoS0(m *store.Message, f *messageLayout, stored *store.Message, class space.Class, key uint64) (held bool, err error) {
	if m.Retain {
		s.sawRetained.Store(true)
	}
	s.preparePut(f, stored)

	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.putLocked(f, stored, class, nil, 0); err != nil {
		return false, err
	}

	end := s.findEndLocked(m)
	followsDirect := m.Retain && slices.ContainsFunc(s.held.direct, func(d directDelivery) bool { return d.key == key })
	if end <= s.delivered.Load() && !followsDirect {
		if m.Retain {
			s.held.direct = append(s.held.direct, directDelivery{key, f.h.offset})
		}
		return false, nil
	}

	// If it is too late to join the batch that the sink is busy with, m follows its own record. If
	// the stream still ended at that batch, the publisher's next QoS 0 message would overtake m.
	// After a direct delivery, its own record is where takeHeld waits.
	if end <= s.held.taken || followsDirect {
		end = f.h.offset + 1
	}
	s.noteEndLocked(m, end)
	s.holdLocked(m, end, store.Record{Order: store.Order{LogOffset: f.h.offset}, Queued: f.h.isQueued})
	return true, nil
}

// deliverInOrder delivers or holds QoS 0 messages of one publisher that are not written.
func (s *Store) deliverInOrder(messages []store.Message) error {
	if s.mayHaveUndelivered(&messages[0]) {
		if s.hold(messages) {
			return nil
		}
		if err := s.awaitEarlier(&messages[0]); err != nil {
			return err
		}
	}
	return s.deliverDirect(messages, 0)
}

// hold holds all of the messages or none, and reports which.
func (s *Store) hold(messages []store.Message) bool {
	size := 0
	for i := range messages {
		size += heldSize(messages[i].Topic, messages[i].Payload, messages[i].Forward)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.findEndLocked(&messages[0])
	if end <= s.held.taken || s.refuse != nil {
		return false
	}
	if s.held.bytes+size > maxHeldBytes {
		s.waits.Add(1)
		return false
	}
	var next uint64
	if e := s.surveyor.events.Load(); e != nil && e.NextSubscription != nil {
		next = e.NextSubscription()
	}
	for i := range messages {
		s.holdLocked(&messages[i], end, store.Record{Order: store.Order{LogOffset: s.tail.Load()}, NextSubscription: next})
	}
	return true
}

func heldSize(topic string, payload, forward []byte) int {
	return heldOverhead + len(topic) + len(payload) + len(forward)
}

// holdLocked holds m until delivery reaches end. rec has the fields that do not come from m.
func (s *Store) holdLocked(m *store.Message, end int64, rec store.Record) {
	h := heldMessage{end: end, rec: rec}
	setUnwritten(&h.rec, m)
	h.rec.Payload, h.rec.Forward = s.held.copies.copy(m.Payload), s.held.copies.copy(m.Forward)
	s.held.waiting = append(s.held.waiting, h)
	s.held.bytes += heldSize(m.Topic, m.Payload, m.Forward)
	if b := s.pending; s.opts.CommitDelay > 0 && len(b.items) > 0 && end > b.first {
		s.hurryLocked() // QoS 0 messages never wait for the commit delay
	}
}

// takeHeld returns the messages that follow the records of b, in the order of their delivery. Only
// deliverBatch calls it, and clears the result after use.
func (s *Store) takeHeld(b *batch) []heldMessage {
	h := &s.held
	s.mu.Lock()

	// A publisher can be slower than a sync. The batch waits only if it might overtake the message.
	mayBeOvertaken := func(d directDelivery) bool { return d.offset < b.next() && s.streams.ends[d.key] > d.offset }
	for slices.ContainsFunc(h.direct, mayBeOvertaken) {
		h.directDone.Wait()
	}

	h.taken, h.due = b.next(), h.due[:0]
	h.waiting = slices.DeleteFunc(h.waiting, func(m heldMessage) bool {
		if m.end > h.taken {
			return false
		}
		h.due, h.bytes = append(h.due, m), h.bytes-heldSize(m.rec.Topic, m.rec.Payload, m.rec.Forward)
		return true
	})
	s.mu.Unlock()
	slices.SortStableFunc(h.due, func(a, b heldMessage) int { return cmp.Compare(a.end, b.end) })
	return h.due
}
