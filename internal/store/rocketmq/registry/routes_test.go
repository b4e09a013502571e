package registry

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A publish that cannot be placed waits for QueueFailover and is refused; what is known goes on without name servers.
func TestNameServerAway(t *testing.T) {
	p := testkit.StartPeer(t)
	p.AddTopic("f", 2)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", QueueFailover: 300 * time.Millisecond, RouteInterval: 50 * time.Millisecond})
	placedAt(t, s, "f/x")
	failed := s.stats.RouteErrors.Load()
	p.Server.Stop()
	began := time.Now()
	_, err := s.FindPlace("g/x")
	if !errors.Is(err, store.ErrAway) {
		t.Errorf("%v, want ErrAway", err)
	}
	if d := time.Since(began); d < 250*time.Millisecond || d > 20*time.Second {
		t.Errorf("it waited %v", d)
	}
	testutil.Eventually(t, "a round of refresh fails", func() bool { return s.stats.RouteErrors.Load() > failed+2 })
	if got := placedAt(t, s, "f/y"); got != "f" {
		t.Errorf("f/y is in %s", got)
	}
	p.Server.Restart()
	testutil.Eventually(t, "the name server is used again", func() bool {
		_, err := s.FindPlace("g/x")
		return err == nil
	})
}

// A name server that says nothing is as bad as none.
func TestNameServerIsSilent(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{QueueFailover: 200 * time.Millisecond})
	p.On(func(*remotingtest.Request) bool { return true })
	if _, err := s.FindPlace("f/x"); !errors.Is(err, store.ErrAway) {
		t.Errorf("%v, want ErrAway", err)
	}
	s.cancel()
	if _, err := s.FindPlace("f/x"); !errors.Is(err, store.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

func TestFailedBrokerIsProbed(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	q, err := s.FindPlace("f/x")
	if err != nil {
		t.Fatal(err)
	}
	p.Server.Stop()
	s.cluster.MarkFailed(q.Broker)
	s.cluster.MarkFailed(q.Broker)
	if !q.Broker.HasFailed() || s.stats.BrokersFailed.Load() != 1 {
		t.Errorf("failed %t, %d times", q.Broker.HasFailed(), s.stats.BrokersFailed.Load())
	}
	if got, err := s.FindPlace("f/x"); err != nil || got != q {
		t.Errorf("there is no other broker, and place has %v, %v", got, err)
	}
	p.Server.Restart()
	testutil.Eventually(t, "the broker is back", func() bool { return !q.Broker.HasFailed() })
}
