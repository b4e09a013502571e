package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

var aged = scenario{
	name: "aged", title: "A node starts in an aged cluster", targets: []string{onRocketMQ}, sizes: []int{10_000},
	about: "Two nodes serve 10,000 devices. Each device has a persistent session, one subscription and retained presence.\n" +
		"For each reconnect, it drops its connection, which publishes its will, and then publishes \"online\" again.\n" +
		"A third node *joins* with an empty `dataDir`, or *returns* with a `dataDir` from before the first reconnect.\n" +
		"The columns up to the requests show what that node uses until it is ready. The sessions that it loads from a\n" +
		"snapshot count as bytes, not as records. The last two columns show all records in the retained log, and how\n" +
		"many of them were rewritten by nodes. The devices stay connected while the cluster is idle.",
	columns: []string{
		"seconds", "CPU seconds", "session records", "retained records", "MB from RocketMQ", "requests", "retained log", "rewritten",
	},
	run: runAged,
}

// agedCluster is the state of the scenario aged.
type agedCluster struct {
	*presenceFleet
	// retained records that were rewritten by nodes that have stopped since
	rewrittenByStopped float64
}

func runAged(l *lab, devices int) {
	idle := l.idle / time.Duration(l.divide)
	stages := []struct {
		what       string
		reconnects int // in addition to the earlier stages
		idle       time.Duration
		returning  *meteredNode
	}{
		{what: "1 reconnect", reconnects: 1},
		{what: "10 reconnects", reconnects: 9},
		{what: fmt.Sprintf("10 reconnects and %.0f idle minutes", idle.Minutes()), idle: idle},
	}
	servers := []*peer.Process{l.startNode(), l.startNode()}
	// A return brings a dataDir up to date, so each stage needs its own node.
	for i := range stages {
		stages[i].returning = l.startMeteredNode()
	}
	if l.ctx.Err() != nil {
		return
	}

	c := &agedCluster{presenceFleet: l.connectPresenceFleet(l.scaled(devices), servers...)}
	for _, stage := range stages {
		c.stopNode(stage.returning)
	}

	for _, stage := range stages {
		for range stage.reconnects {
			c.eachDevice(c.loseLink)
		}
		c.awaitViews()
		c.pause(stage.idle)
		c.measureJoin("joins after " + stage.what)
		c.measureReturn("returns after "+stage.what, stage.returning)
	}
}

func (c *agedCluster) measureJoin(what string) {
	began := time.Now()
	if n := c.startMeteredNode(); n != nil {
		c.recordStartup(what, n, began, rocketmq.Traffic{})
		c.stopNode(n)
	}
}

func (c *agedCluster) measureReturn(what string, n *meteredNode) {
	began, before := time.Now(), n.meter.Traffic()
	c.nodes = append(c.nodes, n.Process)
	if c.check(n.Resume()) {
		c.recordStartup(what, n, began, before)
		c.stopNode(n)
	}
}

// recordStartup waits until a node is ready, and records what it has used.
func (c *agedCluster) recordStartup(what string, n *meteredNode, began time.Time, before rocketmq.Traffic) {
	c.awaitReady(n.Process)
	took, cpu, traffic := time.Since(began), c.cpuOf(n.PID()), n.meter.Traffic()
	sessions, retained := c.metric(n.Process, sessionRecordsRead), c.metric(n.Process, retainedRecordsRead)

	// A cheap startup is worthless if the node has skipped too much.
	for _, name := range []string{"sessions_stored", "rocketmq_retained_messages"} {
		if got := int(c.metric(n.Process, name)); got != len(c.clients) {
			c.fail(fmt.Errorf("the node that %s reports %s=%d, want %d", what, name, got, len(c.clients)))
		}
	}

	rewritten := c.rewrittenByStopped
	for _, running := range c.nodes {
		rewritten += c.metric(running, retainedRewritten)
	}
	c.record(row{what: what, values: []float64{
		took.Seconds(), cpu.Seconds(), sessions, retained,
		float64(traffic.Received-before.Received) / 1e6, float64(traffic.Requests - before.Requests),
		c.metric(c.servers[0], retainedRecordsRead), rewritten,
	}})
}

// stopNode shuts a node down and keeps its dataDir, as a StatefulSet does when it scales in.
func (c *agedCluster) stopNode(n *meteredNode) {
	c.rewrittenByStopped += c.metric(n.Process, retainedRewritten)
	c.check(n.Shutdown())
	c.nodes = slices.DeleteFunc(c.nodes, func(other *peer.Process) bool { return other == n.Process })
}
