//go:build slow || long || race

package node_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestClientListOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		n := c.nodes[0]
		for i, at := range c.nodes {
			at.Connect(fmt.Sprint("pump-", i), forAnHour)
		}
		time.Sleep(time.Second)

		n.expectOutput("sessions", `pump-2 +elsewhere +- +mqtt-2`, "!note")
		n.expectOutput("clients --state offline --sort lag", "No clients", "!note")
		n.expectOutput("clients --sort lag --node "+n.clientPage(admin.ClientQuery{}).Clients[0].NodeID, "pump-0", "!pump-[12]")
		n.expectOutput("clients --node mqtt-9", "node not found")
		n.expectResponse("bob GET /api/v1/clients?node=b602264676b1dde5", `^200 .*"clients":\[\],"total":0`, "No running node")
		if c.hasCarried(`"operation":"connections"`) {
			t.Error("another node was asked for what the store knows")
		}
		n.expectOutput("clients -n 2", `pump-1 +elsewhere +- +mqtt-1 \S+ +127.0.0.1`)
		if c.hasCarried("pump-2") {
			t.Error("a client was sent that is not on the page")
		}

		n.expectOutput("clients --listener tls", "No clients")
		n.expectResponse("bob GET /api/v1/clients?node=mqtt-1", `"node":"[0-9a-f]+","nodeId":"[0-9a-f]+","nodeName":"mqtt-1"`, `"total":1`)
		n.expectResponse("bob GET /clients?node=mqtt-9", "Node not found", "Clear filters")
		n.expectResponse("alice GET /bans/add?kind=address&value=127.0.0.1", ">3 clients connected")
		var all sync.WaitGroup
		for _, at := range c.nodes {
			all.Go(func() { at.expectOutput("clients --address 127.0.0.1", "(?s)pump-0.*pump-1.*pump-2", "!note") })
		}
		all.Wait()

		c.lost.Store(regexp.MustCompile(`"id":"pump-2"`))
		n.expectOutput("clients", `mqtt-1 \S+ +127`, `pump-2 +elsewhere +- +mqtt-2 \S+ +-`, `mqtt-2 \S+ is not covered`)
		n.expectResponse("bob GET /clients?listener=tcp", "At least 2 matching", `mqtt-2 \S+ is not covered`)
		n.expectResponse("alice GET /bans/add?kind=address&value=127.0.0.1", "at least 2 clients", `mqtt-2 \S+ is not covered`)
	})
}

func TestNodeNameSelectsAllThatHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "localAddress=twin")
		for i, at := range c.nodes {
			at.Connect(fmt.Sprint("pump-", i))
		}
		time.Sleep(time.Second)
		c.nodes[0].expectOutput("clients --node twin", "(?s)pump-0.*pump-1.*pump-2")
	})
}

func TestMovingClientIsListedOnce(t *testing.T) {
	for name, option := range map[string]mqtttest.Option{"clean": noKeepAlive, "persistent": forAnHour} {
		testutil.Simulate(t, name, func(t *testing.T) {
			c := startOperatedCluster(t)
			c.nodes[1].Connect("pump", option)
			time.Sleep(time.Second)

			release := sync.OnceFunc(c.system.HoldSessionLog())
			defer release()
			c.nodes[2].Dial(mqtt.V5).MustSend(mqtttest.Hello("pump", option))
			time.AfterFunc(time.Second, release)
			for range 10 {
				for i, n := range c.nodes {
					for _, order := range []string{"id", "newest"} {
						if p := n.clientPage(admin.ClientQuery{Sort: order, Limit: 10}); len(p.Clients) != 1 || p.Total != 1 {
							t.Fatalf("by %s, node %d lists %+v", order, i, p)
						}
					}
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
}

func TestGroupsAndTopOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const group = "$share/g/fleet/7/jobs"
		c := startOperatedCluster(t)
		n, oneAtATime := c.nodes[0], func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }
		c.nodes[1].Connect("worker-1", forAnHour, oneAtATime).Subscribe(group, 1)
		c.nodes[2].Connect("worker-2", oneAtATime).Subscribe(group, 1)
		time.Sleep(10 * time.Second)
		sender := n.Connect("sender")
		for range 40 {
			sender.Publish("fleet/7/jobs", "x", 1)
		}
		time.Sleep(time.Second)

		n.expectOutput("groups", `jobs +2 +2 +2 +40 +worker-1 \(1 unacked\), worker-2 \(1 unacked\)`, "!note")
		n.expectOutput("groups --node mqtt-1", `jobs +1 +2 +1 +40 `, "covers only mqtt-1")
		n.expectResponse("bob GET /api/v1/groups", `"count":1,"pending":0`)
		n.expectResponse("bob GET /groups", "2 members, 2 connected, 2 unacknowledged, ", ">mqtt-2<", "!offline")
		n.expectOutput("top --sort unacked", `mqtt-1 \S+  worker-1`, `mqtt-2 \S+  worker-2`, "!note")
		n.expectResponse("bob GET /api/v1/clients/top?by=sent", `^200 \[\]`)

		for i := range 120 { // more than a node lists, and more than fit into its answer
			c.nodes[1].Connect(fmt.Sprint(i, strings.Repeat("<", 2000)), []mqtttest.Option{forAnHour, noKeepAlive}[i%2]).Subscribe(group, 1)
		}
		time.Sleep(time.Second)
		n.expectOutput("groups", `jobs +122 `, "!note")

		c.lost.Store(regexp.MustCompile(`"id":"worker-2"`))
		n.expectOutput("groups", `jobs +121 `, `mqtt-2 \S+ is not covered`)
		n.expectOutput("top --sort unacked", `mqtt-2 \S+ is not covered`)
	})
}

// The first node to start runs the bridge.
func TestBridgeFromAStandbyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := simulate(t, "maxPacketSizeInByte=1024")
		c := startOperatedCluster(t, "bridge.up.address="+cloud.Node().Addr().String(), "bridge.up.topics=fleet/# out 1",
			"bridge.up.clientId=edge", "bridge.up.reconnectMin=10ms")
		n := c.nodes[2]
		n.expectOutput("bridges", `mqtt-0 \S+ +up +connected`, "!standby|note")
		n.expectResponse("bob GET /api/v1/bridges", `"state":"standby".*"nodeName":"mqtt-0"`)

		device := n.Connect("device")
		device.Publish("fleet/7/large", strings.Repeat("x", 2000), 1)
		device.Publish("fleet/7/small", "x", 1)
		testutil.Eventually(t, "the message is set aside", func() bool { return strings.Contains(n.run("bridges"), "1 message set aside") })
		n.expectResponse("bob DELETE /api/v1/bridge/set-aside?name=up", "^403")
		testutil.Eventually(t, "it is discarded between two attempts", func() bool {
			return strings.Contains(n.run("bridges discard up -y"), "discarded 1 message")
		})
		n.expectText(c.nodes[0].Log(), `discard bridge messages.*who=alice.*via=mqtt-2`)

		c.lost.Store(regexp.MustCompile(`"operation":"bridge`))
		n.expectOutput("bridges", `mqtt-0 \S+ +up +standby`, `mqtt-0 \S+ is not covered`)
		n.expectOutput("bridges discard up -y", "outcome is unknown.*mqtt-0")
	})
}

func TestBridgesKeepTheirSecretsOnTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := memnet.Listen(t, "127.0.0.1:0")
		server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "hush-payload", http.StatusInternalServerError)
		})}
		go func() { _ = server.Serve(listener) }()
		defer server.Close()

		c := startOperatedCluster(t, fmt.Sprintf("webhook.w.url=http://%s/hush-path?hush", listener.Addr()), "webhook.w.topics=fleet/#",
			"bridge.up.address=ws://127.0.0.1:9200/hush-path", "bridge.up.topics=fleet/# out 1", "bridge.up.clientId=edge")
		n := c.nodes[1]
		n.Connect("device").Publish("fleet/7/state", "hush-payload", 1)
		time.Sleep(2 * time.Minute) // until the failure is a problem that the node announces

		c.nodes[0].expectOutput("bridges", "!hush-path", "hush-payload")
		for _, command := range []string{"settings", "status", "explain fleet/7/state", "explain --client $bridge/up"} {
			c.nodes[0].expectOutput(command, "!hush-path")
		}
		n.expectOutput("bridges", `mqtt-0 \S+ +webhook/w +disconnected.*500.*only that node`)
		n.expectOutput("clients", `webhook/w +disconnected`)
		n.expectResponse("alice GET /bridges", "mqtt-0", "500", "that node's own console")
		for _, question := range []string{"fleet/7/state", "--client $bridge/webhook/w", "--client $bridge/up"} {
			n.expectOutput("explain "+question, "CAUSE")
		}
		n.expectOutput("events", "<nil>$")
		for frame := range c.frames.Range {
			n.expectText(frame.(string), "!hush")
		}
	})
}
