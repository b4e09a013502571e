package registry

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// testNode is a node that runs only the cluster and the registry.
type testNode struct {
	*Registry
	client *remoting.Client
	stats  struct {
		clusterCounters
		Stats
	}
	cancel context.CancelFunc

	hasOldPeer atomic.Bool // a node of version 0.8 is live
}

type clusterCounters = cluster.Stats

// nodeOptions holds the options that tests vary.
type nodeOptions struct {
	Prefix                       Prefix
	DefaultTopic                 string
	StaticFirstTopics            []string
	PercentFirstTopics           bool
	MaxFirstTopics               int
	TopicQueues                  int32
	QueueFailover, RouteInterval time.Duration
}

// openNode opens a node that is closed when the test ends.
func openNode(t testing.TB, namesrv string, o nodeOptions) *testNode {
	t.Helper()
	n := newNode(t, namesrv, o)
	testutil.Must(t, n.Open(t.Context()))
	return n
}

func newNode(t testing.TB, namesrv string, o nodeOptions) *testNode {
	t.Helper()
	client, err := remoting.New(testkit.ClientOptions(t, namesrv))
	testutil.Must(t, err)
	ids, err := message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	testutil.Must(t, err)
	n := &testNode{client: client}
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	failover := cmp.Or(o.QueueFailover, 10*time.Second)
	c := cluster.New(cluster.Options{
		Client: client, Log: throttle.New(slog.New(slog.DiscardHandler), time.Second, time.Now), Context: ctx,
		Stats:    &n.stats.clusterCounters,
		Problems: health.NewTracker(nil), Clock: time.Now, DefaultTopic: o.DefaultTopic, ProbeTopic: DefaultPrefix.Registry(),
		QueueFailover: failover, RouteInterval: cmp.Or(o.RouteInterval, 5*time.Second),
		QueuesOf: func(topic string) int32 {
			if topic == DefaultPrefix.Registry() {
				return 1
			}
			return cmp.Or(o.TopicQueues, 8)
		},
		RouteChanged: func(string) {}, ClientTopics: func() []string { return nil },
		NamesReserved: func(names map[string]struct{}) { n.DisownTopics(names) }, Refreshed: func() { n.Refresh() },
		WriteProbe: func(ctx context.Context, q *cluster.Queue) error { return n.WriteProbe(ctx, q) },
	})
	n.Registry = New(Options{
		Cluster: c, IDs: ids, Stats: &n.stats.Stats, Clock: time.Now, Prefix: cmp.Or(o.Prefix, DefaultPrefix),
		Problems: health.NewTracker(nil),
		// The limit is high because the tests of this package share one registry.
		StaticFirstTopics: o.StaticFirstTopics, DefaultTopic: o.DefaultTopic, MaxFirstTopics: cmp.Or(o.MaxFirstTopics, 10_000),
		QueueFailover: failover, PercentFirstTopics: o.PercentFirstTopics,
		Choose: cluster.ChooseQueue, Changed: func(string) {}, Subscribed: func() []string { return nil },
		BusyQueue: func(*cluster.Broker) *cluster.Queue { return nil },
	})
	n.SetAllSupport(func(store.Feature) bool { return !n.hasOldPeer.Load() })
	t.Cleanup(func() {
		cancel()
		c.Tasks.Wait()
		client.Close()
	})
	return n
}

// selectedTopic returns the RocketMQ topic that SelectQueue picks for an MQTT topic. It retries
// until the test timeout, because tests use a short QueueFailover.
func selectedTopic(t testing.TB, n *testNode, topic string) string {
	t.Helper()
	return selectedQueue(t, n, topic).Name.Topic
}

func selectedQueue(t testing.TB, n *testNode, topic string) (q *cluster.Queue) {
	t.Helper()
	testutil.Eventually(t, topic+" has a queue", func() bool {
		var err error
		q, err = n.SelectQueue(topic)
		return err == nil
	})
	return q
}
