package rocketmq

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A node stops polling for a nonexistent topic that no filter names any more, although a filter
// with a leading wildcard remains. That filter still gets the topic's messages if it is used later.
func TestAbsentTopicIsForgotten(t *testing.T) {
	for name, use := range map[string]func(*testStore) error{
		"watched": func(s *testStore) error {
			defer s.Unwatch("absent/#")
			_, err := s.Watch("absent/#")
			return err
		},
		"awaited": func(s *testStore) error { return s.source.AwaitEnd("absent") },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			f := testkit.StartFakeCluster(t, 1, "t")
			writer, reader := startStore(t, f, Options{}), startStore(t, f, Options{})
			var delivered atomic.Int64
			reader.Start(store.Events{Records: func(batch []store.Record) { delivered.Add(int64(len(batch))) }})
			_, err := reader.Watch("#")
			testutil.Must(t, err)
			testutil.Must(t, use(reader))
			time.Sleep(2 * consume.Linger)
			f.Mu.Lock()
			f.Topics["absent"] = 1
			f.Mu.Unlock()
			time.Sleep(consume.Linger)
			if slices.Contains(reader.source.Subscribed(), "absent") || reader.cluster.KnownTopic("absent") != nil {
				t.Fatal("the node was still waiting for the topic")
			}
			writer.publish("absent/a", "x", nil, 0)
			testutil.Eventually(t, "the message arrives", func() bool { return delivered.Load() == 1 })
		})
	}
}
