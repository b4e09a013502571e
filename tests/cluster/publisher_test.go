//go:build long

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node of version f08bad05 serves messages that have a publisher, also from the data directory of
// a newer node. A purge of a client ID includes the messages that such a node has stored.
func TestPublishersBesideAnOldNode(t *testing.T) {
	c, console, released := rocketmqtest.Shared(t), porttest.Addr(t), broker.Released(t, "f08bad05")
	o := willOptions(c, broker.NoFailover())
	o.Program, o.NoRace = released, true
	old := broker.Start(t, o)
	current := broker.Start(t, willOptions(c, broker.NoFailover(), broker.ConsoleAt(console)))
	retain := func(on *broker.Broker, id, topic string) {
		client := mqtttest.Connect(t, on.TCP, mqtttest.Hello(id))
		client.PublishRetained("publishers/"+topic, topic, 1)
		client.Disconnect()
	}
	expectListed := func(want string) {
		testutil.Eventually(t, "the retained messages are "+want, func() bool {
			var page struct {
				Messages []struct{ Payload, Client string }
			}
			testutil.Must(t, json.Unmarshal([]byte(broker.MustCall(t, console, http.MethodGet, "/retained", "")), &page))
			return fmt.Sprint(page.Messages) == want
		})
	}
	retain(current, "stolen", "a")
	retain(old, "stolen", "b")
	retain(current, "stolen", "c")
	retain(current, "honest", "d")
	expectListed("[{a stolen} {b } {c stolen} {d honest}]")

	current.Stop()
	current.SetProgram(released)
	current.Start()
	for i, node := range []*broker.Broker{old, current} {
		reader := mqtttest.Connect(t, node.TCP, mqtttest.Hello(fmt.Sprint("reader", i)))
		reader.Subscribe("publishers/c", 1)
		if p := reader.ReceiveMessage("publishers/c", "c", 1); len(p.Forward) > 0 {
			t.Errorf("the message has the properties %q", p.Forward)
		}
		reader.Disconnect()
	}
	retain(current, "honest", "c")
	current.Stop()
	current.SetProgram("")
	current.Start()
	expectListed("[{a stolen} {b } {c } {d honest}]")

	broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"client","value":"stolen","purge":true}`)
	expectListed("[{c } {d honest}]")
}
