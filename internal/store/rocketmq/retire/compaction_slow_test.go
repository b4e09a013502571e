//go:build bulk || ((slow || long) && !race)

package retire_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestNewNodeReadsValuesNotHistory(t *testing.T) {
	joined := map[int]int64{}
	for _, rounds := range []int{10, 100} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a", "b")
			a, b := w.start(fewRoutes), w.start(fewRoutes)
			stopped := w.age(a, rounds)
			pass(settleTime)
			w.requireCalm(a, b)

			joined[rounds] = w.join()
			returned, rewritten := w.join(stopped.sameDir), a.RetainedStats().Renewed.Load()+b.RetainedStats().Renewed.Load()
			t.Logf("%d updates per device: a new node reads %d records and a returning one %d; %d were rewritten",
				rounds, joined[rounds], returned, rewritten)
			if returned > 2*joined[rounds] || rewritten > int64(rounds)*devices/2 {
				t.Error("that is too many")
			}
			w.requireQuickJoin()
		})
	}
	if joined[100] > 2*joined[10] {
		t.Error("the startup grows with the history")
	}
}

// The node's last message stays intact, but the copies that it has yet to read are lost.
func TestTruncationWhileSkipping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		n, b := w.start(fewRoutes), w.Broker("a")
		stopped := w.age(n, 10)
		const recent = 2 * cluster.MaxPullMessages // between the starting point and the copies
		for i := range recent {
			testutil.Must(t, w.retain(n, fmt.Sprint("t/recent", i), "x"))
		}
		pass(settleTime)
		n.crash()

		announcement := lastRetained(b)
		text, _, _ := strings.Cut(announcement.Property("mqttStart"), ",")
		start, _ := strconv.Atoi(text)
		var isCut atomic.Bool
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			offset, _ := strconv.Atoi(r.Fields["queueOffset"])
			return r.Fields["topic"] == "MQTT_SYS_RETAINED" && start < offset && offset < start+recent && !isCut.Load()
		})
		time.AfterFunc(8*time.Second, func() {
			loseCopies(b)
			isCut.Store(true)
		})
		w.join(stopped.sameDir)
		if !isCut.Load() {
			t.Error("the node was ready before the truncation")
		}
	})
}

// Nodes of 0.5 write messages without the starting point.
func TestStartIsFoundBehindOldNodes(t *testing.T) {
	withStart(t, func(w *world, _, _ *node) {
		b := w.Broker("a")
		old := lastRetained(b)
		old.Raw.Properties = bytes.ReplaceAll(old.Raw.Properties, []byte("mqttStart"), []byte("other"))
		for range 5000 {
			replay(b, old)
		}
		pass(time.Minute)
		for range 100 {
			replay(b, old)
		}
		w.requireQuickJoin()
	})
}

func TestNodeThatMissedMoveSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n := w.start(fewRoutes)
		stopped := w.age(n, 10)
		w.reach(n, "b", "a", retire.Writable)
		for i := range 10 {
			w.update(n, "hot", fmt.Sprint("later", i))
		}
		pass(settleTime)
		w.requireQuickJoin(stopped.sameDir)
	})
}

func TestOtherNodeRestoresWhatCompactionTookForExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		w.age(w.start(fewRoutes, func(o *rocketmq.Options) { o.Retained.KeepFor = time.Minute }), 10)
		pass(settleTime / 2)
		w.start(fewRoutes) // It starts too late to compact first.
		pass(settleTime/2 + time.Minute)
		w.requireQuickJoin()
	})
}

// On a slow broker, several nodes begin before they read each other's copies.
func TestCollidingCompactionsRewriteLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		var nodes []*node
		for range testutil.Size(t, 4, 8) {
			nodes = append(nodes, w.start(fewRoutes))
		}
		w.age(nodes[0], 2)
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			if r.Fields["b"] == "MQTT_SYS_RETAINED" && isCopy(r.Body) {
				pass(2 * time.Second)
			}
			return false
		})
		pass(settleTime)

		var rewritten int64
		for _, n := range nodes {
			rewritten += n.RetainedStats().Renewed.Load()
		}
		if rewritten == 0 || rewritten >= 2*devices {
			t.Errorf("%d records were rewritten for %d old values", rewritten, devices)
		}
	})
}

func compactionFaults() []simFault {
	return []simFault{
		{"all crash", func(w *world, nodes []*node) { w.restart(nodes, true) }},
		{"all lose their disks", func(w *world, nodes []*node) { w.restart(nodes, false) }},
		{"truncation", func(w *world, _ []*node) { loseCopies(w.Broker("b")) }},
		{"deletions", func(w *world, nodes []*node) { w.update(nodes[1], "cold", "") }},
		{"retirement", func(w *world, nodes []*node) { w.retire(nodes[0], "b", "a") }},
		{"full disk", func(w *world, _ []*node) {
			w.Broker("b").FillDisk()
			pass(time.Minute)
			w.Broker("b").Repair()
		}},
	}
}

// TestCompactionSimulation injects a fault at one write of a compaction. With the tag long, it
// tries every fault at every write.
func TestCompactionSimulation(t *testing.T) {
	const writes = 7 // a probe, and per queue, two messages with copies and an announcement
	for _, fault := range compactionFaults() {
		for step := int32(1); step <= writes; step++ {
			if testutil.Long || (step == 1 && (fault.name == "retirement" || fault.name == "full disk")) {
				testutil.Simulate(t, fmt.Sprint(fault.name, "/", step), func(t *testing.T) { simulateCompaction(t, fault, step) })
			}
		}
	}
}

func simulateCompaction(t *testing.T, fault simFault, step int32) {
	w := newWorld(t, "a", "b")
	nodes := []*node{w.start(fewRoutes), w.start(fewRoutes)}
	stopped := w.age(nodes[0], 10)
	var steps atomic.Int32
	reached := make(chan struct{})
	w.On(func(_ *broker, r *remotingtest.Request) bool {
		if r.Fields["b"] == "MQTT_SYS_RETAINED" && (isCopy(r.Body) || hasTag(r, "MQTT_SYS_SKIP")) {
			if steps.Add(1) == step {
				close(reached)
			}
			pass(20 * time.Millisecond)
		}
		return false
	})
	select {
	case <-reached:
	case <-time.After(settleTime):
		t.Fatalf("the compaction made only %d writes", steps.Load())
	}

	fault.inject(w, nodes)
	pass(time.Minute)
	w.join()

	// Compaction still works afterward, also in a queue that has moved.
	for i := range 10 {
		w.update(nodes[1], "hot", fmt.Sprint("later", i))
	}
	pass(settleTime)
	w.requireQuickJoin()
	w.join(stopped.sameDir)
	for _, n := range nodes {
		testutil.Must(t, w.verify(n))
	}
}
