//go:build !race || bulk

package retire_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// simFault happens in the middle of a move. It replaces the nodes that it ends.
type simFault struct {
	name   string
	inject func(w *world, nodes []*node)
}

func simFaults() []simFault {
	return []simFault{
		{"commander crashes", func(w *world, nodes []*node) { w.restart(nodes[:1], false) }},
		{"peer crashes", func(w *world, nodes []*node) { w.restart(nodes[1:2], true) }},
		{"all crash", func(w *world, nodes []*node) { w.restart(nodes, true) }},
		{"all lose their disks", func(w *world, nodes []*node) { w.restart(nodes, false) }},
		{"peer is disconnected", func(_ *world, nodes []*node) { nodes[2].host.Unplug() }},
		{"second command", func(w *world, nodes []*node) {
			_, _ = nodes[1].Retire(w.t.Context(), retire.Request{Broker: "b", To: "a"})
		}},
		{"seals are lost", func(w *world, _ []*node) { loseSeals(w.Broker("b")) }},
		{"seals are lost while a peer is down", func(w *world, nodes []*node) {
			nodes[2].crash()
			pass(time.Second)
			loseSeals(w.Broker("b"))
			nodes[2] = w.start(nodes[2].sameDir)
		}},
	}
}

func (w *world) restart(nodes []*node, keepDirs bool) {
	for _, n := range nodes {
		n.host.Unplug()
	}
	for i, n := range nodes {
		n.crash()
		if keepDirs {
			nodes[i] = w.start(n.sameDir)
		} else {
			nodes[i] = w.start()
		}
	}
}

// TestSimulation injects a fault at one write of a move, while all nodes are working. With the tag
// long, it tries every fault at every write.
func TestSimulation(t *testing.T) {
	for _, fault := range simFaults() {
		run := func(step int32) (isReached bool) {
			testutil.Simulate(t, fmt.Sprint(fault.name, "/", step), func(t *testing.T) { isReached = simulate(t, fault, step) })
			return isReached
		}
		if !testutil.Long && fault.name == "all lose their disks" {
			run(16)
		}
		// The number of writes varies, because nodes race to publish the layouts.
		const minSteps = 25
		for step := int32(1); testutil.Long && (run(step) || step < minSteps); {
			step++
		}
	}
}

func simulate(t *testing.T, fault simFault, step int32) (isReached bool) {
	w := newWorld(t, "a", "b")
	nodes := []*node{w.start(), w.start(), w.start()}
	w.fill(nodes[0], "before")
	w.Add("c")
	var steps atomic.Int32
	reached := make(chan struct{})
	w.On(func(_ *broker, r *remotingtest.Request) bool {
		if isStep(r) {
			if steps.Add(1) == step {
				close(reached)
			}
			pass(20 * time.Millisecond) // The fault and other writes come between two steps.
		}
		return false
	})
	var working sync.WaitGroup
	for i, n := range nodes {
		working.Go(func() {
			for k := 0; k < testutil.Size(t, 10, 40) && w.work(n, fmt.Sprint("during", i, "-", k)) == nil; k++ {
				pass(50 * time.Millisecond)
			}
		})
		if i == 0 {
			working.Go(func() { _, _ = n.Retire(t.Context(), retire.Request{Broker: "b", To: "c"}) })
		}
	}
	select {
	case <-reached:
		isReached = true
	case <-time.After(5 * time.Second):
	}
	fault.inject(w, nodes)
	w.retire(nodes[1], "b", "c")
	nodes[2].host.PlugIn()
	working.Wait()
	w.requireCalm(w.start())
	for i, n := range nodes {
		w.eventually(func() error { return w.verify(n) })
		w.fill(n, fmt.Sprint("after", i, "-"))
		if resets := n.SessionLogStats().Resets.Load(); resets > 0 {
			t.Errorf("node %d has seen %d resets", i, resets)
		}
	}
	return isReached
}
