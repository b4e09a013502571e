//go:build rocketmq || long

package cluster

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Only one of three nodes has a console. Through it, an operator finds a client on another node,
// sees why it is behind, and disconnects it. A viewer can only look.
func TestOperateThroughOneNode(t *testing.T) {
	t.Parallel()
	for _, meta := range []string{"false", "true"} {
		t.Run("meta="+meta, func(t *testing.T) {
			o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "enableMetaModule="+meta)
			_, op := startWithConsole(t, "mqtt-0", o)
			startNamed(t, "mqtt-1", o)
			pump := connectStuck(t, startNamed(t, "mqtt-2", o), "pump-7", "operated/"+meta)
			op.awaitRunning("mqtt-1", "mqtt-2")

			op.await("clients list pump --address 127.0.0.1", 0, "pump-7", "mqtt-2")
			op.await("clients show pump-7", 0, "mqtt-2", `127\.0\.0\.1:\d+`)
			op.await("explain --client pump-7", 1, "mqtt-2", stuckCause)

			viewer := op
			viewer.user = viewerName
			viewer.await("clients show pump-7", 0, "mqtt-2", `127\.0\.0\.1:\d+`)
			for _, command := range []string{
				"clients disconnect pump-7 --yes", "sessions delete pump-7 --yes",
				"trace start --client pump-7", "log-level debug --node mqtt-2",
			} {
				viewer.require(command, 1, "your role is viewer")
			}
			pump.Ping()

			op.disconnect("pump-7", pump)
			op.await("events --node mqtt-2", 0, "disconnect .*"+operatorName, "via mqtt-0")
		})
	}
}

// A topic with the name of the channel between the nodes is an ordinary MQTT topic.
func TestChannelIsHiddenFromClients(t *testing.T) {
	t.Parallel()
	requireHiddenTopic(t, "NODES", func(n *userNode, secretName string) {
		n.StartSibling(t, "localAddress="+secretName, "consolePort=off")
	})
}

func TestStandaloneShowsNoCluster(t *testing.T) {
	t.Parallel()
	node, op := startWithConsole(t, "alone", broker.Options{Kind: broker.Rocketmqtt})
	mqtttest.Connect(t, node.TCP, mqtttest.Hello("pump-7"))
	for _, command := range []string{"nodes", "status", "clients list", "clients show pump-7", "explain --client pump-7", "events"} {
		for _, format := range []string{"", " --json"} {
			if got := op.run(command + format); got.status != 0 || got.matches(0, `[Cc]luster|\bcover|nodeId|nodeName`) {
				t.Error(got)
			}
		}
	}
}
