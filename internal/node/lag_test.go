package node_test

import (
	"fmt"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const retainedLog = "MQTT_SYS_RETAINED"

// laggingCluster has two nodes, whose views a test can slow down.
type laggingCluster struct {
	*testkit.FakeCluster
	settings  []string
	a, b      *simulated
	publisher *mqtttest.Client // connected to a
	silent    atomic.Bool      // whether the broker ignores all requests
}

func noKeepAlive(p *mqtt.Connect) { p.KeepAlive = 0 }

func startLaggingCluster(t *testing.T, settings ...string) *laggingCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	c := &laggingCluster{FakeCluster: testkit.StartFakeCluster(t, 1)}
	c.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, retainedLog: 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_USERS": 1}
	c.Brokers[0].Hook = func(*remotingtest.Request) bool { return c.silent.Load() }
	settings = append(settings, "NAMESRV_ADDR="+c.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true")
	c.settings = settings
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
		c.a.expectRetained("t/known", 1)
		if c.a.isLagging() || c.a.Node().Metric("rocketmq_retained_unread_total") != 2 {
			t.Error("the outage is reported as lag, or is not counted")
		}
	})
}

func (s *simulated) expectRetained(filter string, want int) {
	s.t.Helper()
	if n, err := s.admin().CountRetained(filter); n != want || err != nil {
		s.t.Errorf("%s has %d retained messages (%v), want %d", filter, n, err, want)
	}
}

// The lookup first waits for the unanswered write, and then for its own request.
func TestSilentBrokerIsNotLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.publisher.PublishRetained("t/known", "1", 1)
		c.silent.Store(true)
		c.publisher.PublishRetained("t/unanswered", "1", 0)

		c.a.expectRetained("t/#", 1)
		if c.a.Node().Metric("rocketmq_retained_unread_total") != 1 {
			t.Error("the outage is not counted")
		}
		c.silent.Store(false)
	})
}

func TestResumedSessionGetsNoReplacedValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fallBehind(20)
		c.publisher.PublishRetained("t/deleted", "old", 1)
		c.publisher.PublishRetained("t/kept", "current", 1)
		s := c.b.Connect("subscriber", mqtttest.Persistent)
		s.Subscribe("t/#", 1)
		c.publisher.PublishRetained("t/config", "new", 1)
		s.ReceiveMessage("t/config", "new", 1)
		c.publisher.PublishRetained("t/deleted", "", 1)
		s.ReceiveMessage("t/deleted", "", 1)
		s.Disconnect()

		s = c.b.Connect("subscriber", mqtttest.Persistent, noKeepAlive)
		time.Sleep(time.Minute)
		s.ReceiveMessage("t/kept", "current", 1)
		expectSilence(t, s, time.Second)
	})
}

func TestSubscriptionChangesDuringLag(t *testing.T) {
	handling := func(h byte) func(*mqtt.Subscribe) {
		return func(p *mqtt.Subscribe) { p.Filters[0].RetainHandling = h }
	}
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fallBehind(50)
		never := c.a.Connect("never", noKeepAlive)
		never.Subscribe("t/#", 1, handling(2))
		var subscribers []*mqtttest.Client
		for i := range 4 {
			subscribers = append(subscribers, c.a.Connect(fmt.Sprint(i), noKeepAlive))
			subscribers[i].Subscribe("t/#", 1, handling(1))
		}

		time.Sleep(3 * time.Second)
		subscribers[3].Unsubscribe("t/#")
		for i, s := range subscribers {
			s.Subscribe("t/#", 1, handling(byte(i%3)))
		}
		time.Sleep(time.Minute)
		for _, s := range subscribers {
			s.ReceiveMessage("t/config", "old 49", 1)
			expectSilence(t, s, time.Second)
		}
		expectSilence(t, never, time.Second)
	})
}

// A waiting subscription remembers 1,024 topics on which it has had a newer message.
func TestManyLiveMessagesDuringWait(t *testing.T) {
	const topics, remembered = 1030, 1024
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		unrelated, waiting := c.a.Connect("unrelated"), c.a.Connect("waiting")
		c.publisher.PublishRetained("t/config", "first", 1)
		unrelated.Subscribe("t/many/#", 0)
		c.fallBehind(10)
		unrelated.Subscribe("t/config", 0)
		waiting.Subscribe("t/many/#", 0)

		for i := range topics {
			name := fmt.Sprint("t/many/", i)
			c.publisher.PublishRetained(name, "1", 1)
			unrelated.ReceiveMessage(name, "1", 0)
			if i < remembered {
				waiting.ReceiveMessage(name, "1", 0)
			}
		}
		c.publisher.Publish("t/many/plain", "1", 1)
		waiting.ReceiveMessage("t/many/plain", "1", 0)
		c.publisher.PublishRetained("t/many/0", "2", 1)
		waiting.ReceiveMessage("t/many/0", "2", 0)

		c.SlowDownReaders(retainedLog, 0)
		for i := remembered; i < topics; i++ {
			waiting.ReceiveMessage(fmt.Sprint("t/many/", i), "1", 0)
		}
		expectSilence(t, waiting, time.Second)
	})
}

func TestRebuildBetweenTwoPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		page := strings.Repeat("x", cursor.PageBytes)
		for i := range 3 {
			c.publisher.PublishRetained(fmt.Sprint("t/page/", i), page, 1)
		}
		for i := range 100 {
			c.publisher.PublishRetained("t/config", fmt.Sprint(i), 1)
		}
		s := c.a.Connect("subscriber", noKeepAlive, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		s.Subscribe("t/page/#", 1)
		unacknowledged := s.ExpectMessage("t/page/0", page, 1)
		first, err := c.a.admin().Retained("t/page/#", "", 1)
		testutil.Must(t, err)

		c.SlowDownReaders(retainedLog, time.Second)
		b := c.Brokers[0]
		b.Mu.Lock()
		b.Log[retainedLog+"/0"] = b.Log[retainedLog+"/0"][:100]
		b.Mu.Unlock()
		b.Server.CloseConns()
		time.Sleep(5 * time.Second)

		s.Acknowledge(unacknowledged)
		if _, err := c.a.admin().Retained("t/page/#", first.Next, 1); err == nil {
			t.Error("a page was read from an incomplete view")
		}
		expectSilence(t, s, time.Second)

		c.SlowDownReaders(retainedLog, 0)
		s.ReceiveMessage("t/page/1", page, 1)
		s.ReceiveMessage("t/page/2", page, 1)
		expectSilence(t, s, time.Second)
	})
}

func TestLaggingViewEnforcesQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t, "maxRetainedTopicNum=1")
		c.publisher.PublishRetained("t/config", "first", 1)
		c.fallBehind(100)
		done, err := c.a.admin().Publish(t.Context(), &admin.Message{Topic: "t/next", Payload: []byte("1"), QoS: 1, Retain: true})
		if err != nil || done.Retained {
			t.Errorf("a publish beyond the limit returned %+v, %v", done, err)
		}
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
