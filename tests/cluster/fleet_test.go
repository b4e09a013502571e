package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
)

// Of three nodes one is stopped in good order. Its clients move to the others, but for a tenth that dies: their wills come, once, and no others.
func TestFleetOfAStoppedNode(t *testing.T) {
	nodes := startNodes(t, 3, fleetOptions(t))
	f := &fleet.Fleet{Name: "fleet-stopped", Size: testutil.Scale(t, 1000), Home: nodes[0].TCP, Then: []string{nodes[1].TCP, nodes[2].TCP}}
	f.Start(t)
	f.Watch(nodes[2].TCP)
	began := time.Now()
	nodes[0].Stop()
	t.Logf("the stop took %v", time.Since(began).Round(time.Millisecond))
	f.CheckWills(began)
}

// A node that is alone is stopped for longer than its clients have to come back (willGrace): the time begins with its next start.
func TestFleetOfANodeAlone(t *testing.T) {
	t.Parallel()
	node := startNodes(t, 1, fleetOptions(t, "willGrace="+willGrace.String()))[0]
	f := &fleet.Fleet{Name: "fleet-alone", Size: testutil.Scale(t, 200), Home: node.TCP, Then: []string{node.TCP}}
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

// fleetOptions leaves out the race detector, under which a node is too slow to take a whole fleet
// back within willGrace.
func fleetOptions(t *testing.T, set ...string) broker.Options {
	t.Helper()
	o := willOptions(rocketmqtest.Shared(t), broker.NoFailover(), set...)
	o.NoRace = true
	return o
}
