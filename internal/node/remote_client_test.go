package node_test

import (
	"encoding/base64"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func expectKicked(t *testing.T, c *mqtttest.Client) {
	t.Helper()
	if p := mqtttest.Await[mqtt.Disconnect](c); p.Code != mqtt.AdministrativeAction {
		t.Fatalf("the client was disconnected with %v", p.Code)
	}
	c.ReadToEnd()
}

func windowOfOne(p *mqtt.Connect) { p.ReceiveMaximum = 1 }

func TestClientIsOperatedThroughAnotherNode(t *testing.T) {
	const payload = "confidential"
	for _, meta := range []string{"enableMetaModule=true", "enableMetaModule=false"} {
		testutil.Simulate(t, meta, func(t *testing.T) {
			c := startOperatedCluster(t, meta)
			a, b, publisher := c.nodes[0], c.nodes[1], c.nodes[2].Connect("publisher")
			for id, session := range map[string]mqtttest.Option{"clean": func(*mqtt.Connect) {}, "persistent": mqtttest.Persistent} {
				device := b.Connect(id, session, windowOfOne)
				device.Subscribe("fleet/7/set", 1)
				a.expectOutput("explain --client "+id, "online on node mqtt-1", "nothing on the 3 nodes blocks", "<nil>$")
				for range 3 {
					publisher.Publish("fleet/7/set", payload, 1)
				}
				device.ExpectMessage("fleet/7/set", payload, 1)

				began := time.Now()
				a.expectOutput("clients show "+id, "elsewhere", `Node:? +mqtt-1 \(`, "1 of at most 1", "fleet/7/set", "!note")
				a.expectOutput("explain fleet/7/set --client "+id, "CAUSE +delivery is paused", "!this node", "!UNKNOWN", "status 1$")
				a.expectOutput("sessions backlog "+id, "is connected: .* on node mqtt-1")
				a.expectResponse("bob GET /api/v1/client?id="+id, `"state":"elsewhere","nodeId":"\w+","nodeName":"mqtt-1","connection"`)
				b.expectResponse("bob GET /api/v1/client?id="+id, `"state":"online","nodeId":"\w+","nodeName":"mqtt-1","connection"`)
				a.expectResponse("bob DELETE /api/v1/client?id="+id, "^403")
				a.expectResponse("bob POST /client/disconnect?id="+id, "^403")
				a.expectOutput("clients disconnect -y "+id, "disconnected client .* on node mqtt-1", "<nil>$")
				expectKicked(t, device)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("the steps took %v", took)
				}

				device = b.Connect(id, session)
				a.expectOutput("sessions delete -y "+id, "deleted the session .* on node mqtt-1", "<nil>$")
				expectKicked(t, device)
				a.expectResponse("bob GET /api/v1/client?id="+id, "^404")
				for _, action := range []string{"disconnect", `"delete session"`} {
					record := "action=" + action + " about=" + id + " who=alice .* result=done"
					a.expectText(a.Log(), record+"\n", "!result=\"")
					b.expectText(b.Log(), record+" via=mqtt-0")
				}
			}

			if !c.hasCarried("fleet/7/set") {
				t.Error("the frames were not recorded")
			}
			for _, secret := range []string{payload, base64.StdEncoding.EncodeToString([]byte(payload)), "console-secret"} {
				if c.hasCarried(secret) {
					t.Errorf("a frame contains %q", secret)
				}
			}
		})
	}
}

func TestPagesOfClientOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a, b := c.nodes[0], c.nodes[1]
		c.nodes[2].Connect("pump").Drop()
		device := b.Connect("pump")
		time.Sleep(time.Second)
		a.expectResponse("alice GET /search?search=pump", `mqtt-1 \(`, "Keep-alive", "Disconnect…", "!Only the node", ">mqtt-2<")
		a.expectResponse("bob GET /client?id=pump", "^200", "!Disconnect…")
		a.expectResponse("bob GET /why?client=pump", "online on node mqtt-1", "The cluster found no problem")
		a.expectResponse("alice GET /bans/add?client=pump", `value="address:`)
		a.expectResponse("alice GET /client/disconnect?id=pump", "Its session ends with the connection")
		a.expectResponse("alice POST /client/disconnect?id=pump", "^200")
		expectKicked(t, device)

		device = b.Connect("pump", mqtttest.Persistent)
		a.expectResponse("alice GET /client?id=pump", "Delete session…")
		a.expectResponse("alice POST /client/delete?id=pump", "^200")
		expectKicked(t, device)
	})
}

func TestClientIsFoundBeforeTheSessionLogHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		release := c.system.HoldSessionLog()
		defer release()
		a, device := c.nodes[0], c.nodes[1].Connect("pump\ufffd")
		if a.admin().StateOf("pump\ufffd") != "" {
			t.Fatal("the view does not lag")
		}

		a.expectResponse("alice DELETE /api/v1/client?id=pump%ff", "^4")
		a.expectOutput("clients show pump\ufffd", "mqtt-1", "Keep alive")
		a.expectOutput("explain --client pump\ufffd", "online on node mqtt-1")
		a.expectOutput("clients disconnect -y pump\ufffd", "<nil>$")
		expectKicked(t, device)
	})
}

func TestRequestFollowsClientThatMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a := c.nodes[0]
		// during loses a command's request to mqtt-1 until the client has done something.
		during := func(line, operation string, change func(*mqtttest.Client)) string {
			device, output := c.nodes[1].Connect("pump", mqtttest.Persistent), make(chan string, 1)
			time.Sleep(25 * time.Second) // or else the takeovers would look like a duplicate ID
			c.lost.Store(regexp.MustCompile(`"operation":"` + operation + `"`))
			go func() { output <- a.run(line) }()
			time.Sleep(100 * time.Millisecond)
			change(device)
			c.lost.Store(nil)
			return testutil.Receive(t, output)
		}
		var moved *mqtttest.Client
		moveTo := func(i int) func(*mqtttest.Client) {
			return func(*mqtttest.Client) { moved = c.nodes[i].Connect("pump", mqtttest.Persistent) }
		}
		leave := (*mqtttest.Client).Disconnect

		a.expectText(during("explain --client pump", "explain", moveTo(2)), "UNKNOWN +only node mqtt-2 .* run the check again")
		a.expectText(during("clients show pump", "client.show", moveTo(2)), "mqtt-2", "Keep alive")
		a.expectText(during("clients show pump", "client.show", leave), "offline", "!mqtt-1")
		a.expectText(during("clients disconnect -y pump", "client.disconnect", moveTo(2)), "on node mqtt-2", "<nil>$")
		expectKicked(t, moved)
		a.expectText(during("sessions delete -y pump", "client.delete", moveTo(0)), "on node mqtt-0", "<nil>$")
		expectKicked(t, moved)
		a.expectText(during("clients disconnect -y pump", "client.disconnect", leave), "the client is not connected")
		a.expectText(during("sessions delete -y pump", "client.delete", leave), "<nil>$")
	})
}

func TestOwnerOfClientIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a, b := c.nodes[0], c.nodes[1]
		device := b.Connect("pump", mqtttest.Persistent)
		device.Subscribe("fleet/7/set", 1)
		time.Sleep(time.Second)

		const named = `Node mqtt-1 \(\w+\) is not covered: it did not answer`
		c.lost.Store(regexp.MustCompile(`"operation":"explain"`))
		a.expectOutput("explain --client pump", "UNKNOWN .*"+named, "!mqtt-2", "<nil>$")
		c.lost.Store(regexp.MustCompile(`"output"`))
		a.expectOutput("explain fleet/7/set", "UNKNOWN .*"+named, "UNKNOWN .*Node mqtt-2")
		a.expectOutput("clients show pump", "elsewhere", "fleet/7/set", named, "!Keep alive", "<nil>$")
		a.expectResponse("bob GET /client?id=pump", "^200", named)
		a.expectResponse("bob GET /api/v1/client?id=nobody", "^404", named)

		// The request is repeated after the client has reconnected.
		output := make(chan string, 1)
		go func() { output <- a.run("clients disconnect -y pump") }()
		expectKicked(t, device)
		device = b.Connect("pump", mqtttest.Persistent)
		a.expectText(testutil.Receive(t, output), "the outcome is unknown: node mqtt-1", "check whether", "--console .*:9101")
		device.Ping()
		a.expectResponse("alice DELETE /api/v1/client?id=pump", "^503", "the outcome is unknown")
	})
}

func TestOwnerOfClientCannotBeAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a, device := c.nodes[0], c.nodes[1].Connect("pump", mqtttest.Persistent)
		c.denied.Store(true)
		time.Sleep(30 * time.Second)

		a.expectResponse("bob GET /api/v1/client?id=pump", "^200", `"state":"elsewhere"`, `"session"`, `"missing".*mqtt-1.*permission`)
		a.expectOutput("explain --client pump", "online on node mqtt-1", "UNKNOWN .*permission", "<nil>$")
		for _, request := range []string{"DELETE /api/v1/client?id=pump", `POST /api/v1/client/disconnect {"id":"pump"}`} {
			a.expectResponse("alice "+request, "^409", "the client is connected to another node", "node mqtt-1 .*permission", ":9101")
		}
		device.Ping()

		_, remedy, _ := strings.Cut(a.run("sessions delete -y pump"), ": rocketmqtt ")
		a.expectOutput(strings.ReplaceAll(remedy, "'", "")+" -y", "<nil>$")
		device.ReadToEnd()
		time.Sleep(time.Second)
		a.expectOutput("sessions delete -y pump", "<nil>$")
	})
}

func TestPollingOfflineClientsIsCheap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a := c.nodes[0]
		a.Connect("pump", mqtttest.Persistent).Disconnect()
		poll := func(coverage string) {
			time.Sleep(10 * time.Second)
			began, asked := time.Now(), &a.admin().Cluster().Stats().Exchange.Answered
			before := asked.Load()
			for range 30 {
				a.expectResponse("bob GET /api/v1/client?id=pump", `^200 .*"away"`, coverage)
				a.expectResponse("bob GET /api/v1/client?id=nobody", "^404", coverage)
			}
			if took, answers := time.Since(began), asked.Load()-before; took > time.Second || answers > 24 {
				t.Errorf("60 lookups took %v and %d answers", took, answers)
			}
		}

		c.lost.Store(regexp.MustCompile(`"output"`))
		poll(`mqtt-1 \S+ is not covered`)
		a.expectOutput("clients disconnect -y pump", `is not connected.*mqtt-1 \S+ is not covered`)
		c.lost.Store(nil)
		poll("!cover")

		// The viewer has not used up the operator's searches.
		release := c.system.HoldSessionLog()
		defer release()
		device := c.nodes[1].Connect("new")
		a.expectOutput("clients disconnect -y new", "on node mqtt-1")
		expectKicked(t, device)
	})
}

// The session log rejects the deletion by a node that still takes the client for offline.
func TestSessionIsDeletedThroughNodeThatLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		c.nodes[0].Connect("pump", mqtttest.Persistent).Disconnect()
		time.Sleep(time.Second)

		time.AfterFunc(time.Second, c.system.HoldSessionLog())
		device := c.nodes[1].Connect("pump")
		time.Sleep(100 * time.Millisecond)
		c.nodes[0].expectOutput("sessions delete -y pump", "on node mqtt-1", "<nil>$")
		expectKicked(t, device)
	})
}
