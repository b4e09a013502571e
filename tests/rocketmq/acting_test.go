//go:build long

package rocketmq

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A slave that is missing the latest messages acts as master while the master is down. The node
// must not conclude that those messages are lost. Later the slave is promoted to master.
func TestActingMaster(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		Brokers: 2, Group: rocketmqtest.Replicas,
		BrokerConf: map[string]string{"enableSlaveActingMaster": "true", "slaveReadEnable": "true"},
	})
	master, slave := c.Broker(0), c.Broker(1)
	n := node(t, c, "queueFailover=2m")
	var live, offline mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "acting-live", &live).Subscribe(2, "acting/#"))
	gone := mqtttest.ConnectAsync(t, n.TCP, "acting-away", &offline, mqtttest.Persistent)
	testutil.Must(t, gone.Subscribe(1, "acting/#"))
	gone.Disconnect()
	publisher := mqtttest.ConnectAsync(t, n.TCP, "acting-publisher", &mqtttest.Inbox{})
	publish := func(what string) {
		t.Helper()
		for i := range 16 {
			testutil.Must(t, publisher.Publish(fmt.Sprint("acting/", i), fmt.Sprint(what, " ", i), 2))
		}
	}
	arrives := func(b *mqtttest.Inbox, what string) {
		t.Helper()
		for i := range 16 {
			_, err := b.Await(fmt.Sprint(what, " ", i))
			testutil.Must(t, err)
		}
	}

	publish("copied")
	arrives(&live, "copied")
	copied := func() {
		t.Helper()
		testutil.Eventually(t, "the slave has the messages", func() bool {
			return countMessages(t, c, 1, "acting") == countMessages(t, c, 0, "acting")
		})
	}
	copied()
	testutil.Must(t, slave.Pause())
	publish("not copied")
	arrives(&live, "not copied")
	testutil.Must(t, master.Kill())
	testutil.Must(t, slave.Resume())
	testutil.Eventually(t, "the node contacts the slave", func() bool {
		// fails, because it needs to write
		_, err := mqtttest.OpenAsync(n.TCP, "acting-away", &offline, mqtttest.Persistent)
		return err != nil && strings.Contains(n.Log(), slave.Addr)
	}, n.Log)

	testutil.Must(t, master.Start())
	mqtttest.ResumeAsync(t, n.TCP, "acting-away", &offline)
	publish("at last")
	for _, b := range []*mqtttest.Inbox{&live, &offline} {
		arrives(b, "copied")
		arrives(b, "not copied")
		arrives(b, "at last")
	}
	if back := metric(t, n, "rocketmq_log_went_back_total"); back != 0 {
		t.Errorf("%v queues were wrongly considered truncated:\n%s", back, n.Log())
	}

	copied()
	testutil.Must(t, master.Kill()) // the master never comes back
	testutil.Must(t, slave.Kill())
	slave.Conf("brokerRole", "")
	slave.Conf("brokerId", "0")
	testutil.Must(t, slave.Start())
	publish("from the new master")
	arrives(&live, "from the new master")
	arrives(&offline, "from the new master")
	testutil.Must(t, checkOnce(&live))
}
