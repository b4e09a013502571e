package rocketmq

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// breakable makes a broker close the connection of every request while the result is true.
func breakable(b *testkit.FakeBroker) *atomic.Bool {
	broken := new(atomic.Bool)
	b.Hook = func(r *remotingtest.Request) bool {
		if !broken.Load() {
			return false
		}
		r.Conn.Close()
		return true
	}
	return broken
}

// A broker that does not respond is named as a problem and gets no more requests. Both end without
// any traffic when it responds again.
func TestBrokerRecoversWithoutTraffic(t *testing.T) {
	t.Parallel()
	f := testkit.StartFakeCluster(t, 2, "t")
	broken := breakable(f.Brokers[1])
	s := startStore(t, f, Options{})
	topic := topicOn(t, s, "broker-b", 0)
	q := s.queue(t, topic)
	problems := func() string { return strings.Join(s.opts.Problems.Lines(), "\n") }

	broken.Store(true)
	testutil.Eventually(t, "reads fail without a request", func() bool {
		_, err := s.Get(store.Position{Queue: q.Key})
		return q.Broker.IsDown() && errors.Is(err, remoting.ErrNotSent)
	})
	s.producer.FailOver(q.Broker)
	if got := problems(); !strings.Contains(got, "broker-b") || strings.Contains(got, "broker-a") {
		t.Errorf("the problems are %q, want only broker-b", got)
	}

	broken.Store(false)
	testutil.Eventually(t, "the topic is back, and no problem remains", func() bool { return s.queue(t, topic) == q && problems() == "" })
}
