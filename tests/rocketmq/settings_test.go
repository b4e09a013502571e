//go:build long

package rocketmq

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Nodes cope with settings that operators change on a running RocketMQ cluster, and with a second
// cluster on the same name server.
func TestSettings(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2, OtherCluster: true})
	t.Run("clusters", func(t *testing.T) { twoClusters(t, c) })
	both := node(t, c, "queueFailover=3s")
	awaitLog(t, both, "using several RocketMQ clusters as one")
	t.Run("permissions", func(t *testing.T) { revokeWritePermission(t, c, both) })
	t.Run("static topic", func(t *testing.T) { staticTopic(t, c) })
}

// awaitLog waits for a line in a node's log.
func awaitLog(t *testing.T, n *broker.Broker, line string) {
	t.Helper()
	testutil.Eventually(t, "the log contains "+line, func() bool { return strings.Contains(n.Log(), line) }, n.Log)
}

// twoClusters runs one node on each cluster, and checks that neither sees or creates anything in
// the other cluster.
func twoClusters(t *testing.T, c *rocketmqtest.Cluster) {
	rmq := admin(t, c)
	var boxes [2]mqtttest.Inbox
	for i, cluster := range []string{"DefaultCluster", "OtherCluster"} {
		client := mqtttest.ConnectAsync(t, node(t, c, "rocketmqCluster="+cluster).TCP, "clusters", &boxes[i], mqtttest.Persistent)
		if client.SessionPresent {
			t.Errorf("%s has a session from the other cluster", cluster)
		}
		testutil.Must(t, client.Subscribe(1, "#"))
		testutil.Must(t, client.Publish(fmt.Sprint("clusters-", i, "/x"), "own", 1))
		testutil.Must(t, client.Publish("clusters/x", cluster, 1))
	}
	for i := range boxes {
		_, err := boxes[i].Await([]string{"DefaultCluster", "OtherCluster"}[i])
		testutil.Must(t, err)
		if n := boxes[i].Len(); n != 2 {
			t.Errorf("client %d got %d messages, want only its own 2: %v", i, n, boxes[i].Deliveries())
		}
		if _, err := rmq.TopicConfig(t.Context(), c.Broker(1-i).Addr, fmt.Sprint("clusters-", i)); err == nil {
			t.Errorf("the topic of cluster %d was also created in the other cluster", i)
		}
	}
}

// revokeWritePermission revokes and restores a broker's write permission under load. Publishes move
// to the other broker, and no message is refused or lost.
func revokeWritePermission(t *testing.T, c *rocketmqtest.Cluster, n *broker.Broker) {
	rmq, b := admin(t, c), c.Broker(1)
	var box mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "perm", &box).Subscribe(2, "perm/#"))
	var l load
	defer l.end()
	for i := range 8 {
		name := fmt.Sprint("perm-", i)
		l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}),
			&stream{topic: "perm/" + name, name: name, qos: byte(1 + i%2), interval: steadyInterval})
	}
	l.awaitProgress(t, "initially", 10)
	perm := func(perm int32) error {
		return rmq.CreateTopic(t.Context(), b.Addr, remoting.TopicConfig{Topic: "perm", ReadQueues: 8, WriteQueues: 8, Perm: perm})
	}
	for _, s := range []struct {
		what       string
		take, give func() error
	}{
		{
			"brokerPermission=4", func() error { return b.SetPermission(t.Context(), 4) },
			func() error { return b.SetPermission(t.Context(), 6) },
		},
		{
			"wipeWritePerm", func() error { return b.SetWritableAtNameServer(t.Context(), false) },
			func() error { return b.SetWritableAtNameServer(t.Context(), true) },
		},
		{
			"the topic's perm", func() error { return perm(remoting.PermRead) },
			func() error { return perm(remoting.PermRead | remoting.PermWrite) },
		},
	} {
		testutil.Must(t, s.take())
		still := int64(-1)
		testutil.Eventually(t, s.what+": publishes move to the other broker", func() bool {
			before := still
			still = countMessages(t, c, 1, "perm")
			l.awaitProgress(t, s.what, 5)
			return before == still
		})
		testutil.Must(t, s.give())
		testutil.Eventually(t, s.what+" is reverted: the broker is used again",
			func() bool { return countMessages(t, c, 1, "perm") > still })
	}
	l.end()
	l.checkNoRefusals(t)
	l.awaitDelivery(t, "the subscriber", &box, 2, false)
}

// staticTopic creates one of RocketMQ's static topics, which have logical queues. The node logs
// that such topics are unsupported, and refuses their messages even if they are listed.
func staticTopic(t *testing.T, c *rocketmqtest.Cluster) {
	testutil.Must(t, c.Admin(t.Context(), "updateStaticTopic", "-t", "static", "-qn", "4", "-b", "broker-a,broker-b"))
	expectClosed(t, node(t, c), "static")
	n := node(t, c, "staticFirstTopics=static")
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "static", &box)
	if err := client.Publish("static/x", "refused", 1); !mqtttest.IsRefused(err, mqtt.TopicNameInvalid) {
		t.Errorf("a publish to a static topic: %v", err)
	}
	awaitLog(t, n, "static topics are not supported")
}
