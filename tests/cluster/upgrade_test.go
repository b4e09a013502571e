//go:build long

package cluster

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A cluster of version 0.2 is upgraded node by node under load, first to 0.3 and, without being
// finalized, to this version. It is then partly rolled back to 0.3. Sessions move and nodes are
// killed while the versions are mixed.
func TestUpgrade(t *testing.T) {
	const current, reset = "", "with a snapshot of another history"
	old, previous := broker.Released(t, "04ad1fd"), broker.Released(t, "f08bad05")
	rocketmq := rocketmqtest.Start(t, rocketmqtest.Options{})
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
	restartAs := func(at int, program string, emptied bool) { restartNodeAs(t, c, nodes, at, program, emptied) }

	for at := range nodes {
		restartAs(at, previous, false)
	}
	testutil.Eventually(t, "all nodes have adopted the first snapshot", func() bool {
		return strings.Contains(nodes[0].Log(), reset) && strings.Contains(nodes[1].Log(), reset) && strings.Contains(nodes[2].Log(), reset)
	})
	c.awaitProgress("after the first snapshot", 10)

	restartAs(0, current, false)
	c.moveAround(10)
	c.killInTurn(nodes, dirs, 3)
	restartAs(1, current, true)
	restartAs(2, current, false)
	c.killInTurn(nodes, dirs, 2)

	restartAs(0, previous, false)
	restartAs(1, previous, true)
	c.moveAround(10)
	c.killInTurn(nodes, dirs, 3)
	c.drain()
	c.checkNoRefusals()
	c.report()
}

func TestUpgradeFrom04(t *testing.T) { upgradeAndRollBack(t, "51a2f37e", "from04") }

func TestUpgradeFrom05(t *testing.T) { upgradeAndRollBack(t, "e3e72807", "from05") }

func TestUpgradeFrom06(t *testing.T) { upgradeAndRollBack(t, "5fe25d37", "from06") }

func TestUpgradeFrom07(t *testing.T) { upgradeAndRollBack(t, "dab92286", "from07") }

// upgradeAndRollBack upgrades a cluster of a release node by node under load, and then partly rolls
// it back. Sessions move and nodes are killed while the versions are mixed.
func upgradeAndRollBack(t *testing.T, commit, name string) {
	const current = ""
	previous := broker.Released(t, commit)
	o := nodeOptions(nil, nil, "drainTime=500ms")
	o.Program, o.NoRace = previous, true
	o.Namesrv = rocketmqtest.Start(t, rocketmqtest.Options{}).Namesrv()
	nodes := startNodes(t, 3, o)
	dirs := []string{nodes[0].Dir(), nodes[1].Dir(), nodes[2].Dir()}
	c := newWorkload(t, addresses(nodes))
	c.populate(name, 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)

	restartNodeAs(t, c, nodes, 0, current, false)
	c.moveAround(10)
	c.killInTurn(nodes, dirs, 3)
	restartNodeAs(t, c, nodes, 1, current, true)
	restartNodeAs(t, c, nodes, 2, current, false)

	restartNodeAs(t, c, nodes, 0, previous, false)
	restartNodeAs(t, c, nodes, 1, previous, true)
	c.moveAround(10)
	c.drain()
	c.checkNoRefusals()
	c.report()
}

// restartNodeAs restarts a node with another program, and optionally with an empty dataDir.
func restartNodeAs(t *testing.T, c *workload, nodes []*broker.Broker, at int, program string, emptied bool) {
	t.Helper()
	nodes[at].Stop()
	c.awaitNodeEmpty(at)
	if emptied {
		testutil.Must(t, emptyDir(nodes[at].Dir()))
	}
	nodes[at].SetProgram(program)
	nodes[at].Start()
	c.moveHalfTo(at)
	c.awaitProgress("after a restart", 10)
}

// A cluster of version 0.2 stops under load, and this version takes over. One node is killed, and
// another loses its dataDir.
func TestDirectUpgrade(t *testing.T) {
	o := nodeOptions(nil, nil)
	o.Program, o.NoRace = broker.Released(t, "04ad1fd"), true
	o.Namesrv = rocketmqtest.Start(t, rocketmqtest.Options{}).Namesrv()
	nodes := startNodes(t, 3, o)
	c := newWorkload(t, addresses(nodes))
	c.populate("direct", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)

	nodes[2].Stop()
	o.Program, o.Dir = "", nodes[2].Dir()
	if log := broker.ExpectRefusal(t, o); !strings.Contains(log, "stop all old nodes") {
		t.Fatalf("the refusal does not say what to do:\n%s", log)
	}
	c.awaitProgress("after the refusal", 10)
	nodes[1].Stop()
	nodes[0].Kill()
	testutil.Must(t, emptyDir(nodes[1].Dir()))
	for _, at := range []int{2, 0, 1} {
		nodes[at].SetProgram("")
		nodes[at].Start()
	}
	c.awaitProgress("after the migration", 10)
	c.moveAround(10)
	c.drain()
	c.report()
}

// Version 0.7 withdraws no will under a new client ID, but beside it none is lost or doubled.
func TestHeldWillsBeside07(t *testing.T) {
	previous := broker.Released(t, "dab92286")
	for how, end := range nodeEnds() {
		for version, program := range map[string]string{"07": previous, "current": ""} {
			t.Run(how+"-"+version, func(t *testing.T) {
				o := returnOptions(t)
				var nodes []*broker.Broker
				for _, program := range []string{program, previous, ""} {
					o.Program, o.NoRace = program, true
					nodes = append(nodes, broker.Start(t, o))
				}
				broker.AwaitSettled(t, nodes...)

				f := newHalfFleet(t, "beside07-"+how+"-"+version, nodes[0], nodes[2])
				end(nodes[0])
				f.connect(2, "new", nodes[1:]...)
				if n, onOld := f.check(), f.devices/4; n > onOld {
					t.Errorf("%d devices returned to version 0.7, but the old wills of %d were published", onOld, n)
				}
			})
		}
	}
}
