//go:build !race || bulk

package retire_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	retainedQueue = "MQTT_SYS_RETAINED/0"
	devices       = 100
	// settleTime covers the 10 minutes in which late records can arrive, and the compaction.
	settleTime = 11 * time.Minute
)

// fewRoutes makes the idle minutes cheaper.
func fewRoutes(o *rocketmq.Options) { o.RouteInterval = 10 * time.Second }

// update sets the values of all devices under a prefix. An empty payload deletes them.
func (w *world) update(n *node, prefix, payload string) {
	var all sync.WaitGroup
	for i := range devices {
		all.Go(func() {
			if err := w.retain(n, fmt.Sprint("t/", prefix, i), payload); err != nil {
				w.t.Error(err)
			}
		})
	}
	all.Wait()
}

// age writes values that stay and values that are deleted, followed by updates. It returns a node
// that was stopped before the deletions.
func (w *world) age(n *node, rounds int) (stopped *node) {
	w.update(n, "cold", "stays")
	w.update(n, "deleted", "leaves")
	stopped = w.start(fewRoutes)
	testutil.Must(w.t, stopped.Close())

	w.update(n, "deleted", "")
	for i := range rounds {
		w.update(n, "hot", fmt.Sprint("update", i))
	}
	return stopped
}

// join checks that a starting node finds all values, and returns how many records it has read.
func (w *world) join(options ...func(*rocketmq.Options)) int64 {
	w.t.Helper()
	n := w.start(options...)
	testutil.Must(w.t, w.verify(n))
	read := n.RetainedStats().Read.Load()
	testutil.Must(w.t, n.Close())
	return read
}

func (w *world) requireQuickJoin(options ...func(*rocketmq.Options)) {
	w.t.Helper()
	if read := w.join(options...); read > 4*devices {
		w.t.Errorf("a starting node has read %d records for %d values", read, 2*devices)
	}
}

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

// isCopy reports whether the body of a message begins with a rewritten record.
func isCopy(body []byte) bool {
	const flagRewritten = 4
	_, n := binary.Uvarint(body)
	return body[n] == 1 && body[n+1]&flagRewritten != 0
}

// truncate restarts a broker without its retained records from the first matching message on.
func truncate(b *broker, match func(testkit.Sent) bool) {
	b.Server.Stop()
	b.Mu.Lock()
	if log := b.Log[retainedQueue]; slices.ContainsFunc(log, match) {
		b.Log[retainedQueue] = slices.Clone(log[:slices.IndexFunc(log, match)])
	}
	b.Mu.Unlock()
	b.Server.Restart()
}

func loseCopies(b *broker) { truncate(b, func(m testkit.Sent) bool { return isCopy(m.Raw.Body) }) }

// replay appends a copy of a message to the retained message log, as if it had been delayed.
func replay(b *broker, m testkit.Sent) {
	b.Mu.Lock()
	m.At = time.Now().UnixMilli()
	b.Log[retainedQueue] = append(b.Log[retainedQueue], m)
	b.Mu.Unlock()
	b.AnswerPulls()
}

func lastRetained(b *broker) testkit.Sent {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	return b.Log[retainedQueue][len(b.Log[retainedQueue])-1]
}

// withStart runs a test after a compaction.
func withStart(t *testing.T, test func(w *world, running, stopped *node)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		n := w.start(fewRoutes)
		stopped := w.age(n, 10)
		pass(settleTime)
		test(w, n, stopped)
	})
}

func TestStartWithoutProofIsIgnored(t *testing.T) {
	withStart(t, func(w *world, running, stopped *node) {
		b := w.Broker("a")
		announcement := lastRetained(b)
		running.crash()
		loseCopies(b)
		for range 50 {
			replay(b, announcement)
		}
		w.join()
		w.join(stopped.sameDir)
	})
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

func TestTruncationAfterProofKeepsStart(t *testing.T) {
	withStart(t, func(w *world, running, _ *node) {
		testutil.Must(w.t, w.retain(running, "t/last", "truncated"))
		testutil.Must(w.t, w.verify(running))
		before := running.RetainedStats().Read.Load()
		truncate(w.Broker("a"), func(m testkit.Sent) bool { return bytes.HasSuffix(m.Raw.Body, []byte("truncated")) })
		pass(time.Minute)

		if read := running.RetainedStats().Read.Load() - before; read > 4*devices {
			w.t.Errorf("the node has reread %d records", read)
		}
		w.requireQuickJoin()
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

func TestLookupOutlastsMissedLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			hold, _ := strconv.Atoi(r.Fields["suspendTimeoutMillis"])
			return r.Fields["topic"] == "MQTT_SYS_RETAINED" && hold > 0
		})
		n := w.start()
		testutil.Must(t, w.retain(n, "t/a", "new"))
		w.requireCalm(n)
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
