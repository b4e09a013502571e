package rocketmq

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// Locate returns the names that RocketMQ's tools use, and fails for an unknown queue.
func TestLocate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("log", 2)
		s := openRoutingStore(t, p.Server.Addr(), Options{})
		route, err := s.cluster.FetchTopic(t.Context(), "log")
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range route.Queues() {
			want := Location{"log", q.Broker.Name, q.Name.ID, 5}
			if got, known := s.Locate(store.Position{Queue: q.Key, Offset: 5}); !known || got != want {
				t.Errorf("got %+v, %v, want %+v", got, known, want)
			}
		}
		if got, known := s.Locate(store.Position{Queue: 1}); known {
			t.Errorf("an unknown queue was located at %+v", got)
		}
	})
}
