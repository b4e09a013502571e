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
	if _, ok := s.startedIn[at]; !ok {
		s.startedIn[at] = s.trips + 1
	}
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

func (s *distantStore) wrap(inner store.Store) store.Store {
	s.Store = inner
	return s
}

func (s *distantStore) expect(t *testing.T, trips, requests int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trips != trips || s.requests != requests {
		t.Errorf("got %d round trips and %d requests, want %d and %d", s.trips, s.requests, trips, requests)
	}
}

func TestResendsShareRoundTrips(t *testing.T) {
	for name, tt := range map[string]struct{ messages, size, trips int }{
		"one":   {1, 0, 1},
		"many":  {1 + 3*store.LookaheadSize, 0, 4},
		"large": {3, store.MaxLookaheadPayload, 3},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			distant := &distantStore{startedIn: map[store.Position]int{}}
			b := newBroker(t, wrapping(distant.wrap))
			var payloads []string
			for i := range tt.messages {
				payloads = append(payloads, strconv.Itoa(i)+strings.Repeat("x", tt.size))
			}
			b.leaveUnacknowledged(2, payloads...)

			sub, _ := b.connect(mqtt.V5, "sub", keep)
			for _, payload := range payloads {
				sub.wantPublish("t", payload, 2)
			}
			distant.expect(t, tt.trips, tt.messages)
		})
	}
}

// The same holds for the messages that a departed member returns to its group.
func TestReturnedMessagesShareRoundTrips(t *testing.T) {
	for _, name := range []string{"plain", "crew"} { // The second group is ordered.
		testutil.Simulate(t, name, func(t *testing.T) {
			const messages = 1 + 3*store.LookaheadSize
			distant := &distantStore{startedIn: map[store.Position]int{}}
			b := newBroker(t, wrapping(distant.wrap), orderCrew)
			leaver, _ := b.connect(mqtt.V5, "leaver")
			leaver.subscribe("$share/"+name+"/t", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range messages {
				pub.send("t", strconv.Itoa(i), 1)
				leaver.wantPublish("t", strconv.Itoa(i), 1)
			}
			heir, _ := b.connect(mqtt.V5, "heir")
			heir.subscribe("$share/"+name+"/t", 1)
			leaver.gone()
			for i := range messages {
				heir.wantPublish("t", strconv.Itoa(i), 1)
			}
			distant.expect(t, 4, messages)
		})
	}
}
