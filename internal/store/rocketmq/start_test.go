package rocketmq

import (
	"cmp"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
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
	o.Client, o.Logger, o.Dir = f.Connect(t), cmp.Or(o.Logger, testkit.Logger()), cmp.Or(o.Dir, t.TempDir())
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

// startSingleQueues starts brokers that each have one queue of the topic "t".
func startSingleQueues(t *testing.T, brokers int) *testkit.FakeCluster {
	f := testkit.StartFakeCluster(t, brokers, "t")
	f.Topics["t"] = 1
	return f
}

// busyWhile returns a Plan that stores messages, except while isBusy returns true.
func busyWhile(isBusy func() bool) func(int, []testkit.Sent) testkit.Reply {
	return func(int, []testkit.Sent) testkit.Reply {
		if isBusy() {
			return testkit.Reply{Code: remoting.CodeSystemBusy, Remark: "busy"}
		}
		return testkit.Reply{Append: true}
	}
}

func originOf(client string) uint64 { return xxhash.Sum64String(client) }

// messageOf returns a message that a client has published.
func messageOf(client, topic, payload string, qos byte) *store.Message {
	return &store.Message{Topic: topic, Payload: []byte(payload), QoS: qos, Origin: originOf(client)}
}

func (s *testStore) appendAndWait(t *testing.T, m *store.Message) testkit.Result {
	t.Helper()
	done := testkit.NewResults(t)
	s.Append(m, done, 0)
	return done.Wait(1)[0]
}

func (s *testStore) awaitNothingPending(t *testing.T) {
	t.Helper()
	testutil.Eventually(t, "all bytes are released", func() bool { return s.producer.PendingBytes() == 0 })
}
