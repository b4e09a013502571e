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

// Nothing that was acknowledged is lost when RocketMQ's servers fail, and nothing has to be started again when they are back.
func TestOutages(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540, SyncFlush: true})
	t.Run("short", func(t *testing.T) { shortOutages(t, c) })
	t.Run("long", func(t *testing.T) { longOutage(t, c) })
	t.Run("a node stops", func(t *testing.T) { stopsWithoutRocketMQ(t, c) })
	t.Run("log went back", func(t *testing.T) { wentBack(t, c, node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m")) })
}

// shortOutages end before queueFailover: publishers wait, and see no error.
func shortOutages(t *testing.T, c *rocketmqtest.Cluster) {
	a, b := node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m")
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
			l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}, change...), &stream{topic: "short/" + name, name: name, qos: qos})
		}
	}
	l.progress(t, "at first", 50)

	testutil.Must(t, c.Broker(0).Kill())
	l.stalls(t, "the broker is gone", 100*time.Millisecond)
	testutil.Must(t, c.Broker(0).Start())
	l.progress(t, "the broker is back", 50)

	testutil.Must(t, c.Broker(0).Pause())
	l.stalls(t, "the broker is halted", 3*time.Second)
	testutil.Must(t, c.Broker(0).Resume())
	l.progress(t, "the broker goes on", 50)

	namesrv(t, c, &l, a)
	l.end()
	l.unrefused(t)
	for i := range boxes {
		l.arrives(t, fmt.Sprint("the subscriber on node ", i), &boxes[i], 2, true)
	}
	for _, s := range l.streams {
		t.Logf("%s: %d messages, longest wait %v", s.name, s.taken(), s.longest.Round(time.Millisecond))
	}
}

// namesrv ends the name server and starts it again: nobody who publishes to a topic that is known notices. It has no route until the broker
// registers again.
func namesrv(t *testing.T, c *rocketmqtest.Cluster, l *load, n *broker.Broker) {
	t.Helper()
	before := metric(t, n, "rocketmq_route_errors_total")
	failed := metric(t, n, "rocketmq_brokers_failed_total")
	testutil.Must(t, c.NameServer().Kill())
	testutil.Eventually(t, "the node asks for routes", func() bool { return metric(t, n, "rocketmq_route_errors_total") > before })
	l.progress(t, "without a name server", 50)
	testutil.Must(t, c.NameServer().Start())
	rmq := admin(t, c)
	testutil.Eventually(t, "the route is there again", func() bool {
		_, err := rmq.Route(t.Context(), "short")
		return err == nil
	})
	l.progress(t, "with the name server again", 50)
	if now := metric(t, n, "rocketmq_brokers_failed_total"); now != failed {
		t.Errorf("%v brokers were given up for want of a name server", now-failed)
	}
}

// longOutage lasts longer than queueFailover: publishes are refused, with what MQTT has to say so, and memory stays bounded.
func longOutage(t *testing.T, c *rocketmqtest.Cluster) {
	o := nodeOptions(c, "queueFailover=2s", "maxPendingBytes=8MB", "maxRecentBytes=8MB")
	o.Errors, o.NoRace = true, true // refusals are logged as errors; memory is measured
	n := broker.Start(t, o)
	other := node(t, c)
	var boxes [2]mqtttest.Inbox
	var l load
	defer l.end()
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "long-0", &boxes[0]).Subscribe(2, "long/#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, other.TCP, "long-1", &boxes[1]).Subscribe(2, "long/#"))
	for i := range 8 {
		name := fmt.Sprint("long-", i)
		l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}), &stream{topic: "long/" + name, name: name, qos: byte(1 + i%2), size: 32 << 10, pace: 10 * time.Millisecond})
	}
	l.progress(t, "at first", 10)
	old := mqtttest.ConnectAsync(t, n.TCP, "long-v3", &mqtttest.Inbox{}, mqtttest.V311)
	testutil.Must(t, old.Publish("long/v3", "before", 1))

	testutil.Must(t, c.Broker(0).Kill())
	l.stalls(t, "the broker is gone", 100*time.Millisecond)
	wait := old.Send(&mqtt.Publish{QoS: 1, Topic: []byte("long/v3"), Payload: []byte("refused")})
	testutil.Eventually(t, "all publishers are refused", func() bool {
		for _, s := range l.streams {
			if len(s.refusals()) < 2*unanswered {
				return false
			}
		}
		return true
	}, l.state)
	for _, s := range l.streams {
		for _, r := range s.refusals() {
			if r.Err != nil || r.Code < mqtt.UnspecifiedError || r.Reason == "" {
				t.Errorf("%s was refused with %v %q: %v; want a reason code and what it is about", s.name, r.Code, r.Reason, r.Err)
				break
			}
		}
	}
	if a := <-wait; a.Err == nil {
		t.Errorf("MQTT 3.1.1 was answered with %+v, which says that it was stored", a)
	}
	rss, err := n.RSS()
	testutil.Must(t, err)
	const most = 200 << 20
	if t.Logf("%d MiB resident after %d refusals", rss>>20, len(l.streams[0].refusals())*len(l.streams)); rss > most {
		t.Errorf("%d MiB resident", rss>>20)
	}

	testutil.Must(t, c.Broker(0).Start())
	l.progress(t, "the broker is back", 20)
	l.end()
	for i := range boxes {
		l.arrives(t, fmt.Sprint("the subscriber on node ", i), &boxes[i], 2, true)
	}
}

// truncation is the line that says what was lost of one queue.
var truncation = regexp.MustCompile(`a queue went back.* topic=back broker=broker-a queue=\d+ offset=\d+ lost=[1-9]`)

// wentBack takes from the broker what it had stored and delivered lately, as a disk does that lost it, and starts it at another address, as a slave that had not
// copied all and becomes the master: what comes after that is delivered.
func wentBack(t *testing.T, c *rocketmqtest.Cluster, nodes ...*broker.Broker) {
	var live, kept, wild, away [2]mqtttest.Inbox
	for i, n := range nodes {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-live-", i), &live[i]).Subscribe(2, "back/#"))
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-kept-", i), &kept[i], mqtttest.Persistent).Subscribe(2, "back/#"))
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-wild-", i), &wild[i]).Subscribe(2, "+/+"))
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("back-away-", i), &away[i], mqtttest.Persistent)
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
	for i, n := range nodes { // these have their place beyond the end of what is restored
		c := mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("back-away-", i), &away[i])
		for j := range 40 {
			_, err := away[i].Await(fmt.Sprint("lost ", j))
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
		mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("back-away-", i), &away[i])
	}
	publish("last", append(all, &away[0], &away[1])...)
	for i, n := range nodes {
		for j := range 40 {
			_, err := away[i].Await(fmt.Sprint("after ", j))
			testutil.Must(t, err)
		}
		if metric(t, n, "rocketmq_log_went_back_total") == 0 {
			t.Errorf("node %d: rocketmqtt_rocketmq_log_went_back_total is 0", i)
		}
		if !truncation.MatchString(n.Log()) {
			t.Errorf("node %d does not log what was lost:\n%s", i, n.Log())
		}
		for _, b := range all {
			testutil.Must(t, once(b))
		}
	}
}
