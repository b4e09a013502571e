//go:build long

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node finds the clients of another node by node and by subscription, and reads the backlog of a
// session whose topics it has never consumed.
func TestClientsOfAnotherNode(t *testing.T) {
	t.Parallel()
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	first := broker.Start(t, nodeOptions(c, broker.NoFailover(), broker.ConsoleAt(console)))
	other := broker.Start(t, nodeOptions(c, broker.NoFailover()))
	broker.AwaitSettled(t, first, other)
	get := func(path string, out any) {
		testutil.Must(t, json.Unmarshal([]byte(broker.MustCall(t, console, http.MethodGet, path, "")), out))
	}
	sender := mqtttest.Connect(t, other.TCP, mqtttest.Hello("sender"))
	sender.Publish("backlogs/a/set", "too early", 1)
	asleep := mqtttest.Connect(t, other.TCP, mqtttest.Hello("asleep", mqtttest.Persistent))
	asleep.Subscribe("backlogs/+/set", 1)
	asleep.Disconnect()
	const messages = 12
	for i := range messages {
		sender.Publish(fmt.Sprintf("backlogs/%d/set", i), fmt.Sprint(i), 1)
		sender.Publish(fmt.Sprintf("backlogs/%d/state", i), "for others", 1)
	}

	var nodes []admin.Node
	get("/nodes", &nodes)
	if len(nodes) != 2 {
		t.Fatalf("the nodes are %+v, want two", nodes)
	}
	for parameters, want := range map[string]string{
		"node=" + nodes[1].Name: "sender", "state=offline&subscription=backlogs/1/set": "asleep",
	} {
		testutil.Eventually(t, parameters+" finds "+want, func() bool {
			var p admin.ClientPage
			get("/clients?"+parameters, &p)
			return p.Total == 1 && p.Clients[0].ID == want
		})
	}
	var b admin.Backlog
	testutil.Eventually(t, "the backlog is complete", func() bool {
		get("/client/backlog?id=asleep&limit=3", &b)
		return b.Exact && b.Count == messages && len(b.Messages) == 3
	}, func() string { return fmt.Sprintf("%+v", b) })
}
