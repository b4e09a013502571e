//go:build long

package crash

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The README starts a standalone broker, and then a node on RocketMQ with the same directory.
func TestStandaloneStoreSurvivesANodeOnRocketMQ(t *testing.T) {
	dir := shortDir(t)
	standalone := broker.Start(t, broker.Options{Dir: dir})
	mqtttest.Connect(t, standalone.TCP, mqtttest.Hello("lamp")).PublishRetained("lamp", "on", 1)
	standalone.Stop()

	node := broker.Start(t, broker.Options{Dir: dir, Cluster: rocketmqtest.Shared(t), Timers: broker.NoFailover()})
	mqtttest.Connect(t, node.TCP, mqtttest.Hello("lamp", mqtttest.Persistent)).Disconnect()
	expectTool(t, 1, "rocketmqtt export", nil, "backup", "-", "--data-dir", dir)
	node.Stop()

	standalone.Start()
	expectRetained(t, standalone.TCP, "lamp", "on")
}
