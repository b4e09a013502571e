package session

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// countedWatches is a store that counts the watches in effect. It can refuse the last of them, and
// fail its lookups by time.
type countedWatches struct {
	store.Store
	watches, limit atomic.Int64
	failsLookups   atomic.Bool
}

// Watch implements store.Store.
func (s *countedWatches) Watch(filter string) ([]store.Position, error) {
	if limit := s.limit.Load(); limit > 0 && s.watches.Load() == limit {
		return nil, store.ErrUnavailable
	}
	s.watches.Add(1)
	return s.Store.Watch(filter)
}

// Unwatch implements store.Store.
func (s *countedWatches) Unwatch(filter string) {
	s.watches.Add(-1)
	s.Store.Unwatch(filter)
}

// At implements store.Store.
func (s *countedWatches) At(q store.Queue, ms int64) (int64, error) {
	if s.failsLookups.Load() {
		return 0, store.ErrUnavailable
	}
	return s.Store.At(q, ms)
}

func withCountedWatches() (*countedWatches, func(*broker)) {
	s := &countedWatches{}
	return s, wrapping(func(inner store.Store) store.Store {
		s.Store = inner
		return s
	})
}

// The count leaves out the messages that were acknowledged, are in flight, will not be delivered,
// are not asked for, or have arrived since it began. No watch is left behind, even after a failure.
func TestMissedCountsOnlyUnsentMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, counting := withCountedWatches()
		b := newBroker(t, counting)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.edit(pub, "+t/+ 0live t/acknowledged")
		sub.drain("t/acknowledged")
		sub.edit(pub, "t/inflight")
		sub.gone()
		sub.edit(pub, "t/pending live t/ignored")

		missed, err := b.m.Missed(b.stored("sub"))
		testutil.Must(t, err)
		sub.edit(pub, "t/later")
		if n, err := missed.count(t.Context(), func(rec *store.Record) bool { return rec.Topic != "t/ignored" }); n != 1 || err != nil {
			t.Errorf("%d messages are pending (%v), want 1", n, err)
		}
		missed.Close()

		s.limit.Store(1)
		if _, err := b.m.Missed(b.stored("sub")); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("after a failed watch: %v", err)
		}
		if n := s.watches.Load(); n != 0 {
			t.Errorf("%d watches are left", n)
		}
	})
}

// If the start of the backlog cannot be found in one queue, the count is reported as incomplete.
func TestMissedWithFailedLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		l, late := withLateQueue(topicIn(0))
		s, counting := withCountedWatches()
		b := newBroker(t, late, counting)
		b.sleep("sub", "fair/#", 1)
		l.there.Store(true)
		for q := range queues {
			b.appendToLog(&store.Message{Topic: topicIn(q), QoS: 1})
		}

		missed, err := b.m.Missed(b.stored("sub"))
		testutil.Must(t, err)
		defer missed.Close()
		s.failsLookups.Store(true)
		n, err := missed.count(t.Context(), func(*store.Record) bool { return true })
		if n != severalQueues-1 || !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("counted %d messages (%v), want those of the other queues and an error", n, err)
		}
	})
}
