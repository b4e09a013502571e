//go:build long

package rocketmq

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A group of brokers that elect their master with DLedger repeatedly loses its master. The test
// uses RocketMQ 4.9.7, because 5.2 and later lose messages in this scenario; see
// internal/store/rocketmq/cluster.
func TestDLedger(t *testing.T) {
	killMasters(t, rocketmqtest.Options{Version: rocketmqtest.V497, Brokers: 3, Group: rocketmqtest.DLedger})
}

// A controller promotes another broker to master. With allAckInSyncStateSet, every acknowledged
// message is on all brokers.
func TestController(t *testing.T) {
	killMasters(t, rocketmqtest.Options{
		Brokers: 2, Group: rocketmqtest.Controlled,
		BrokerConf: map[string]string{"allAckInSyncStateSet": "true"},
	})
}

// killMasters repeatedly kills the master of a group under load. Every acknowledged message must
// arrive in order, QoS 2 messages exactly once, and no publish may be refused. The first kill comes
// before the other brokers know the topics.
func killMasters(t *testing.T, o rocketmqtest.Options) {
	c := rocketmqtest.Start(t, o)
	nodes := []*broker.Broker{node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m")}
	var live, offline [2]mqtttest.Inbox
	for i, n := range nodes {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("group-live-", i), &live[i]).Subscribe(2, "group/#"))
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("group-away-", i), &offline[i], mqtttest.Persistent)
		testutil.Must(t, c.Subscribe(2, "group/#"))
		c.Disconnect()
	}
	var l load
	defer l.end()
	for i := range 4 {
		name := fmt.Sprint("group-", i)
		l.start(mqtttest.ConnectAsync(t, nodes[i%2].TCP, "p"+name, &mqtttest.Inbox{}),
			&stream{topic: "group/" + name, name: name, qos: byte(1 + i/2), interval: steadyInterval})
	}
	l.awaitProgress(t, "initially", 20)
	for i := range testutil.Scale(t, 2) {
		master, err := c.Master()
		testutil.Must(t, err)
		// While the master had no replicas, it made messages readable without replicating them. A
		// new acknowledgment shows that the slaves now have all of those messages.
		l.awaitProgress(t, fmt.Sprint("all brokers in sync before kill ", i), 2)
		testutil.Must(t, master.Kill())
		// Restart the killed broker immediately, because two of three DLedger brokers can wait
		// forever for the third.
		testutil.Must(t, master.Start())
		l.awaitProgress(t, fmt.Sprint("new master after kill ", i), 20)
		if back := metric(t, nodes[0], "rocketmq_log_went_back_total"); back != 0 {
			t.Fatalf("after kill %d, %v queues were wrongly considered truncated:\n%s", i, back, nodes[0].Log())
		}
	}
	l.end()
	l.checkNoRefusals(t)
	for _, s := range l.streams {
		t.Logf("%s: %d messages, longest wait %v", s.name, s.numAcked(), s.longest.Round(time.Millisecond))
	}
	for i, n := range nodes {
		mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("group-away-", i), &offline[i])
		l.awaitDelivery(t, fmt.Sprint("the offline session on node ", i), &offline[i], 2, true)
		l.awaitDelivery(t, fmt.Sprint("the subscriber on node ", i), &live[i], 2, true)
	}
}
