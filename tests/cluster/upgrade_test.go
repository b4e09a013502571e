//go:build long

package cluster

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A cluster of real 04ad1fd nodes is upgraded node by node under load, and one node is rolled back.
// Sessions move and nodes are killed while the versions are mixed.
func TestUpgrade(t *testing.T) {
	const current, reset = "", "with a snapshot of another history"
	old := broker.Released(t, "04ad1fd")
	rocketmq := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	var nodes []*broker.Broker
	var dirs []string
	for range 3 {
		o := nodeOptions(nil, nil, "drainTime=500ms") // 04ad1fd has no keys for timers or system topics
		o.Namesrv, o.Program, o.NoRace, o.Dir = rocketmq.Namesrv(), old, true, t.TempDir()
		nodes, dirs = append(nodes, broker.Start(t, o)), append(dirs, o.Dir)
	}
	c := newCrowd(t, addresses(nodes))
	c.populate("upgrade", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)
	restartAs := func(at int, program string, emptied bool) {
		nodes[at].Stop()
		c.leftNode(at)
		if emptied {
			testutil.Must(t, empty(dirs[at]))
		}
		nodes[at].SetProgram(program)
		nodes[at].Start()
		c.spread(at)
		c.progress("after a restart", 10)
	}

	restartAs(0, current, false)
	c.moveAround(10)
	c.killInTurns(nodes, dirs, 3)
	if strings.Contains(nodes[0].Log(), reset) {
		t.Fatal("there was a snapshot beside nodes of 04ad1fd")
	}

	restartAs(1, current, false)
	restartAs(2, current, false)
	testutil.Eventually(t, "all nodes have adopted the first snapshot", func() bool {
		return strings.Contains(nodes[0].Log(), reset) && strings.Contains(nodes[1].Log(), reset) && strings.Contains(nodes[2].Log(), reset)
	})
	c.progress("after the first snapshot", 10)
	c.killInTurns(nodes, dirs, 2)

	restartAs(0, old, false)
	restartAs(1, old, true)
	c.moveAround(10)
	c.killInTurns(nodes, dirs, 3)
	c.quiet()
	c.unrefused()
	c.report()
}
