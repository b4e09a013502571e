//go:build long

package rocketmq

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// No acknowledged message is lost when RocketMQ servers fail, and the nodes recover without a
// restart when the servers return.
func TestOutages(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{SyncFlush: true})
	t.Run("short", func(t *testing.T) { shortOutages(t, c) })
	t.Run("long", func(t *testing.T) { longOutage(t, c) })
	t.Run("a node stops", func(t *testing.T) { stopsWithoutRocketMQ(t, c) })
	t.Run("truncated log", func(t *testing.T) {
		checkTruncation(t, c, node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m"))
	})
}

// shortOutages tests outages that are shorter than queueFailover, during which publishers wait and
// see no error.
func shortOutages(t *testing.T, c *rocketmqtest.Cluster) {
	a, b := node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m")
	broker.AwaitSettled(t, a, b)
	var boxes [2]mqtttest.Inbox
	var l load
	defer l.end()
	for i, n := range []*broker.Broker{a, b} {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("short-", i), &boxes[i]).Subscribe(2, "short/#"))
	}
	for i, n := range []*broker.Broker{a, b} {
		for qos := byte(1); qos <= 2; qos++ {
			name := fmt.Sprintf("short-%d-%d", i, qos)
			var change []func(*mqtt.Connect)
			if qos == 1 {
				change = append(change, mqtttest.V311)
			}
			l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}, change...),
				&stream{topic: "short/" + name, name: name, qos: qos})
		}
	}
	l.awaitProgress(t, "initially", 50)

	testutil.Must(t, c.Broker(0).Kill())
	l.awaitStall(t, "the broker is down", 100*time.Millisecond)
	testutil.Must(t, c.Broker(0).Start())
	l.awaitProgress(t, "the broker is back", 50)

	testutil.Must(t, c.Broker(0).Pause())
	l.awaitStall(t, "the broker is paused", 3*time.Second)
	testutil.Must(t, c.Broker(0).Resume())
	l.awaitProgress(t, "the broker has resumed", 50)

	restartNamesrv(t, c, &l, a)
	l.end()
	l.checkNoRefusals(t)
	for i := range boxes {
		l.awaitDelivery(t, fmt.Sprint("the subscriber on node ", i), &boxes[i], 2, true)
	}
	for _, s := range l.streams {
		t.Logf("%s: %d messages, longest wait %v", s.name, s.numAcked(), s.longest.Round(time.Millisecond))
	}
}

// restartNamesrv kills and restarts the name server, which must not affect publishers to known
// topics. The restarted name server has no routes until the broker registers again.
func restartNamesrv(t *testing.T, c *rocketmqtest.Cluster, l *load, n *broker.Broker) {
	t.Helper()
	before := metric(t, n, "rocketmq_route_errors_total")
	failed := metric(t, n, "rocketmq_brokers_failed_total")
	testutil.Must(t, c.NameServer().Kill())
	testutil.Eventually(t, "the node fails to fetch routes", func() bool { return metric(t, n, "rocketmq_route_errors_total") > before })
	l.awaitProgress(t, "without a name server", 50)
	testutil.Must(t, c.NameServer().Start())
	rmq := admin(t, c)
	testutil.Eventually(t, "the route is available again", func() bool {
		_, err := rmq.Route(t.Context(), "short")
		return err == nil
	})
	l.awaitProgress(t, "after the name server restarted", 50)
	if now := metric(t, n, "rocketmq_brokers_failed_total"); now != failed {
		t.Errorf("%v brokers were considered failed because the name server was down", now-failed)
	}
}

// longOutage tests an outage that is longer than queueFailover. Publishes are refused by whatever
// means the client's MQTT version provides, and memory stays bounded.
func longOutage(t *testing.T, c *rocketmqtest.Cluster) {
	o := nodeOptions(c, "queueFailover=2s", "maxPendingBytes=8MB", "maxRecentBytes=8MB")
	// refusals are logged as errors, and the test measures memory
	o.AllowErrors, o.NoRace = true, true
	n := broker.Start(t, o)
	other := node(t, c)
	var boxes [2]mqtttest.Inbox
	var l load
	defer l.end()
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "long-0", &boxes[0]).Subscribe(2, "long/#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, other.TCP, "long-1", &boxes[1]).Subscribe(2, "long/#"))
	for i := range 8 {
		name := fmt.Sprint("long-", i)
		l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}),
			&stream{topic: "long/" + name, name: name, qos: byte(1 + i%2), size: 32 << 10, interval: 10 * time.Millisecond})
	}
	l.awaitProgress(t, "initially", 10)
	old := mqtttest.ConnectAsync(t, n.TCP, "long-v3", &mqtttest.Inbox{}, mqtttest.V311)
	testutil.Must(t, old.Publish("long/v3", "before", 1))

	testutil.Must(t, c.Broker(0).Kill())
	l.awaitStall(t, "the broker is down", 100*time.Millisecond)
	wait := old.Send(&mqtt.Publish{QoS: 1, Topic: []byte("long/v3"), Payload: []byte("refused")})
	testutil.Eventually(t, "all publishers are refused", func() bool {
		for _, s := range l.streams {
			if len(s.refusals()) < 2*maxInFlight {
				return false
			}
		}
		return true
	}, l.state)
	for _, s := range l.streams {
		for _, r := range s.refusals() {
			if r.Err != nil || r.Code < mqtt.UnspecifiedError || r.Reason == "" {
				t.Errorf("%s was refused with %v %q: %v; want a reason code and a reason string", s.name, r.Code, r.Reason, r.Err)
				break
			}
		}
	}
	if a := <-wait; a.Err == nil {
		t.Errorf("an MQTT 3.1.1 publish was acknowledged with %+v, which implies that it was stored", a)
	}
	rss, err := n.RSS()
	testutil.Must(t, err)
	const limit = 200 << 20
	t.Logf("%d MiB resident after %d refusals", rss>>20, len(l.streams[0].refusals())*len(l.streams))
	if rss > limit {
		t.Errorf("%d MiB resident", rss>>20)
	}

	testutil.Must(t, c.Broker(0).Start())
	l.awaitProgress(t, "the broker is back", 20)
	l.end()
	for i := range boxes {
		l.awaitDelivery(t, fmt.Sprint("the subscriber on node ", i), &boxes[i], 2, true)
	}
}

// truncation matches the log line that reports the messages lost from one queue.
var truncation = regexp.MustCompile(`a queue was truncated.* topic=back broker=broker-a queue=\d+ offset=\d+ lost=[1-9]`)

// checkTruncation removes recently stored and delivered messages from the broker, as a disk failure
// would. It then starts the broker at a new address, like a lagging slave that is promoted to
// master. Messages published afterward must be delivered.
func checkTruncation(t *testing.T, c *rocketmqtest.Cluster, nodes ...*broker.Broker) {
	var live, kept, wild, offline [2]mqtttest.Inbox
	for i, n := range nodes {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-live-", i), &live[i]).Subscribe(2, "back/#"))
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-kept-", i), &kept[i], mqtttest.Persistent).Subscribe(2, "back/#"))
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-wild-", i), &wild[i]).Subscribe(2, "+/+"))
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-away-", i), &offline[i], mqtttest.Persistent)
		testutil.Must(t, c.Subscribe(2, "back/#"))
		c.Disconnect()
	}
	publisher := mqtttest.ConnectAsync(t, nodes[0].TCP, "back-publisher", &mqtttest.Inbox{})
	publish := func(what string, boxes ...*mqtttest.Inbox) {
		t.Helper()
		const each = 40
		for i := range each {
			testutil.Must(t, publisher.Publish(fmt.Sprintf("back/%d", i%10), fmt.Sprint(what, " ", i), byte(1+i%2)))
		}
		for _, b := range boxes {
			for i := range each {
				_, err := b.Await(fmt.Sprint(what, " ", i))
				testutil.Must(t, err)
			}
		}
	}
	all := []*mqtttest.Inbox{&live[0], &live[1], &kept[0], &kept[1], &wild[0], &wild[1]}
	server := c.Broker(0)

	publish("first", all...)
	testutil.Must(t, server.Kill())
	snapshot, err := server.SnapshotStore()
	testutil.Must(t, err)
	testutil.Must(t, server.Start())
	publish("lost", all...)
	// Advance these sessions past the end of the log that will be restored.
	for i, n := range nodes {
		c := mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("back-away-", i), &offline[i])
		for j := range 40 {
			_, err := offline[i].Await(fmt.Sprint("lost ", j))
			testutil.Must(t, err)
		}
		c.Disconnect()
	}
	testutil.Must(t, server.Kill())
	testutil.Must(t, server.RestoreStore(snapshot))
	testutil.Must(t, server.Move())
	testutil.Must(t, server.Start())
	publish("after", all...)
	for i, n := range nodes {
		mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("back-away-", i), &offline[i])
	}
	publish("last", append(all, &offline[0], &offline[1])...)
	for i, n := range nodes {
		for j := range 40 {
			_, err := offline[i].Await(fmt.Sprint("after ", j))
			testutil.Must(t, err)
		}
		if metric(t, n, "rocketmq_log_went_back_total") == 0 {
			t.Errorf("node %d: rocketmqtt_rocketmq_log_went_back_total is 0", i)
		}
		if !truncation.MatchString(n.Log()) {
			t.Errorf("node %d did not log the lost messages:\n%s", i, n.Log())
		}
		for _, b := range all {
			testutil.Must(t, checkOnce(b))
		}
	}
}
