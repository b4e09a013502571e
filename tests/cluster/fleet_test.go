//go:build rocketmq || long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
)

// One of three nodes shuts down gracefully. Its clients move to the other nodes, except for a tenth
// that never reconnect. Only the wills of those clients are published, once each.
func TestFleetOfAStoppedNode(t *testing.T) {
	nodes := startNodes(t, 3, fleetOptions(t))
	f := &fleet.Fleet{
		Name: "fleet-stopped", Size: testutil.Scale(t, 1000), Home: nodes[0].TCP, Fallbacks: []string{nodes[1].TCP, nodes[2].TCP},
	}
	f.Start(t)
	f.Watch(nodes[2].TCP)
	began := time.Now()
	nodes[0].Stop()
	t.Logf("shutdown took %v", time.Since(began).Round(time.Millisecond))
	f.CheckWills(began)
}

// The only node is down for longer than willGrace, the time that clients have to reconnect. The
// grace period does not begin until the node starts again.
func TestFleetOfASingleNode(t *testing.T) {
	t.Parallel()
	node := startNodes(t, 1, fleetOptions(t, "willGrace="+willGrace.String()))[0]
	f := &fleet.Fleet{Name: "fleet-alone", Size: testutil.Scale(t, 200), Home: node.TCP, Fallbacks: []string{node.TCP}}
	f.Start(t)
	f.Watch(node.TCP)
	node.Stop()
	stopped := time.Now()
	testutil.WaitUntil(stopped.Add(willGrace))
	node.Start()
	began := time.Now()
	f.Watch(node.TCP)
	f.CheckWills(began)
}

// fleetOptions disables the race detector, because it makes a node too slow to accept a whole
// reconnecting fleet within willGrace.
func fleetOptions(t *testing.T, set ...string) broker.Options {
	t.Helper()
	o := willOptions(rocketmqtest.Shared(t), broker.NoFailover(), set...)
	o.NoRace = true
	return o
}
