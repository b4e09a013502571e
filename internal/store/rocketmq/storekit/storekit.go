// Package storekit opens whole stores on brokers in memory, for tests of the packages that a store is made of.
package storekit

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Store is a store whose sessions are this node's own.
type Store struct {
	*rocketmq.Store
	Client    *remoting.Client
	Changelog *testkit.Changelog
}

// Open opens a store on f that ends with the test. What o leaves open is set.
func Open(t testing.TB, f *testkit.Farm, o rocketmq.Options) *Store {
	t.Helper()
	s := &Store{Client: f.Connect(t), Changelog: testkit.OpenChangelog(t)}
	o.Client, o.Changelog, o.Logger, o.Dir = s.Client, s.Changelog, testkit.Logger(), t.TempDir()
	var err error
	if s.Store, err = rocketmq.Open(o); err != nil {
		t.Fatal(err, s.Changelog.Close())
	}
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s
}

// Publish appends a message of QoS 1.
func (s *Store) Publish(topic, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: topic, Payload: []byte(payload), QoS: 1}, done, token)
}
