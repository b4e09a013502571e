//go:build long

package cluster

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A cluster of nodes built from commit 04ad1fd is upgraded node by node under load, and then partly
// rolled back. Sessions move and nodes are killed while the versions are mixed.
func TestUpgrade(t *testing.T) {
	const current, reset = "", "with a snapshot of another history"
	old := broker.Released(t, "04ad1fd")
	rocketmq := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	var nodes []*broker.Broker
	var dirs []string
	for range 3 {
		// 04ad1fd has no settings for timers or system topics
		o := nodeOptions(nil, nil, "drainTime=500ms")
		o.Namesrv, o.Program, o.NoRace, o.Dir = rocketmq.Namesrv(), old, true, t.TempDir()
		nodes, dirs = append(nodes, broker.Start(t, o)), append(dirs, o.Dir)
	}
	c := newWorkload(t, addresses(nodes))
	c.populate("upgrade", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	restartAs := func(at int, program string, emptied bool) {
		nodes[at].Stop()
		c.awaitNodeEmpty(at)
		if emptied {
			testutil.Must(t, emptyDir(dirs[at]))
		}
		nodes[at].SetProgram(program)
		nodes[at].Start()
		c.moveHalfTo(at)
		c.awaitProgress("after a restart", 10)
	}

	restartAs(0, current, false)
	c.moveAround(10)
	c.killInTurn(nodes, dirs, 3)
	if strings.Contains(nodes[0].Log(), reset) {
		t.Fatal("a snapshot was taken while 04ad1fd nodes were still running")
	}

	restartAs(1, current, false)
	restartAs(2, current, false)
	testutil.Eventually(t, "all nodes have adopted the first snapshot", func() bool {
		return strings.Contains(nodes[0].Log(), reset) && strings.Contains(nodes[1].Log(), reset) && strings.Contains(nodes[2].Log(), reset)
	})
	c.awaitProgress("after the first snapshot", 10)
	c.killInTurn(nodes, dirs, 2)

	restartAs(0, old, false)
	restartAs(1, old, true)
	c.moveAround(10)
	c.killInTurn(nodes, dirs, 3)
	c.drain()
	c.checkNoRefusals()
	c.report()
}
