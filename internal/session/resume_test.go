package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// limitedWatches is a store that refuses a watch while it has as many as the limit.
type limitedWatches struct {
	store.Store
	open, limit atomic.Int32
}

// Watch implements store.Store.
func (s *limitedWatches) Watch(filter string) ([]store.Position, error) {
	if s.open.Load() >= s.limit.Load() {
		return nil, store.ErrUnavailable
	}
	s.open.Add(1)
	return s.Store.Watch(filter)
}

// Unwatch implements store.Store.
func (s *limitedWatches) Unwatch(filter string) {
	s.open.Add(-1)
	s.Store.Unwatch(filter)
}

// A watch that outlived a refused CONNECT would make the node consume its topics for good.
func TestFailedResumeLeavesNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &limitedWatches{}
		s.limit.Store(2)
		b := newBroker(t, wrapping(func(inner store.Store) store.Store {
			s.Store = inner
			return s
		}))
		b.sleep("sub", "a", 1)
		b.sleep("sub", "b", 1)

		s.limit.Store(1)
		sub, ack := b.tryConnect(mqtt.V5, "sub", keep)
		sub.gone()
		if n := s.open.Load(); ack.Code != mqtt.ServerUnavailable || n != 0 {
			t.Errorf("CONNACK %v, and %d watches are left", ack.Code, n)
		}
	})
}
