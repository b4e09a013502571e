package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// unevenCluster is a cluster whose nodes can differ in their settings and clocks, and can crash.
type unevenCluster struct {
	*testkit.FakeCluster
	t       *testing.T
	started int
	// memory, if not nil, reports the bytes in use to the nodes that start from now on.
	memory func(bool) int64
}

type unevenNode struct {
	operatedNode
	cluster *unevenCluster
	host    *memnet.Host
}

func startUnevenCluster(t *testing.T) *unevenCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	fake := testkit.StartFakeCluster(t, 1)
	fake.Topics = map[string]int{"fleet": 1, "events": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1}
	return &unevenCluster{FakeCluster: fake, t: t}
}

// start starts a node whose system clock is ahead by the given duration.
func (c *unevenCluster) start(ahead time.Duration, settings ...string) *unevenNode {
	c.started++
	port := 9100 + c.started
	n := &unevenNode{operatedNode{&simulated{t: c.t}, fmt.Sprint("127.0.0.1:", port)}, c, memnet.Localhost(c.t).Neighbor()}
	n.clockAhead.Store(int64(ahead))

	own := []string{
		"NAMESRV_ADDR=" + c.NameServer.Addr(), "delayedPublish=true",
		"consoleAddress=127.0.0.1", fmt.Sprint("consolePort=", port), consoleUsersSetting(c.t),
	}
	control := node.Control{Host: node.Host{Dial: n.host.Dial, Wall: n.wall}, Memory: c.memory}
	n.harness = nodetest.Start(c.t, nodetest.Config(c.t, "", append(own, settings...)...), nodetest.Options{Control: control})
	return n
}

// cut drops all traffic between the node and RocketMQ until heal is called.
func (n *unevenNode) cut() (heal func()) {
	system, broker := n.host.Cut(n.cluster.System.Addr()), n.host.Cut(n.cluster.Brokers[0].Server.Addr())
	return func() {
		system()
		broker()
	}
}

// crash cuts the node off from RocketMQ until the test ends, and returns once the survivor has
// declared it dead.
func (n *unevenNode) crash(survivor *unevenNode) {
	log := node.RocketMQOf(survivor.Node()).SessionLog()
	time.Sleep(2 * time.Second) // for a heartbeat
	others := len(log.Nodes())
	n.t.Cleanup(n.cut())
	testutil.Eventually(n.t, "the node is declared dead", func() bool { return len(log.Nodes()) < others })
}

// expectStored checks the number of stored sessions, including those that only hold a will.
func (n *unevenNode) expectStored(want int64) {
	n.t.Helper()
	if got := node.RocketMQOf(n.Node()).SessionLog().Sessions(); got != want {
		n.t.Fatalf("%d sessions are stored, want %d", got, want)
	}
}

func (n *unevenNode) expectRetained(want int) {
	n.t.Helper()
	page, err := n.admin().Retained("#", "", admin.MaxPageSize)
	testutil.Must(n.t, err)
	if len(page.Messages) != want {
		n.t.Errorf("%d messages are retained, want %d", len(page.Messages), want)
	}
}

func (n *unevenNode) expectResumed(client string) {
	n.t.Helper()
	c := n.Dial(mqtt.V5)
	if !c.Handshake(mqtttest.Hello(client, forAnHour)).SessionPresent {
		n.t.Errorf("%s has lost its session", client)
	}
	c.Disconnect()
}

func expiresAfter(seconds uint32) mqtttest.Option {
	return func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, seconds }
}

func withOfflineWill(p *mqtt.Connect) {
	p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS = true, []byte("fleet/state"), []byte("offline"), 1
}
