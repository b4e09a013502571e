//go:build long

package rocketmq

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// checkBrokerReplaced removes the second broker permanently. A node that is configured with
// replacedBrokers still serves the sessions and retained messages that were stored on the removed
// broker.
func checkBrokerReplaced(t *testing.T, c *rocketmqtest.Cluster) {
	const topics = 8
	o := nodeOptions(c, "queueFailover=3s", "enableMetaModule=true")
	o.Dir = t.TempDir()
	n := broker.Start(t, o)
	id := idOnBroker(1)
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, id, &box, mqtttest.Persistent)
	testutil.Must(t, client.Subscribe(1, "replaced/live"))
	for i := range topics {
		p := &mqtt.Publish{QoS: 1, Retain: true, Topic: fmt.Append(nil, "replaced/", i), Payload: fmt.Append(nil, "retained ", i)}
		testutil.Must(t, mqtttest.Wait(client.Send(p), "publish"))
	}
	client.Disconnect()
	n.Stop()
	testutil.Must(t, c.Broker(1).Kill())

	o.Set = append(o.Set, "replacedBrokers=broker-b:broker-a")
	n = broker.Start(t, o)
	client = mqtttest.ResumeAsync(t, n.TCP, id, &box)
	if !client.SessionPresent {
		t.Error("the session was lost")
	}
	testutil.Must(t, client.Publish("replaced/live", "goes on", 1))
	_, err := box.Await("goes on")
	testutil.Must(t, err)
	testutil.Must(t, client.Subscribe(1, "replaced/#"))
	for i := range topics {
		_, err := box.Await(fmt.Sprint("retained ", i))
		testutil.Must(t, err)
	}
}
