package sessionlog

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func expectMember(t *testing.T, n *node, id uint64, fate store.NodeFate) {
	t.Helper()
	all, current := n.c.Members()
	if !current || len(all) != 1 || all[0].ID != id || all[0].Fate != fate || !all[0].Supports(store.FeatureChannel) {
		t.Fatalf("got %+v (current: %v), want only node %d with fate %d", all, current, id, fate)
	}
}

// tickWithout is like tick, but holds back the appends of the delaying nodes to one queue.
func (w *world) tickWithout(q int) {
	w.now = w.now.Add(time.Second)
	for _, n := range w.nodes {
		if !n.paused {
			n.c.Tick()
		}
		var held []pendingAppend
		for _, a := range n.delayed {
			if a.q == q {
				held = append(held, a)
			} else {
				w.append(a.q, a.record)
			}
		}
		n.delayed = held
	}
	w.settle()
}

// A node's end is known while the first queue is down, and that queue's return does not change it.
func TestMembersWithoutTheFirstQueue(t *testing.T) {
	for _, fate := range []store.NodeFate{store.NodeLeft, store.NodeDead} {
		w := newWorld(t, 2)
		a, b := w.nodes[0], w.nodes[1]
		id := b.c.Self()
		a.delaying, b.delaying = true, true
		for range 10 {
			w.tickWithout(0)
			expectMember(t, a, id, store.NodeAlive)
		}

		if fate == store.NodeLeft {
			b.c.Leave()
		}
		b.paused = true
		for range 10 {
			w.tickWithout(0)
		}
		expectMember(t, a, id, fate)

		a.release()
		for range 10 {
			w.tick()
			expectMember(t, a, id, fate)
		}
	}
}

func TestMemberFencedInOneQueueIsListedOnce(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	b.delaying = true
	for range 10 {
		w.tickWithout(1)
		expectMember(t, a, b.c.Self(), store.NodeAlive)
	}
	if b.c.stats.Fenced.Load() == 0 {
		t.Fatal("the node was not fenced")
	}
	if all, _ := a.c.Members(); all[0].TimedOut.IsZero() || !all[0].Seen.After(all[0].TimedOut) {
		t.Errorf("got %+v, want a timeout and a later heartbeat", all[0])
	}

	b.release()
	w.tick()
	expectMember(t, a, b.c.Self(), store.NodeAlive)
}

// A node that is fenced in one queue, and then impaired, returns to the other queue with a process
// ID that has already left. Its crash is still a death.
func TestMemberDiesAfterReturning(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	b.delaying = true
	for range 10 {
		w.tickWithout(1)
	}
	b.release()
	w.tick()

	b.paused = true
	for q := range 2 {
		w.append(q, b.c.OwnFence(q))
	}
	for range 10 {
		w.tick()
	}
	b.paused = false
	w.tick()
	w.tick()

	b.paused = true
	for range 10 {
		w.tick()
	}
	all, _ := a.c.Members()
	last := slices.MaxFunc(all, func(x, y store.NodeRecord) int { return x.Seen.Compare(y.Seen) })
	if last.Fate != store.NodeDead {
		t.Errorf("got %+v, want the last ID to be dead", all)
	}
}

func TestMemberOfVersion05IsTooOld(t *testing.T) {
	w := newWorld(t, 1)
	w.start(vfs.NewMem()).is05 = true
	w.tick()
	if all, _ := w.nodes[0].c.Members(); len(all) != 1 || all[0].Supports(store.FeatureChannel) {
		t.Errorf("got %+v", all)
	}
}

func TestIDsOfOneRun(t *testing.T) {
	next := newIDSource()
	first, second, foreign := next(), next(), newIDSource()()
	if first == second || store.RunOf(first) != store.RunOf(second) || store.RunOf(first) == store.RunOf(foreign) {
		t.Errorf("one run has the IDs %x and %x, and another has %x", first, second, foreign)
	}
}

// Some ties go to the lower ID, and one node must not win them in every queue.
func TestOrderOfRunsVaries(t *testing.T) {
	varied := 0
	for range 100 {
		a, b, orders := newIDSource(), newIDSource(), map[bool]bool{}
		for range 16 {
			orders[a() < b()] = true
		}
		varied += len(orders) - 1
	}
	if varied < 50 {
		t.Errorf("only %d of 100 pairs of nodes have different orders in their queues", varied)
	}
}
