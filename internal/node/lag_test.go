package node_test

import (
	"fmt"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const retainedLog = "MQTT_SYS_RETAINED"

// laggingCluster has two nodes, whose views a test can slow down.
type laggingCluster struct {
	*testkit.FakeCluster
	a, b      *simulated
	publisher *mqtttest.Client // connected to a
}

func noKeepAlive(p *mqtt.Connect) { p.KeepAlive = 0 }

func startLaggingCluster(t *testing.T, settings ...string) *laggingCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	c := &laggingCluster{FakeCluster: testkit.StartFakeCluster(t, 1)}
	c.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, retainedLog: 1}
	settings = append(settings, "NAMESRV_ADDR="+c.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true")
	c.a, c.b = simulate(t, settings...), simulate(t, settings...)
	c.publisher = c.a.Connect("publisher", noKeepAlive)
	return c
}

// fallBehind writes n records, of which the views apply a few per second.
func (c *laggingCluster) fallBehind(n int) {
	c.SlowDownReaders(retainedLog, time.Second)
	for i := range n {
		c.publisher.PublishRetained("t/config", fmt.Sprint("old ", i), 1)
	}
}

func expectSilence(t *testing.T, c *mqtttest.Client, d time.Duration) {
	t.Helper()
	if p, err := c.Read(d); err == nil {
		t.Fatalf("unexpected packet %+v", p)
	}
}

func countGoroutinesIn(t *testing.T, function string) int {
	var stacks strings.Builder
	testutil.Must(t, pprof.Lookup("goroutine").WriteTo(&stacks, 2))
	return strings.Count(stacks.String(), function)
}

// The second node's view is still empty when its client subscribes.
func TestSubscriberWaitsForLaggingView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fallBehind(100)
		c.publisher.PublishRetained("t/deleted", "old", 1)
		c.publisher.PublishRetained("t/deleted", "", 1)
		c.publisher.PublishRetained("t/live", "old", 1)
		c.publisher.PublishRetained("t/config", "new", 1)
		subscribers := []*mqtttest.Client{c.a.Connect("a", noKeepAlive), c.b.Connect("b", noKeepAlive)}
		for _, s := range subscribers {
			s.Subscribe("t/#", 1)
		}
		c.publisher.PublishRetained("t/live", "new", 1)
		for _, s := range subscribers {
			s.ReceiveMessage("t/live", "new", 1)
		}

		if _, err := c.a.admin().Retained("t/#", "", 10); err == nil || !strings.Contains(err.Error(), "has not caught up") {
			t.Errorf("a lookup ended with %v", err)
		}
		if !c.a.isLagging() || !c.b.isLagging() || c.b.Node().Metric("rocketmq_system_log_lag_seconds", "retained") == 0 {
			t.Error("the lag is not reported")
		}

		time.Sleep(time.Minute)
		for _, s := range subscribers {
			s.ReceiveMessage("t/config", "new", 1)
			expectSilence(t, s, time.Second)
		}
		if c.a.isLagging() || strings.Contains(c.a.Log(), "not responding") {
			t.Errorf("the problem remains, or the broker is blamed:\n%s", c.a.Log())
		}
	})
}

func (s *simulated) isLagging() bool {
	for _, p := range s.expectExportedProblems() {
		if p.Is(health.SystemLogLagging) {
			return true
		}
	}
	return false
}

func TestWaitingSubscribersShareOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fallBehind(100)
		var subscribers []*mqtttest.Client
		for i := range 40 {
			subscribers = append(subscribers, c.a.Connect(fmt.Sprint(i)))
			subscribers[i].Subscribe("t/config", 1)
		}
		time.Sleep(time.Second)
		const wait = "retain.(*round).await("
		if waits, workers := countGoroutinesIn(t, wait), countGoroutinesIn(t, ".replayAll("); waits == 0 || waits > 10 || workers > 0 {
			t.Errorf("%d goroutines and %d workers are waiting", waits, workers)
		}

		subscribers[0].Unsubscribe("t/config")
		for _, s := range subscribers[1:] {
			s.Drop()
		}
		if n := countGoroutinesIn(t, wait); n > 0 {
			t.Errorf("%d goroutines wait for nobody", n)
		}
	})
}

func TestOutageEndsWaitForView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.publisher.PublishRetained("t/known", "1", 1)
		c.fallBehind(100)
		s := c.a.Connect("subscriber")
		s.Subscribe("t/known", 1)
		expectSilence(t, s, 7*time.Second)

		c.Brokers[0].Server.Stop()
		s.ReceiveMessage("t/known", "1", 1)
		if _, err := c.a.admin().Retained("t/#", "", 10); err == nil || !strings.Contains(err.Error(), "on broker broker-a") {
			t.Errorf("a lookup ended with %v", err)
		}
		if c.a.isLagging() || c.a.Node().Metric("rocketmq_retained_unread_total") != 1 {
			t.Error("the outage is reported as lag, or is not counted")
		}
	})
}

func TestRetainedPublishersArePaced(t *testing.T) {
	for qos := range byte(3) {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			c := startLaggingCluster(t)
			s := c.a.Connect("subscriber")
			s.Subscribe("t/x", 0)
			c.fallBehind(200)
			time.Sleep(time.Second)

			p := c.publisher.Message("t/x", "retained", qos)
			p.Retain = true
			c.publisher.MustSend(p)
			c.publisher.Ping()
			c.a.Connect("plain").Publish("t/x", "plain", 1)
			s.ReceiveMessage("t/x", "plain", 0)
			c.b.Connect("calm").PublishRetained("t/x", "other node", 0)
			s.ReceiveMessage("t/x", "other node", 0)
			expectSilence(t, s, time.Second)

			c.SlowDownReaders(retainedLog, 0)
			s.ReceiveMessage("t/x", "retained", 0)
		})
	}
}

func TestLaggingViewRefusesNoRetainedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t, "maxRetainedTopicNum=1")
		c.publisher.PublishRetained("t/config", "first", 1)
		c.fallBehind(100)
		c.publisher.PublishRetained("t/config", "", 1)
		c.publisher.PublishRetained("t/next", "fits", 1)

		c.SlowDownReaders(retainedLog, 0)
		c.publisher.Subscribe("t/#", 1)
		c.publisher.ReceiveMessage("t/next", "fits", 1)
	})
}

func TestSessionLogLagIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t, "nodeTimeout=1m")
		c.SlowDownReaders("MQTT_SYS_SESSION", 4*time.Second)
		for i := range 100 {
			c.a.Dial(mqtt.V5).MustSend(mqtttest.Hello(fmt.Sprint(i), mqtttest.Persistent))
		}
		time.Sleep(10 * time.Second)
		if !c.a.isLagging() || !strings.Contains(c.a.Log(), "this node is behind a system log") {
			t.Errorf("the lag is not reported:\n%s", c.a.Log())
		}

		c.SlowDownReaders("MQTT_SYS_SESSION", 0)
		testutil.Eventually(t, "the problem ends", func() bool { return !c.a.isLagging() })
	})
}
