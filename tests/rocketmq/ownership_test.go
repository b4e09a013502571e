//go:build rocketmq || long

package rocketmq

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestOwnership(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	checkOwnership(t, c, node(t, c))
}

// checkOwnership checks that an application's topic is closed to devices, and that RocketMQ keeps
// and reports the mark that opens a node's topic to another cell.
func checkOwnership(t *testing.T, c *rocketmqtest.Cluster, n *broker.Broker) {
	t.Helper()
	rmq, own, theirs := admin(t, c), unusedTopic(c, "own"), unusedTopic(c, "payments")
	createApplicationTopic(t, c, theirs, 1)
	expectClosed(t, n, theirs)
	if hasMessage(t, rmq, c.Broker(0).Addr, theirs) {
		t.Error("the application's topic has a message")
	}
	if rmq.DeniesNewTopics(t.Context(), c.Broker(0).Addr) || strings.Contains(n.Log(), "cannot create new ones") {
		t.Error("topics seem to be impossible to create")
	}

	// An update removes the mark, and the node restores it.
	mqtttest.Connect(t, n.TCP, mqtttest.Hello("owner")).Publish(own+"/x", "first", 1)
	expectMark := func(queues int32) {
		t.Helper()
		testutil.Eventually(t, "the route has the mark", func() bool {
			route, err := rmq.Route(t.Context(), own)
			return err == nil && route.Queues[0].SysFlag == remoting.SysFlagMQTT && route.Queues[0].WriteQueues == queues
		})
	}
	expectMark(8)
	createApplicationTopic(t, c, own, 9)
	expectMark(9)

	cell := node(t, c, "systemTopicPrefix="+c.SystemTopicPrefix()+"CELL_")
	mqtttest.Connect(t, cell.TCP, mqtttest.Hello("neighbor")).Publish(own+"/x", "second", 1)
	expectClosed(t, cell, theirs)
	cell.Stop()
}

func expectClosed(t *testing.T, n *broker.Broker, first string) {
	t.Helper()
	device := mqtttest.Connect(t, n.TCP, mqtttest.Hello("intruder"))
	defer device.Disconnect()
	if codes := device.TrySubscribe(1, first+"/#"); codes[0] != mqtt.NotAuthorized {
		t.Errorf("the subscription to %s was answered with %v", first, codes)
	}
	device.MustSend(device.Message(first+"/x", "refund", 1))
	device.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
}
