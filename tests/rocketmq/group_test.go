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

// Brokers that elect their master lose it again and again. From 5.2 on they lose messages by that, see dledger5 of internal/store/rocketmq.
func TestDLedger(t *testing.T) {
	mastersKilled(t, rocketmqtest.Options{Version: rocketmqtest.V497, Brokers: 3, Group: rocketmqtest.DLedger})
}

// A controller gives the role of the master to another broker. What is acknowledged is with all of them by their settings.
func TestController(t *testing.T) {
	mastersKilled(t, rocketmqtest.Options{
		Version: rocketmqtest.V540, Brokers: 2, Group: rocketmqtest.Controlled, BrokerConf: map[string]string{"allAckInSyncStateSet": "true"},
	})
}

// mastersKilled kills the masters of a group under load: what was acknowledged arrives, in order and of QoS 2 once, and nobody is refused. The first kill comes before
// the others know the topics.
func mastersKilled(t *testing.T, o rocketmqtest.Options) {
	c := rocketmqtest.Start(t, o)
	nodes := []*broker.Broker{node(t, c, "queueFailover=2m"), node(t, c, "queueFailover=2m")}
	var live, away [2]mqtttest.Inbox
	for i, n := range nodes {
		testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("group-live-", i), &live[i]).Subscribe(2, "group/#"))
		c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprint("group-away-", i), &away[i], mqtttest.Persistent)
		testutil.Must(t, c.Subscribe(2, "group/#"))
		c.Disconnect()
	}
	var l load
	defer l.end()
	for i := range 4 {
		name := fmt.Sprint("group-", i)
		l.start(mqtttest.ConnectAsync(t, nodes[i%2].TCP, "p"+name, &mqtttest.Inbox{}), &stream{topic: "group/" + name, name: name, qos: byte(1 + i/2), pace: steady})
	}
	l.progress(t, "at first", 20)
	for i := range testutil.Scale(t, 2) {
		master, err := c.Master()
		testutil.Must(t, err)
		// An acknowledgement from now on says that the slaves have every message that the master showed while it was alone.
		l.progress(t, fmt.Sprint("all brokers in sync before kill ", i), 2)
		testutil.Must(t, master.Kill())
		testutil.Must(t, master.Start()) // at once: two of three DLedger brokers can wait for the third for ever
		l.progress(t, fmt.Sprint("another master after kill ", i), 20)
		if back := metric(t, nodes[0], "rocketmq_log_went_back_total"); back != 0 {
			t.Fatalf("after kill %d %v queues are taken for truncated:\n%s", i, back, nodes[0].Log())
		}
	}
	l.end()
	l.unrefused(t)
	for _, s := range l.streams {
		t.Logf("%s: %d messages, longest wait %v", s.name, s.taken(), s.longest.Round(time.Millisecond))
	}
	for i, n := range nodes {
		mqtttest.ResumeAsync(t, n.TCP, fmt.Sprint("group-away-", i), &away[i])
		l.arrives(t, fmt.Sprint("the session that was away, on node ", i), &away[i], 2, true)
		l.arrives(t, fmt.Sprint("the subscriber on node ", i), &live[i], 2, true)
	}
}
