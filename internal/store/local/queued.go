package local

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// QueuesQoS0 implements store.Log. It stays true once a message has been queued, so that emptying
// Options.Queued strands none.
func (s *Store) QueuesQoS0() bool { return !s.opts.Queued.IsEmpty() || s.view.hasQueued.Load() }

// layOutPublished is layOutMessage for a message that is delivered, and so may be queued.
func (s *Store) layOutPublished(m *store.Message) messageLayout {
	f := layOutMessage(m)
	if s.opts.Queued.Has(m.Topic) {
		f.h.kind, f.h.isQueued = kindMessage, true
	}
	return f
}

// queueQoS0 writes and delivers a message of a queued topic. If it returns false, the caller has to
// treat m like any other QoS 0 message, which then also reports a store that has failed.
func (s *Store) queueQoS0(m *store.Message, class space.Class) bool {
	f := s.layOutPublished(m)
	err := s.appendWrittenQoS0(m, &f, m, class)
	if err != nil {
		s.stats.notQueued.Add(1)
	}
	return err == nil
}

// queueBatch is queueQoS0 for messages that are not retained. It takes all of them or none.
func (s *Store) queueBatch(messages []store.Message, size int) bool {
	if s.mayHaveUndelivered(&messages[0]) {
		return false
	}
	first, err := s.putBatch(messages, size, 0, nil, 0)
	return err == nil && s.deliverDirect(messages, first) == nil
}
