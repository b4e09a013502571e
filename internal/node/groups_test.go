package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

const billing = "$share/billing/fleet/+/event"

// publishEvents publishes messages that wait for billing, among others that do not.
func (n *operatedNode) publishEvents(count int) {
	c := n.Connect("charger")
	for i := range count {
		c.Publish(fmt.Sprintf("fleet/%d/event", i), "x", 1)
		c.Publish(fmt.Sprintf("fleet/%d/event", i), "x", 0)
		c.Publish(fmt.Sprintf("fleet/%d/status", i), "x", 1)
	}
	c.Disconnect()
}

func (n *operatedNode) expectDeadWorkers(lag int) {
	n.t.Helper()
	n.expectOutput("groups", fmt.Sprintf(`CONNECTED +UNACKED +LAG.*\n\S+ +1 +0 +\d+ +%d +worker`, lag))
	n.expectResponse("bob GET /api/v1/groups", fmt.Sprintf(`"connected":0,"lag":%d,"id":"ff683dabbcdfc87b"`, lag))
	n.expectResponse("bob GET /groups", "1 member, 0 connected", fmt.Sprintf("a lag of %d messages", lag))
	n.expectResponse("bob GET /api/v1/overview", fmt.Sprintf(`GroupUnattended.*grown to %d messages`, lag))
	n.expectText(node.Scrape(n.Node()), `group_connected_members{group="billing",id="ff683dabbcdfc87b"} 0\n`,
		fmt.Sprintf(`group_lag_messages{group="billing",id="ff683dabbcdfc87b"} %d\n`, lag), `problem{name="GroupUnattended"} 1`, "!fleet")
}

// resumeWorker takes a backlog. The problem must end before the worker has acknowledged anything.
func (n *operatedNode) resumeWorker(lag int) {
	n.t.Helper()
	worker := n.Connect("worker", forAnHour, noKeepAlive)
	time.Sleep(time.Second)
	node.ExpectProblemSeries(n.t, n.Node())
	for range lag {
		worker.Acknowledge(mqtttest.Await[mqtt.Publish](worker))
	}
	time.Sleep(12 * time.Second)
	n.expectOutput("groups", `event +1 +1 +0 +0 +worker`)
	n.expectText(node.Scrape(n.Node()), `group_connected_members{.*} 1\n`, `group_lag_messages{.*} 0\n`)
}

func eachGroupMode(t *testing.T, test func(t *testing.T, setting string, isOrdered bool)) {
	for _, name := range []string{"other", "billing"} {
		t.Run("ordered="+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, "orderedGroups="+name, name == "billing") })
		})
	}
}

func TestBacklogOfDeadWorkers(t *testing.T) {
	eachGroupMode(t, func(t *testing.T, setting string, _ bool) {
		s := simulate(t, setting, "consoleAddress=127.0.0.1", "consolePort=9100", consoleUsersSetting(t))
		n := &operatedNode{s, "127.0.0.1:9100"}
		worker := n.Connect("worker", forAnHour)
		worker.Subscribe(billing, 1)
		n.Connect("early").Publish("fleet/1/event", "unacknowledged", 1)
		worker.Drop()
		n.publishEvents(40)
		time.Sleep(time.Minute)
		n.expectDeadWorkers(41)
		n.resumeWorker(41)
	})
}

func TestBacklogOfACrashedNodesWorkers(t *testing.T) {
	eachGroupMode(t, func(t *testing.T, setting string, isOrdered bool) {
		c := startUnevenCluster(t)
		survivor, doomed := c.start(0, setting), c.start(0, setting)
		doomed.Connect("worker", forAnHour, noKeepAlive).Subscribe(billing, 1)
		time.Sleep(5 * time.Second)
		survivor.Connect("early", noKeepAlive).Publish("fleet/1/event", "unacknowledged", 1)
		time.Sleep(25 * time.Second)
		survivor.expectText(node.Scrape(survivor.Node()), `group_connected_members{.*} 1\n`, "!group_lag_messages{")
		if node.RocketMQOf(survivor.Node()).Consumes("fleet") {
			t.Error("a node without members consumes the topic of a group that has some")
		}

		t.Cleanup(doomed.cut())
		survivor.publishEvents(40) // while the worker still looks connected
		time.Sleep(90 * time.Second)
		survivor.expectDeadWorkers(41)
		survivor.expectResponse("bob GET /api/v1/groups", map[bool]string{false: "!"}[isOrdered]+`"ordered":true`)

		later := c.start(0, setting)
		later.expectOutput("groups", `event +1 +0 +0 +41 `)
		time.Sleep(time.Minute)
		later.expectDeadWorkers(41)
		later.resumeWorker(41)
		node.ExpectProblemSeries(t, survivor.Node())
	})
}
