//go:build long

package rocketmq

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Topics are spread over two RocketMQ brokers. When one is killed, its topics fail over to the
// other after queueFailover. The messages and sessions that are stored on the killed broker become
// available again when it restarts.
func TestBrokers(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2, SyncFlush: true})
	o := nodeOptions(c, "queueFailover=3s")
	// Messages in flight to the killed broker are refused, because it may have stored them.
	o.AllowErrors = true
	nodes := []*broker.Broker{broker.Start(t, o), broker.Start(t, o)}
	var live, offline [2]mqtttest.Inbox
	ids := []string{idOnBroker(0), idOnBroker(1)} // one session on each broker
	for i, n := range nodes {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("brokers-", i), &live[i]).Subscribe(2, "spread/#"))
		c := mqtttest.ConnectAsync(t, n.TCP, ids[i], &offline[i], mqtttest.Persistent)
		testutil.Must(t, c.Subscribe(2, "spread/#"))
		c.Disconnect()
	}
	var l load
	defer l.end()
	for i := range 12 {
		name := fmt.Sprint("spread-", i)
		l.start(mqtttest.ConnectAsync(t, nodes[i%2].TCP, "p"+name, &mqtttest.Inbox{}),
			&stream{topic: "spread/" + name, name: name, qos: byte(1 + i%2), interval: 20 * time.Millisecond})
	}
	l.awaitProgress(t, "initially", 20)
	for i := range 2 {
		if n := countMessages(t, c, i, "spread"); n == 0 {
			t.Errorf("%s has no messages", c.Broker(i).Name)
		}
	}

	testutil.Must(t, c.Broker(1).Kill())
	l.awaitStall(t, "a broker is down", time.Second)
	l.awaitProgress(t, "its topics have failed over", 20)
	// this session resumes, but its messages on the killed broker remain pending
	mqtttest.ConnectAsync(t, nodes[0].TCP, ids[0], &offline[0], mqtttest.Persistent)
	if _, err := mqtttest.OpenAsync(nodes[1].TCP, ids[1], &offline[1], mqtttest.Persistent); !mqtttest.IsClosed(err) {
		t.Errorf("resuming a session stored on the killed broker returned %v", err)
	}
	l.awaitProgress(t, "with one broker", 20)
	testutil.Must(t, c.Broker(1).Start())
	before := countMessages(t, c, 1, "spread")
	testutil.Eventually(t, "the broker is used again", func() bool { return countMessages(t, c, 1, "spread") > before })
	mqtttest.ResumeAsync(t, nodes[1].TCP, ids[1], &offline[1])
	l.awaitProgress(t, "with both brokers", 20)
	l.end()
	for i := range nodes {
		l.awaitDelivery(t, fmt.Sprint("the subscriber on node ", i), &live[i], 2, false)
		l.awaitDelivery(t, fmt.Sprint("the persistent session on node ", i), &offline[i], 2, false)
	}
	refused := 0
	for _, s := range l.streams {
		refused += len(s.refusals())
	}
	t.Logf("%d messages were refused while their topics failed over", refused)
	for _, n := range nodes {
		n.Stop()
	}
	checkBrokerReplaced(t, c)
}

// countMessages returns the number of messages that broker i has in a topic.
func countMessages(t *testing.T, c *rocketmqtest.Cluster, i int, topic string) (sum int64) {
	t.Helper()
	rmq, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	defer rmq.Close()
	for queue := range int32(8) {
		n, err := rmq.MaxOffset(t.Context(), c.Broker(i).Addr, topic, queue)
		testutil.Must(t, err)
		sum += n
	}
	return sum
}

// idOnBroker returns a client ID whose session is stored on the given broker. Each of the two
// brokers has eight queues of the session log, and the first broker's queues come first.
func idOnBroker(broker int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint("brokers-away-", i); sessionlog.QueueOf(id, 16)/8 == broker {
			return id
		}
	}
}
