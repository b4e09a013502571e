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

// Nodes are killed by turns while their clients publish and receive: these go on at the others. The node comes back on its data directory, or on an
// empty one. Then each is stopped in good order and started again, as in an update.
func TestKills(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	kills := testutil.Size(t, 2, 6)
	var nodes []*broker.Broker
	var dirs []string
	for range 3 {
		o := nodeOptions(cluster, broker.Failover(), "drainTime=500ms")
		o.NoRace = true // who comes back reads what the others wrote meanwhile: that takes 15 times as long under the race detector
		o.Dir = t.TempDir()
		nodes, dirs = append(nodes, broker.Start(t, o)), append(dirs, o.Dir)
	}
	c := newCrowd(t, addresses(nodes))
	c.populate("kills", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)
	c.killInTurns(nodes, dirs, kills)
	c.report()
	c.update(nodes)
	c.quiet()
	c.unrefused()
	c.report()
}

// killInTurns kills and restarts one node after the other. Every second one loses its data directory.
func (c *crowd) killInTurns(nodes []*broker.Broker, dirs []string, kills int) {
	c.t.Helper()
	for i := range kills {
		at := i % len(nodes)
		nodes[at].Kill()
		c.leftNode(at)
		c.progress(fmt.Sprint("kill ", i), 10)
		if i%2 == 1 {
			testutil.Must(c.t, empty(dirs[at]))
		}
		nodes[at].Start()
		c.spread(at)
		c.progress(fmt.Sprint("back after kill ", i), 5)
	}
}

// leftNode waits until no session is at a node, and all are connected.
func (c *crowd) leftNode(at int) {
	c.t.Helper()
	testutil.Eventually(c.t, fmt.Sprintf("all have left node %d", at), func() bool {
		for _, r := range c.roamers {
			if r.current() == nil || r.node() == at {
				return c.broken()
			}
		}
		return true
	}, c.state)
}

// spread has every second session go to a node: in order, without a word, and by being taken over, by turns. A node that refuses a session is asked again.
func (c *crowd) spread(to int) {
	c.t.Helper()
	for i, r := range c.roamers {
		if i%2 == 0 {
			testutil.Eventually(c.t, fmt.Sprintf("%s is at node %d", r.id, to), func() bool {
				if r.node() != to {
					testutil.Must(c.t, c.order(r, to, part(i/2%int(parts))))
				}
				return r.node() == to
			}, c.state)
		}
	}
}

// update stops one node after the other in good order, and starts it again.
func (c *crowd) update(nodes []*broker.Broker) {
	c.t.Helper()
	for _, r := range c.roamers { // report tells of the update alone
		r.forgetTimes()
		r.mu.Lock()
		r.aways, r.takeover = nil, nil
		r.mu.Unlock()
	}
	for at, n := range nodes {
		n.Stop()
		c.leftNode(at)
		c.progress(fmt.Sprint("node ", at, " was stopped"), 10)
		n.Start()
		c.spread(at)
	}
}

// empty removes all that is in a directory.
func empty(dir string) error {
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
