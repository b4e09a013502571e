package registry

import (
	"cmp"
	"context"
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

// routed is a node of which only brokers, topics and the registry run.
type routed struct {
	*Registry
	client *remoting.Client
	stats  struct {
		clusterCounters
		Stats
	}
	cancel context.CancelFunc
}

type clusterCounters = cluster.Stats

// routedOptions are those that tests set.
type routedOptions struct {
	DefaultTopic                 string
	StaticFirstTopics            []string
	MaxFirstTopics               int
	TopicQueues                  int32
	QueueFailover, RouteInterval time.Duration
}

// routedNode opens a node, which ends with the test.
func routedNode(t testing.TB, namesrv string, o routedOptions) *routed {
	t.Helper()
	n := closedNode(t, namesrv, o)
	testutil.Must(t, n.Open(t.Context()))
	return n
}

func closedNode(t testing.TB, namesrv string, o routedOptions) *routed {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{namesrv}})
	testutil.Must(t, err)
	ids, err := message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	testutil.Must(t, err)
	n := &routed{client: client}
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	failover := cmp.Or(o.QueueFailover, 10*time.Second)
	c := cluster.New(cluster.Options{
		Client: client, Log: throttle.New(slog.New(slog.DiscardHandler), time.Second, time.Now), Context: ctx, Stats: &n.stats.clusterCounters,
		Troubles: cluster.NewTroubles(nil), Clock: time.Now, DefaultTopic: o.DefaultTopic, ProbeTopic: DefaultPrefix.Registry(), QueueFailover: failover, RouteInterval: cmp.Or(o.RouteInterval, 5*time.Second),
		QueuesOf: func(topic string) int32 {
			if topic == DefaultPrefix.Registry() {
				return 1
			}
			return cmp.Or(o.TopicQueues, 8)
		},
		RouteChanged: func(string) {}, ClientTopics: func() []string { return nil },
		NamesReserved: func(names map[string]struct{}) { n.DisownTopics(names) }, Refreshed: func() { n.Refresh() },
	})
	n.Registry = New(Options{
		Cluster: c, IDs: ids, Stats: &n.stats.Stats, Clock: time.Now, Prefix: DefaultPrefix,
		StaticFirstTopics: o.StaticFirstTopics, DefaultTopic: o.DefaultTopic, MaxFirstTopics: cmp.Or(o.MaxFirstTopics, 10_000), QueueFailover: failover, // the tests of this package share a registry
		Choose: cluster.ChooseQueue, Changed: func(string) {}, Subscribed: func() []string { return nil }, Lost: func(*cluster.Queue) {}, BusyQueue: func(*cluster.Broker) *cluster.Queue { return nil },
	})
	t.Cleanup(func() {
		cancel()
		c.Tasks.Wait()
		client.Close()
	})
	return n
}

// placedAt returns the RocketMQ topic that place finds, within the timeout: it waits for brokers no longer than n does, which is short in tests.
func placedAt(t testing.TB, n *routed, topic string) string {
	t.Helper()
	return placeAt(t, n, topic).Name.Topic
}

func placeAt(t testing.TB, n *routed, topic string) (q *cluster.Queue) {
	t.Helper()
	testutil.Eventually(t, topic+" has a place", func() bool {
		var err error
		q, err = n.FindPlace(topic)
		return err == nil
	})
	return q
}
