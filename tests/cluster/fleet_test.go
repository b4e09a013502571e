package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
)

// Of three nodes one is stopped in good order. Its clients move to the others, but for a tenth that dies: their wills come, once, and no others.
func TestFleetOfAStoppedNode(t *testing.T) {
	nodes := startNodes(t, 3, willOptions(shared.Cluster(t).Namesrv()))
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
	const grace = 8 * time.Second
	o := willOptions(shared.Cluster(t).Namesrv())
	o.Set = append(o.Set, "willGrace="+grace.String())
	node := startNodes(t, 1, o)[0]
	f := &fleet.Fleet{Name: "fleet-alone", Size: 200, Home: node.TCP, Then: []string{node.TCP}}
	f.Start(t)
	f.Watch(node.TCP)
	node.Stop()
	stopped := time.Now()
	testutil.WaitUntil(stopped.Add(grace))
	node.Start()
	began := time.Now()
	f.Watch(node.TCP)
	f.CheckWills(began)
}
