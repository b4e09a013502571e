package systemlog

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// newLog returns a Log in the peer's single-queue topic "log". It is closed when the test ends.
func newLog(t *testing.T, p *testkit.Peer, o Options) *Log {
	t.Helper()
	return newLogWithHandler(t, p, o, slog.DiscardHandler)
}

// newLogWithHandler is like newLog, but sends log messages to the given handler.
func newLogWithHandler(t *testing.T, p *testkit.Peer, o Options, handler slog.Handler) *Log {
	t.Helper()
	p.AddTopic("log", 1)
	client, err := remoting.New(testkit.ClientOptions(t, p.Server.Addr()))
	testutil.Must(t, err)
	o.IDs, err = message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	testutil.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	const failover = 10 * time.Second
	o.Cluster = cluster.New(cluster.Options{
		Client: client, Log: throttle.New(slog.New(handler), time.Second, time.Now), Context: ctx,
		Stats: &cluster.Stats{}, Problems: health.NewTracker(nil), Clock: time.Now,
		ProbeTopic: registry.DefaultPrefix.Registry(), QueueFailover: failover, RouteInterval: 5 * time.Second,
		QueuesOf: func(string) int32 { return 1 }, RouteChanged: func(string) {}, ClientTopics: func() []string { return nil },
		NamesReserved: func(map[string]struct{}) {}, Refreshed: func() {},
	})
	o.Registry = registry.New(registry.Options{
		Prefix:  registry.DefaultPrefix,
		Cluster: o.Cluster, IDs: o.IDs, Stats: &registry.Stats{}, Clock: time.Now, MaxFirstTopics: 10, QueueFailover: failover,
		Choose: cluster.ChooseQueue, Changed: func(string) {}, Subscribed: func() []string { return nil },
		BusyQueue: func(*cluster.Broker) *cluster.Queue { return nil },
	})
	o.Logs = logical.New(logical.Options{Cluster: o.Cluster, Registry: o.Registry, Stats: &logical.Stats{}, QueueFailover: failover})
	o.Producer = produce.New(produce.Options{
		Cluster: o.Cluster, Logs: o.Logs, Stats: &produce.Stats{}, IDs: o.IDs, Clock: time.Now, Monotonic: time.Now,
		QueueFailover: failover,
		Pulse:         func() *pulse.Pulse { return nil },
	})
	t.Cleanup(func() {
		cancel()
		o.Cluster.Tasks.Wait()
		client.Close()
	})
	testutil.Must(t, o.Cluster.DiscoverBrokers(t.Context()))
	topic, err := o.Cluster.FetchTopic(t.Context(), "log")
	testutil.Must(t, err)
	return New(o, []cluster.QueueName{topic.Queues()[0].Name})
}
