package node_test

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// Subscribers get the messages from before and after their RocketMQ topic came into use.
func TestTopicIsCreatedAfterDiversion(t *testing.T) {
	onSharedRocketMQ(t, "with a percent sign", func(t *testing.T, c sharedRocketMQ) {
		const first = "inst1%shop"
		n := c.start()
		sleeper, live := n.Connect("sleeper", mqtttest.Persistent), n.Connect("live", noKeepAlive)
		sleeper.Subscribe(first+"/#", 1)
		sleeper.Disconnect()
		live.Subscribe("+/sale", 1)
		till := n.Connect("till", noKeepAlive)
		till.Publish(first+"/sale", "diverted", 1)

		c.Mu.Lock()
		c.Topics[first] = 1
		c.Mu.Unlock()
		c.reload(n, "staticFirstTopics="+first)
		till.Publish(first+"/sale", "direct", 1)

		if q := n.Node().Store().Queues(first + "/#"); len(q) != 2 {
			t.Errorf("subscribers read %d queues, want one of each topic", len(q))
		}
		time.Sleep(time.Second)
		expectPayloads(t, "live", live, "diverted direct")
		expectPayloads(t, "sleeper", n.Connect("sleeper", mqtttest.Persistent, noKeepAlive), "diverted direct")
	})
}
