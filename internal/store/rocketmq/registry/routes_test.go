package registry

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Without name servers, a publish to an unknown topic fails after QueueFailover, while known topics
// keep working.
func TestNameServerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("f", 2)
		s := openNode(t, p.Server.Addr(), nodeOptions{
			DefaultTopic: "MQTT_DEFAULT", QueueFailover: 300 * time.Millisecond, RouteInterval: 50 * time.Millisecond,
			StaticFirstTopics: []string{"f"},
		})
		selectedTopic(t, s, "f/x")
		failed := s.stats.RouteErrors.Load()
		p.Server.Stop()
		began := time.Now()
		_, err := s.SelectQueue("g/x")
		if !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("got %v, want an unavailable error", err)
		}
		if d := time.Since(began); d < 250*time.Millisecond || d > 20*time.Second {
			t.Errorf("SelectQueue blocked for %v", d)
		}
		testutil.Eventually(t, "a route refresh fails", func() bool { return s.stats.RouteErrors.Load() > failed+2 })
		if got := selectedTopic(t, s, "f/y"); got != "f" {
			t.Errorf("f/y goes to topic %s", got)
		}
		p.Server.Restart()
		testutil.Eventually(t, "the name server is used again", func() bool {
			_, err := s.SelectQueue("g/x")
			return err == nil
		})
	})
}

// A name server that never responds is treated like one that is down.
func TestNameServerUnresponsive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{QueueFailover: 200 * time.Millisecond})
		p.On(func(*remotingtest.Request) bool { return true })
		if _, err := s.SelectQueue("f/x"); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("got %v, want an unavailable error", err)
		}
		s.cancel()
		if _, err := s.SelectQueue("f/x"); !errors.Is(err, store.ErrClosed) {
			t.Errorf("after closing: got %v, want ErrClosed", err)
		}
	})
}

func TestFailedBrokerIsProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		q, err := s.SelectQueue("f/x")
		if err != nil {
			t.Fatal(err)
		}
		p.Server.Stop()
		s.cluster.FailOver(q.Broker)
		s.cluster.FailOver(q.Broker)
		if q.Broker.MayWrite() || s.stats.BrokersFailed.Load() != 1 {
			t.Errorf("failed %t, %d times", !q.Broker.MayWrite(), s.stats.BrokersFailed.Load())
		}
		if got, err := s.SelectQueue("f/x"); err != nil || got != q {
			t.Errorf("with no other broker, SelectQueue returned %v, %v", got, err)
		}
		p.Server.Restart()
		testutil.Eventually(t, "the broker has recovered", func() bool { return q.Broker.MayWrite() })
	})
}
