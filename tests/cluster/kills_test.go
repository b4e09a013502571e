//go:build rocketmq || long

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Nodes are killed one at a time while their clients publish and receive, and the clients continue
// on the other nodes. A killed node restarts with either its old data directory or an empty one.
// Finally, the nodes go through a rolling restart, as in an upgrade.
func TestKills(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	kills := testutil.Size(t, 2, 6)
	var nodes []*broker.Broker
	var dirs []string
	for range 3 {
		o := nodeOptions(cluster, broker.Failover(), "drainTime=500ms")
		// A restarted node reads everything that the others wrote in the meantime, which takes 15
		// times as long under the race detector.
		o.NoRace = true
		o.Dir = t.TempDir()
		nodes, dirs = append(nodes, broker.Start(t, o)), append(dirs, o.Dir)
	}
	c := newWorkload(t, addresses(nodes))
	c.populate("kills", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	c.killInTurn(nodes, dirs, kills)
	c.report()
	c.rollingRestart(nodes)
	c.drain()
	c.checkNoRefusals()
	c.report()
}

// killInTurn kills and restarts the nodes one after another. Every second kill also wipes the
// node's data directory.
func (c *workload) killInTurn(nodes []*broker.Broker, dirs []string, kills int) {
	c.t.Helper()
	for i := range kills {
		at := i % len(nodes)
		nodes[at].Kill()
		c.awaitNodeEmpty(at)
		c.awaitProgress(fmt.Sprint("kill ", i), 10)
		if i%2 == 1 {
			testutil.Must(c.t, emptyDir(dirs[at]))
		}
		nodes[at].Start()
		c.moveHalfTo(at)
		c.awaitProgress(fmt.Sprint("recovery from kill ", i), 5)
	}
}

// awaitNodeEmpty waits until all sessions are connected to nodes other than the given one.
func (c *workload) awaitNodeEmpty(at int) {
	c.t.Helper()
	testutil.Eventually(c.t, fmt.Sprintf("all sessions have left node %d", at), func() bool {
		for _, r := range c.roamers {
			if r.current() == nil || r.node() == at {
				return c.aborted()
			}
		}
		return true
	}, c.state)
}

// moveHalfTo moves every second session to a node. The sessions alternate between sending
// DISCONNECT, dropping the old connection, and leaving it open to be taken over. If the node
// refuses a session, the session retries.
func (c *workload) moveHalfTo(to int) {
	c.t.Helper()
	for i, r := range c.roamers {
		if i%2 == 0 {
			testutil.Eventually(c.t, fmt.Sprintf("%s is at node %d", r.id, to), func() bool {
				if r.node() != to {
					testutil.Must(c.t, c.moveTo(r, to, leaveMode(i/2%int(numLeaveModes))))
				}
				return r.node() == to
			}, c.state)
		}
	}
}

// rollingRestart gracefully stops and restarts the nodes one after another.
func (c *workload) rollingRestart(nodes []*broker.Broker) {
	c.t.Helper()
	// reset the statistics, so that the report covers only the rolling restart
	for _, r := range c.roamers {
		r.resetTimings()
		r.mu.Lock()
		r.offline, r.takeover = nil, nil
		r.mu.Unlock()
	}
	for at, n := range nodes {
		n.Stop()
		c.awaitNodeEmpty(at)
		c.awaitProgress(fmt.Sprint("node ", at, " was stopped"), 10)
		n.Start()
		c.moveHalfTo(at)
	}
}

// emptyDir removes the contents of a directory.
func emptyDir(dir string) error {
	all, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range all {
		if err := os.RemoveAll(filepath.Join(dir, f.Name())); err != nil {
			return err
		}
	}
	return nil
}
