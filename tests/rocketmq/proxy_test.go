//go:build long

package rocketmq

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var requiredTopics = []string{"MQTT_SYS_TOPIC", "MQTT_SYS_SESSION", "MQTT_SYS_RETAINED", "MQTT_DEFAULT"}

// Topics that the account may not use and listed static topics fall back to the default topic.
func TestTopicsBehindProxy(t *testing.T) {
	h := rocketmqtest.StartHosted(t)
	for _, topic := range requiredTopics {
		h.CreateTopic(t, topic, 1)
	}
	testutil.Must(t, h.Admin(t.Context(), "updateStaticTopic", "-t", "static", "-qn", "4", "-b", "broker-a,broker-b"))
	use := []string{"Pub", "Sub", "Get"}
	h.Account = rocketmqtest.ACL{AccessKey: "limited", SecretKey: "limited-secret"}
	testutil.Must(t, h.CreateAccount(h.Account, map[string][]string{
		"Topic:MQTT_*": use, "Topic:static": use, "Group:*": {"Sub"},
	}))
	n := node(t, h.Cluster, append(h.Settings(), "rocketmqNamespace=", "rocketmqGroup=", "staticFirstTopics=static")...)
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "limited", &box)
	for _, first := range []string{"denied", "static"} {
		testutil.Must(t, client.Subscribe(1, first+"/#"))
		testutil.Must(t, client.Publish(first+"/x", first, 1))
		_, err := box.Await(first)
		testutil.Must(t, err)
	}
	testutil.Must(t, client.Subscribe(1, "#"))
	awaitLog(t, n, "static topics are not supported")
}

// The proxy presents a lagging slave as the master. Its missing records count as lost only once it
// has really been promoted.
func TestActingMasterBehindProxy(t *testing.T) {
	const lost = "RocketMQ lost data"
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		Brokers: 2, Group: rocketmqtest.Replicas,
		BrokerConf: map[string]string{"enableSlaveActingMaster": "true", "slaveReadEnable": "true"},
	})
	master, slave := c.Broker(0), c.Broker(1)
	for _, topic := range requiredTopics {
		testutil.Must(t, master.CreateTypedTopic(topic, "NORMAL"))
		testutil.Must(t, slave.CreateTypedTopic(topic, "NORMAL"))
	}
	proxy := c.StartProxy(t, map[string]string{"topicRouteServiceCacheRefreshSeconds": "1", "topicConfigCacheRefreshSeconds": "1"})
	n := node(t, c, "NAMESRV_ADDR="+proxy.Addr)
	testutil.Must(t, slave.Kill())
	mqtttest.ConnectAsync(t, n.TCP, "not-copied", &mqtttest.Inbox{}, mqtttest.Persistent).Disconnect()
	testutil.Must(t, master.Kill())
	testutil.Must(t, slave.Start())
	awaitLog(t, n, "messages are put to the slave")
	testutil.WaitUntil(time.Now().Add(3 * time.Second)) // The readers retry several times.
	if strings.Contains(n.Log(), lost) {
		t.Fatalf("the node took the slave for the master:\n%s", n.Log())
	}
	testutil.Must(t, slave.Kill())
	slave.Conf("brokerRole", "")
	slave.Conf("brokerId", "0")
	testutil.Must(t, slave.Start())
	awaitLog(t, n, lost)
}
