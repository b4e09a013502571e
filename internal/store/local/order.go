package local

import (
	"maps"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// streamEnds tracks how far delivery must advance before a QoS 0 message can follow in a stream. A
// stream consists of the messages of one publisher, or of the retained messages of one topic.
type streamEnds struct {
	// By the key of a stream, the offset after its last record. The sweeps limit it to about twice
	// the number of undelivered records. Store.mu guards it.
	ends    map[uint64]int64
	sweepAt int
	// The highest end among the streams that share a slot. It lets a publisher without undelivered
	// messages skip the lock.
	bounds [streamSlots]atomic.Int64
}

const streamSlots = 4096

// publisherKey treats the API and an embedding program as one publisher, whatever the origins of
// their messages. The broker's own events and receipts, whose topics begin with $, are another.
func publisherKey(m *store.Message) uint64 {
	switch {
	case m.Publisher.Client != "":
		return m.Origin
	case strings.HasPrefix(m.Topic, "$"):
		return 1
	}
	return 0
}

// topicKey differs from the key of a client that has the topic's name as its ID.
func topicKey(m *store.Message) uint64 { return ^xxhash.Sum64String(m.Topic) }

// mayHaveUndelivered is false if the sink has had all earlier messages of the publisher of m.
func (s *Store) mayHaveUndelivered(m *store.Message) bool {
	return s.streams.bounds[publisherKey(m)%streamSlots].Load() > s.delivered.Load()
}

// findEndLocked returns the offset that delivery must reach before m, which has QoS 0.
func (s *Store) findEndLocked(m *store.Message) int64 {
	end := s.streams.ends[publisherKey(m)]
	if m.Retain { // subscribers must not be left with a value that the broker has replaced
		end = max(end, s.streams.ends[topicKey(m)])
	}
	return end
}

// noteEndLocked notes that the sink will have had m once delivery reaches end.
func (s *Store) noteEndLocked(m *store.Message, end int64) {
	o := &s.streams
	if len(o.ends) >= o.sweepAt {
		o.sweep(s.delivered.Load())
	}
	key := publisherKey(m)
	o.ends[key] = end
	if bound := &o.bounds[key%streamSlots]; bound.Load() < end {
		bound.Store(end)
	}
	if m.Retain {
		o.ends[topicKey(m)] = end
	}
}

func (o *streamEnds) sweep(delivered int64) {
	if o.ends == nil {
		o.ends = map[uint64]int64{}
	}
	maps.DeleteFunc(o.ends, func(_ uint64, end int64) bool { return end <= delivered })
	o.sweepAt = 2*len(o.ends) + 1024
}

// awaitEarlier waits until the sink has had the messages that m, which has QoS 0, must follow.
func (s *Store) awaitEarlier(m *store.Message) error {
	s.mu.Lock()
	end := s.findEndLocked(m)
	s.mu.Unlock()
	if end <= s.delivered.Load() {
		return nil
	}
	s.opts.BeforeWait()
	return s.awaitOffset(&s.delivered, &s.onDelivered, end)
}
