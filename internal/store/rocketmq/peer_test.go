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
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// routing makes a store of which only brokers, routes and topics run, and opens it. It ends with the test.
func routing(t testing.TB, namesrv string, o Options) *Store {
	t.Helper()
	s := closedRouting(t, namesrv, o)
	if err := s.registry.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func closedRouting(t testing.TB, namesrv string, o Options) *Store {
	t.Helper()
	c, err := remoting.New(remoting.Options{Namesrv: []string{namesrv}})
	if err != nil {
		t.Fatal(err)
	}
	ids, err := message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	if err != nil {
		t.Fatal(err)
	}
	if o.MaxFirstTopics == 0 {
		o.MaxFirstTopics = 10_000 // the tests of this package share a registry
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

// placed is the RocketMQ topic that place finds, within the timeout: it waits for brokers no longer than s does, which is short in tests.
func placed(t testing.TB, s *Store, topic string) string {
	t.Helper()
	return placeOf(t, s, topic).Name.Topic
}

func placeOf(t testing.TB, s *Store, topic string) (q *cluster.Queue) {
	t.Helper()
	testutil.Eventually(t, topic+" has a place", func() bool {
		var err error
		q, err = s.registry.FindPlace(topic)
		return err == nil
	})
	return q
}
