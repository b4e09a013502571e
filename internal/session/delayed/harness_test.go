package delayed_test

import (
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a node with both prefixes enabled, and with a clock that the test can advance.
type node struct {
	*admintest.Node
	t     *testing.T
	opts  session.Options
	ahead atomic.Int64
	log   testutil.LogBuffer
}

func (n *node) now() time.Time          { return time.Now().Add(time.Duration(n.ahead.Load())) }
func (n *node) advance(d time.Duration) { n.ahead.Add(int64(d)) }

// start starts a node on the given cluster, or on the embedded store if the cluster is nil.
func start(t *testing.T, cluster *testkit.FakeCluster, change ...func(*session.Options)) *node {
	testutil.RequireFakeClock(t)
	n := &node{t: t}
	var shared *storekit.Store
	if cluster != nil {
		shared = storekit.Open(t, cluster, rocketmq.Options{Retained: &retain.Limits{}, DefaultTopic: "end"})
	}
	n.Node = admintest.Start(t, admintest.Options{
		Session: func(o *session.Options) {
			o.QueuePrefix, o.DelayedPublish, o.DelayedLimits = true, true, delayed.Limits{Messages: 1000, Bytes: 1 << 20}
			o.Now, o.Log = n.now, n.log.Logger()
			if shared != nil {
				o.Store = shared
			}
			for _, f := range change {
				f(o)
			}
			n.opts = *o
		},
		Admin: func(o *admin.Options) {
			if shared != nil {
				o.Store = shared
			}
		},
	})
	return n
}

func newCluster(t *testing.T) *testkit.FakeCluster { return testkit.StartFakeCluster(t, 2, "t", "end") }

// onBothStores runs a test on the embedded store, and on in-memory RocketMQ brokers.
func onBothStores(t *testing.T, test func(*testing.T, *node), change ...func(*session.Options)) {
	testutil.Simulate(t, "embedded", func(t *testing.T) { test(t, start(t, nil, change...)) })
	testutil.Simulate(t, "rocketmq", func(t *testing.T) { test(t, start(t, newCluster(t), change...)) })
}

func (n *node) subscriber(filter string, qos byte) *mqtttest.Client {
	c := n.Connect("subscriber", func(p *mqtt.Connect) { p.SessionExpiry = 0 })
	c.Subscribe(filter, qos)
	return c
}

func (n *node) awaitPending(want int64) {
	n.t.Helper()
	testutil.Eventually(n.t, "the expected number of messages is pending", func() bool {
		got, _ := n.opts.Store.CountDelayed()
		return got == want
	})
}

func (n *node) stats() *delayed.Stats {
	s, _ := n.Sessions().Delays()
	return s.Stats()
}

// expectNothing checks that the subscriber, whose filter must match name, has no message waiting.
func (n *node) expectNothing(subscriber *mqtttest.Client, name string) {
	n.t.Helper()
	c := n.Connect("marker")
	c.Publish(name, "marker", 1)
	c.MustSend(&mqtt.Disconnect{})
	subscriber.ReceiveMessage(name, "marker", 1)
}

func expectRefusal(c *mqtttest.Client, name, payload string, code mqtt.ReasonCode) {
	c.MustSend(c.Message(name, payload, 1))
	c.ExpectCode(mqtt.PUBACK, code)
}
