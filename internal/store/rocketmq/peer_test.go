package rocketmq

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// openRoutingStore returns a store in which only the cluster and the registry run. It is closed
// when the test ends.
func openRoutingStore(t testing.TB, namesrv string, o Options) *Store {
	t.Helper()
	s := newRoutingStore(t, namesrv, o)
	if err := s.registry.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func newRoutingStore(t testing.TB, namesrv string, o Options) *Store {
	t.Helper()
	c, err := remoting.New(testkit.ClientOptions(t, namesrv))
	if err != nil {
		t.Fatal(err)
	}
	ids, err := message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	if err != nil {
		t.Fatal(err)
	}
	if o.MaxFirstTopics == 0 {
		// The limit is high because the tests of this package share one registry.
		o.MaxFirstTopics = 10_000
	}
	o = o.withDefaults()
	s := &Store{
		opts: o, client: c, ids: ids,
		log: throttle.New(slog.New(slog.NewTextHandler(io.Discard, nil)), time.Second, time.Now),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.build()
	t.Cleanup(func() {
		s.cancel()
		s.cluster.Tasks.Wait()
		c.Close()
	})
	return s
}

// selectedTopic returns the RocketMQ topic that is selected for an MQTT topic. It retries until the
// test timeout, because tests use a short QueueFailover.
func selectedTopic(t testing.TB, s *Store, topic string) string {
	t.Helper()
	return selectedQueue(t, s, topic).Name.Topic
}

func selectedQueue(t testing.TB, s *Store, topic string) (q *cluster.Queue) {
	t.Helper()
	testutil.Eventually(t, topic+" has a queue", func() bool {
		var err error
		q, err = s.registry.SelectQueue(topic)
		return err == nil
	})
	return q
}
