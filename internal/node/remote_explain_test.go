//go:build slow || long || race

package node_test

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// expectExplanation checks that each node gives the explanation, a second from now.
func (c *operatedCluster) expectExplanation(question string, patterns ...string) {
	c.nodes[0].t.Helper()
	time.Sleep(time.Second)
	for _, n := range c.nodes {
		n.expectOutput("explain "+question, append(patterns, "!this node")...)
	}
}

func TestExplainUsesEventsOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		c.nodes[1].Connect("pump").Drop()
		c.expectExplanation("--client pump", "CAUSE +the client disconnected . s ago on node mqtt-1", "!UNKNOWN")

		c.nodes[0].expectOutput("bans add -y client pump", "<nil>$")
		time.Sleep(time.Second)
		c.nodes[2].Dial(mqtt.V5).MustSend(mqtttest.Hello("pump"))
		c.expectExplanation("--client pump", "CAUSE +the client was refused . s ago on node mqtt-2 .*banned")

		reader, writer := c.nodes[1].Connect("reader", mqtttest.Persistent), c.nodes[2].Connect("writer")
		writer.MustSend(writer.Message("fleet/8/set", "on", 1))
		writer.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
		for _, question := range []string{"fleet/8/set", "fleet/8/set --client reader"} {
			c.expectExplanation(question, `CAUSE +a publish .* "writer" was refused . s ago on node mqtt-2`, "allow anonymous clients")
		}

		reader.TrySubscribe(1, "fleet/9/set")
		reader.Disconnect()
		c.expectExplanation("fleet/9/set --client reader", "CAUSE +the client's subscription was refused . s ago on node mqtt-1")

		small := c.nodes[1].Connect("small", mqtttest.Persistent, func(p *mqtt.Connect) { p.MaximumPacketSize = 200 })
		small.Subscribe("fleet/7/set", 1)
		writer.Publish("fleet/7/set", string(make([]byte, 300)), 1)
		time.Sleep(time.Second)
		small.Disconnect()
		c.expectExplanation("fleet/7/set --client small", "dropped for the client . s ago on node mqtt-1")
	})
}

// No single node sees enough of these connections to draw a conclusion.
func TestExplainFindsReconnectsAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		for i := range 4 {
			c.nodes[1+i%2].Connect("twin")
			time.Sleep(2 * time.Second)
		}
		c.expectExplanation("--client twin", "CAUSE .*taken over at least 3 times .* on node mqtt-1 .* on node mqtt-2", "unique ID")

		for i := range 9 {
			c.nodes[i%3].Connect("flapper").Drop()
			time.Sleep(3 * time.Second)
		}
		c.expectExplanation("--client flapper", "CAUSE +the client keeps reconnecting: 9 connects")
	})
}

func TestExplainFindsSubscribersOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		c.nodes[1].Connect("first").Subscribe("$share/g/fleet/7/job", 1)
		c.nodes[2].Connect("second").Subscribe("$share/g/fleet/7/job", 1)
		c.expectExplanation("fleet/7/job --client first", "CAUSE +the client shares .* including second")

		stuck, writer := c.nodes[1].Connect("stuck", windowOfOne), c.nodes[2].Connect("writer")
		stuck.Subscribe("fleet/7/set/+", 1)
		writer.Publish("fleet/7/set/a", "on", 1)
		c.expectExplanation("fleet/7/set/a", "matching subscriptions .*: 1 on node mqtt-1", "<nil>$")

		writer.Publish("fleet/7/set/b", "on", 1)
		time.Sleep(time.Minute)
		c.expectExplanation("fleet/7/set/b", `CAUSE .*client "stuck" is stalled`)
		c.nodes[0].expectOutput("explain fleet/7/set/a", `CAUSE +on node mqtt-1 .*client "stuck" is stalled`)
	})
}

func TestWebhookIsOperatedThroughAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Nothing listens on that port of the in-memory network.
		c := startOperatedCluster(t, "webhook.w.url=http://127.0.0.1:9200/?key=url-secret", "webhook.w.topics=fleet/7/#")
		c.nodes[2].Connect("writer").Publish("fleet/7/set", "on", 1)
		time.Sleep(5 * time.Second)
		for _, question := range []string{"fleet/7/set", "--client $bridge/webhook/w"} {
			c.expectExplanation(question, "CAUSE .*webhook w is waiting for its server")
		}

		for _, n := range c.nodes {
			n.expectOutput("sessions show $bridge/webhook/w", "Node:? +mqtt-", "!standby", "Unacknowledged")
		}
		for _, n := range c.nodes {
			n.expectOutput("sessions delete -y $bridge/webhook/w", "<nil>$")
			time.Sleep(5 * time.Second)
		}
		if c.hasCarried("url-secret") {
			t.Error("a frame contains the query of the URL")
		}
	})
}

func TestExplainKeepsTheTextOfClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		c.nodes[1].Connect("pump").Subscribe("fleet/7/this node", 1)
		c.nodes[0].expectOutput("explain fleet/7/set --client pump", "online on node mqtt-1", "fleet/7/this node")
	})
}

func TestExplainFindsTheClientsOfAUserOnAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, passwordFileWith(t, "meter-3"))
		meter := c.nodes[1].Connect("random-1", loggedInAs("meter-3"))
		for _, flag := range []string{"--user", "--client"} {
			c.expectExplanation(flag+" meter-3", `user "meter-3" is connected as "random-1"`, "online on node mqtt-1", "<nil>$")
		}

		meter.Drop()
		c.expectExplanation("--user meter-3", `last seen as "random-1"`, "CAUSE +the client disconnected . s ago on node mqtt-1")
		c.expectExplanation("--user meter-4", `CAUSE +no client of user "meter-4"`)
	})
}

// A node that is too old to answer looks like one whose frames are lost.
func TestExplainFindsAUserOnASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, passwordFileWith(t, "meter-3"))
		c.nodes[1].Connect("random-1", loggedInAs("meter-3"))
		time.Sleep(time.Second)
		c.lost.Store(regexp.MustCompile(""))
		c.nodes[0].expectOutput("explain --client meter-3", `user "meter-3" is connected as "random-1"`, "UNKNOWN .*not covered")
	})
}

func TestExplainFindsALateSubscriptionOnRocketMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		writer, reader := c.nodes[2].Connect("writer"), c.nodes[1].Connect("reader")
		writer.Publish("fleet/7/set", "on", 1)
		reader.Subscribe("fleet/7/set", 1)
		c.expectExplanation("fleet/7/set --client reader", "CAUSE +the client subscribed after the last message", "<nil>$")

		writer.Publish("fleet/7/set", "off", 1)
		reader.ReceiveMessage("fleet/7/set", "off", 1)
		c.expectExplanation("fleet/7/set --client reader", "<nil>$")
	})
}
