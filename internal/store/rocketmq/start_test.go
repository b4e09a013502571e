package rocketmq

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// testStore is a store on in-memory brokers.
type testStore struct {
	*Store
}

// startStore opens a store on f that is closed when the test ends. It fills in the required
// options.
func startStore(t testing.TB, f *testkit.FakeCluster, o Options) *testStore {
	t.Helper()
	o.Client, o.Logger, o.Dir = f.Connect(t), testkit.Logger(), t.TempDir()
	s, err := Open(o)
	testutil.Must(t, err)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return &testStore{s}
}

// publish appends a QoS 1 message.
func (s *testStore) publish(topic, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: topic, Payload: []byte(payload), QoS: 1}, done, token)
}

// publishQoS2 appends a QoS 2 message of a persistent session with the given packet ID.
func (s *testStore) publishQoS2(id uint16, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: "t/a", Payload: []byte(payload), QoS: 2, Client: "c", PacketID: id}, done, token)
}

// beginSession creates the session in the session log.
func beginSession(t *testing.T, s *testStore) {
	t.Helper()
	_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000})
	testutil.Must(t, err)
}

// queue returns the queue that an MQTT topic's messages go to.
func (s *testStore) queue(t testing.TB, topic string) *logical.Log {
	t.Helper()
	q, err := s.registry.SelectQueue(topic)
	if err != nil {
		t.Fatal(err)
	}
	return s.logs.LogOf(q)
}
