//go:build slow || long || race

package node_test

import (
	"regexp"
	"testing"
	"testing/synctest"
)

const repeatedNote = `!(?s)note: This covers.*note: This covers`

func TestTraceOnAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		asked, second, third := c.nodes[0], c.nodes[1], c.nodes[2]
		asked.expectResponse(`bob POST /api/v1/follow?node=mqtt-1 {"client":"pump"}`, "^403")
		asked.expectOutput("trace start --topic a/#/b", "not a valid topic filter")
		asked.expectOutput("trace start --client pump", "<nil>", "!note")
		third.expectText(third.Log(), "action=follow about=pump who=alice .* via=mqtt-0")

		app := third.Connect("app", noKeepAlive)
		app.Subscribe("fleet/7/#", 1)
		for _, n := range []*operatedNode{second, asked} { // the client moves
			n.Connect("pump", noKeepAlive).Publish("fleet/7/pin", "private-payload", 1)
			app.Receive()
		}
		asked.expectOutput("trace show", `1 +mqtt-1 .* received .*\n1 +mqtt-1 .* stored .*\n1 +mqtt-2 .* sent .*\n1 +mqtt-2 .* acknowledged`,
			`mqtt-0 .* stored .*\n\d +mqtt-2 .* sent`, "!note")
		asked.expectOutput("trace show --node mqtt-2", "!received", "note: This covers only mqtt-2")
		asked.expectResponse("bob GET /follow", ">mqtt-1<", ">mqtt-2<", "!coverage")
		asked.expectResponse("bob GET /topics?filter=fleet/7/pin", ">app<")
		if c.hasCarried("private-payload") || c.hasCarried("console-secret") || !c.hasCarried("fleet/7/pin") {
			t.Error("the frames must have the topic, and neither the payload nor the password")
		}

		asked.expectOutput("trace stop --client pump --node mqtt-1", "<nil>")
		asked.expectOutput("trace list", `note: The trace of "pump" is not active on mqtt-1`, "<nil>")
		asked.expectOutput("trace start --client pump", "<nil>")
		asked.expectResponse("bob GET /api/v1/follow", `"complete":true`, "!missingOn")

		c.lost.Store(regexp.MustCompile(`"stopTrace"`))
		asked.expectOutput("trace stop --client pump", `mqtt-1 \S+ is not covered`, `mqtt-2 \S+ is not covered`, "<nil>")
		asked.expectText(asked.Log(), `action="follow no longer".* is not covered`)
		c.lost.Store(nil)
		asked.expectOutput("trace stop --client pump", "!note", "<nil>")
		third.expectOutput("trace list", "No trace is active")
	})
}

func TestAnswersSayWhatTheyCover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		asked, other := c.nodes[0], c.nodes[1]
		pump := other.Connect("pump", noKeepAlive)
		pump.Subscribe("fleet/7/#", 0)
		pump.Publish("fleet/7/temp", "21", 0)
		pump.Receive()

		for _, command := range []string{"settings", "topics list", "topics tree"} {
			asked.expectOutput(command, "note: This covers only mqtt-0.* --console", repeatedNote, "<nil>")
		}
		for _, command := range []string{"storage show", "storage queues", "stats", "topics top", "log-level reset"} {
			asked.expectOutput(command, "note: This covers only mqtt-0", repeatedNote, "<nil>")
			asked.expectOutput(command+" --node mqtt-1", "note: This covers only mqtt-1", repeatedNote, "<nil>")
			asked.expectOutput(command+" --node typo", "node not found")
		}
		asked.expectOutput("storage queues", "!fleet")
		asked.expectOutput("storage queues --node mqtt-1", "fleet")
		asked.expectOutput("topics top --node mqtt-1", "fleet/7/temp")
		asked.expectOutput("stats --node all", "one node at a time")

		asked.expectResponse("bob POST /api/v1/log-level?node=all {}", "^403")
		asked.expectOutput("log-level debug --node all", "is debug until", "!note")
		asked.expectOutput("events", "^NODE ", "mqtt-2 .* raise log level .* alice .* via mqtt-0", "!note")
		asked.expectResponse("bob GET /api/v1/events", `"complete":false`, "!mqtt-2")
		asked.expectResponse("bob GET /activity", ">mqtt-2<", `name="node"`, "!coverage")
		asked.expectResponse("bob GET /storage?node=mqtt-1", "This covers only mqtt-1")
		asked.expectResponse("bob GET /topics", "This covers only mqtt-0")
		asked.expectResponse("bob GET /settings", "This covers only mqtt-0")

		c.lost.Store(regexp.MustCompile(`"operation"`))
		asked.expectOutput("events", `mqtt-1 \S+ is not covered`, "<nil>")
		asked.expectResponse("bob GET /activity", `mqtt-1 \S+ is not covered`)
		asked.expectResponse("bob GET /api/v1/storage?node=mqtt-1", "^503", "mqtt-1")
	})
}
