package session

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// distantStore counts the round trips that a remote store would make its callers wait for.
type distantStore struct {
	store.Store

	mu              sync.Mutex
	startedIn       map[store.Position]int // the round trip that brings each prefetched record
	trips, requests int
}

func (s *distantStore) Prefetch(at store.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startedIn[at] = s.trips + 1
	s.requests++
}

func (s *distantStore) Get(at store.Position) (store.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if trip, ok := s.startedIn[at]; ok {
		s.trips = max(s.trips, trip)
	} else {
		s.trips++
		s.requests++
	}
	return s.Store.Get(at)
}

func TestResendsShareRoundTrips(t *testing.T) {
	for name, tt := range map[string]struct{ messages, size, trips int }{
		"one":   {1, 0, 1},
		"many":  {1 + 3*prefetchedResends, 0, 4},
		"large": {3, maxPrefetchedPayload, 3},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			distant := &distantStore{startedIn: map[store.Position]int{}}
			b := newBroker(t, wrapping(func(s store.Store) store.Store {
				distant.Store = s
				return distant
			}))
			var payloads []string
			for i := range tt.messages {
				payloads = append(payloads, strconv.Itoa(i)+strings.Repeat("x", tt.size))
			}
			b.leaveUnacknowledged(2, payloads...)

			sub, _ := b.connect(mqtt.V5, "sub", keep)
			for _, payload := range payloads {
				sub.wantPublish("t", payload, 2)
			}
			distant.mu.Lock()
			defer distant.mu.Unlock()
			if distant.trips != tt.trips || distant.requests != tt.messages {
				t.Errorf("got %d round trips and %d requests, want %d and %d", distant.trips, distant.requests, tt.trips, tt.messages)
			}
		})
	}
}
