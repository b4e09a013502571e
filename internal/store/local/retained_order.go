package local

import (
	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// retainedOrder keeps a retained QoS 0 message, which is delivered at once, from overtaking a
// retained QoS 1 or 2 message of its topic that is waiting for its sync. Subscribers and bridges
// would otherwise end up with a value that the broker has replaced. Store.mu guards it.
type retainedOrder struct {
	// By the hash of a topic, the offset after its last such QoS 1 or 2 message. The sweeps limit
	// it to about twice the number of undelivered records.
	ends    map[uint64]int64
	sweepAt int
}

// noteOrderLocked notes that m has been given an offset. It is small enough to be inlined.
func (s *Store) noteOrderLocked(m *store.Message, offset int64) {
	if m.Retain && m.QoS > 0 {
		s.addRetainedEndLocked(m.Topic, offset+1)
	}
}

func (s *Store) addRetainedEndLocked(name string, end int64) {
	o := &s.retainedOrder
	if len(o.ends) >= o.sweepAt {
		// A new map gives back the memory of a burst.
		left, delivered := map[uint64]int64{}, s.delivered.Load()
		for key, other := range o.ends {
			if other > delivered {
				left[key] = other
			}
		}
		o.ends, o.sweepAt = left, 2*len(left)+1024
	}
	o.ends[xxhash.Sum64String(name)] = end
}

// awaitRetained waits until the sink has had the retained QoS 1 and 2 messages of a topic.
func (s *Store) awaitRetained(name string) error {
	s.mu.Lock()
	end := s.retainedOrder.ends[xxhash.Sum64String(name)]
	s.mu.Unlock()
	if end <= s.delivered.Load() {
		return nil
	}
	s.opts.BeforeWait()
	return s.awaitOffset(&s.delivered, &s.onDelivered, end)
}
