// Package storekit opens complete stores on in-memory brokers, for the tests of the packages that
// make up the store.
package storekit

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Store is a store together with its remoting client.
type Store struct {
	*rocketmq.Store
	Client *remoting.Client
}

// Open opens a store on f that is closed when the test ends. It fills in the required options.
func Open(t testing.TB, f *testkit.FakeCluster, o rocketmq.Options) *Store {
	t.Helper()
	s := &Store{Client: f.Connect(t)}
	o.Client, o.Logger, o.Dir = s.Client, testkit.Logger(), t.TempDir()
	var err error
	s.Store, err = rocketmq.Open(o)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s
}

// Publish appends a QoS 1 message.
func (s *Store) Publish(topic, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: topic, Payload: []byte(payload), QoS: 1}, done, token)
}
