//go:build long

package rocketmq

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A master first loses its slave for a while. Later the slave is promoted, with all messages but
// without their topic. No publish follows, which would create the topic again.
func TestLostSlaveAndPromotion(t *testing.T) {
	const topics = 16
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		Brokers: 2, Group: rocketmqtest.Replicas,
		BrokerConf: map[string]string{"brokerRole": "SYNC_MASTER", "totalReplicas": "2", "inSyncReplicas": "2"},
	})
	master, slave := c.Broker(0), c.Broker(1)
	n := node(t, c)
	var box mqtttest.Inbox
	sleeper := mqtttest.ConnectAsync(t, n.TCP, "sleeper", &box, mqtttest.Persistent)
	testutil.Must(t, sleeper.Subscribe(2, "promoted/#"))
	sleeper.Disconnect()
	publisher := mqtttest.ConnectAsync(t, n.TCP, "publisher", &mqtttest.Inbox{})
	for i := 1; i < topics; i++ {
		testutil.Must(t, publisher.Publish(fmt.Sprint("promoted/", i), fmt.Sprint("message ", i), 2))
	}

	testutil.Must(t, slave.Pause())
	if publisher.Publish("promoted/0", "message 0", 2) == nil {
		t.Error("a message that the slave lacks was acknowledged")
	}
	if stored := countMessages(t, c, 0, "promoted"); stored != topics || metric(t, n, "rocketmq_less_safe_messages_total") == 0 {
		t.Errorf("without its slave, the master has stored %d messages, want %d:\n%s", stored, topics, n.Log())
	}
	testutil.Must(t, slave.Resume())
	testutil.Eventually(t, "the slave has the messages", func() bool { return countMessages(t, c, 1, "promoted") == topics })

	testutil.Must(t, master.Kill())
	testutil.Must(t, slave.Kill())
	// The slave copies the list of topics on a timer, which may have fired by now.
	for _, name := range []string{"topics.json", "topics.json.bak"} {
		testutil.Must(t, os.RemoveAll(filepath.Join(slave.StoreDir(), "config", name)))
	}
	slave.Conf("brokerRole", "ASYNC_MASTER")
	slave.Conf("brokerId", "0")
	testutil.Must(t, slave.Start())
	mqtttest.ResumeAsync(t, n.TCP, "sleeper", &box)
	for i := range topics {
		_, err := box.Await(fmt.Sprint("message ", i))
		testutil.Must(t, err)
	}
	testutil.Must(t, checkOnce(&box))
}
