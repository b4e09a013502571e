package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
)

func withRetainedWill(topic string, qos byte) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS, p.Will.Retain = true, []byte(topic), []byte("offline"), qos, true
	}
}

// expectMarkedWills has clients of one node leave wills, and looks at them through another one,
// which may be the same.
func expectMarkedWills(from, at *operatedNode) {
	at.expectOutput("trace start --topic fleet/7/#", "<nil>$")
	at.expectOutput("messages recent fleet/7/#", "<nil>$")
	subscriber := at.Connect("subscriber")
	subscriber.Subscribe("fleet/7/will/+", 0)

	for qos := range byte(3) {
		id := fmt.Sprint("pump-", qos)
		c := from.Connect(id, withRetainedWill("fleet/7/will/"+id, qos))
		c.PublishRetained("fleet/7/plain/"+id, "online", 1)
		c.Publish("$delayed/1/fleet/7/delayed/"+id, "later", 1) // the store treats it as a will
		c.Drop()
		if got := subscriber.ReceiveMessage("fleet/7/will/"+id, "offline", 0); len(got.Forward) > 0 {
			at.t.Errorf("the subscriber got the properties %q", got.Forward)
		}
	}
	time.Sleep(5 * time.Second)

	const others = `!fleet/7/(plain|delayed)/.*\(will\)`
	for _, command := range []string{"messages recent fleet/7/#", "retained list fleet/7/#"} {
		at.expectOutput(command, `pump-0 \(will\)`, `pump-1 \(will\)`, `pump-2 \(will\)`, "fleet/7/plain/pump-1", others)
	}
	at.expectOutput("messages list fleet/7/#", `pump-1 \(will\)`, `pump-2 \(will\)`, "fleet/7/delayed/pump-1", others)
	at.expectOutput("trace show", `received .*pump-0 .*will`, `stored .*pump-1 .*will`)
	at.expectResponse("bob GET /api/v1/retained?filter=fleet/7/will/pump-0", `"will":true`)
	at.expectResponse("bob GET /topics?filter=fleet/7/will/pump-1", `<span class="tag">will</span>`)
	at.expectResponse("bob GET /topics?filter=fleet/7/plain/pump-1", "^200", `!<span class="tag">will</span>`)
}

func TestWillsAreMarkedOnRocketMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "delayedPublish=true")
		expectMarkedWills(c.nodes[1], c.nodes[0])
	})
}

func TestWillsAreMarkedInTheEmbeddedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := nodetest.Config(t, "", "delayedPublish=true", "consolePort=9100", "consoleAddress=127.0.0.1", consoleUsersSetting(t))
		start := func() *operatedNode {
			return &operatedNode{&simulated{harness: nodetest.Start(t, cfg, nodetest.Options{}), t: t}, "127.0.0.1:9100"}
		}
		n := start()
		expectMarkedWills(n, n)
		n.Stop()
		start().expectOutput("retained list fleet/7/will/#", `pump-0 \(will\)`, `pump-1 \(will\)`)
	})
}
