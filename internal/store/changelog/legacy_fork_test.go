package changelog

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that was misled by a late state appends a state record of its own. The resulting fork must
// end even though no further records are written for the key.
func TestForkEndsWithoutFurtherRecords(t *testing.T) {
	w, veteran, newcomer := leaveLateState(t)
	w.tick()
	w.appendState(newcomer, "c", false)
	w.settle()
	w.start(veteran.fs)
	for range 2 * listenTime / time.Second {
		w.tick()
	}
	w.mustAgree("c")
	if s := w.mustConnect(newcomer, "c"); s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("session = %+v", s)
	}
}

// startFork creates a fork in which two nodes both own "c", because the newcomer has missed the
// veteran's connect record.
func startFork(t *testing.T) (w *world, veteran, newcomer *node) {
	t.Helper()
	w = newLegacyWorld(t, 1)
	veteran, newcomer = w.nodes[0], w.startAfterTrim()
	for range listenTime/time.Second + 1 {
		w.tick()
	}
	w.mustConnect(newcomer, "c")
	q := veteran.c.queueOf("c")
	veteran.connect("c", store.Change{Clean: true, Expiry: 1000})
	check(t, newcomer.c.Read(q, nil, int64(len(w.log[q])), nil))
	w.settle()
	// the nodes take turns, so that the newcomer never names a base above the veteran's last record
	for _, filter := range []string{"a", "b"} {
		veteran.change(subscribe("c", filter))
		newcomer.change(subscribe("c", "lost/"+filter))
		w.settle()
	}
	return w, veteran, newcomer
}

// mustHaveOneBranch checks that all nodes have the veteran's session, with the given number of
// subscriptions.
func (w *world) mustHaveOneBranch(newcomer *node, subscriptions int) {
	w.t.Helper()
	w.mustAgree("c")
	if newcomer.c.Stats().Forks.Load() == 0 || w.nodes[0].c.Stats().Forks.Load() != 0 {
		w.t.Error("the fork must be counted only on the node that lost its changes")
	}
	s, err := newcomer.c.Load("c")
	if err != nil || s == nil || len(s.Subscriptions) != subscriptions || s.Subscriptions[0].Filter != "a" {
		w.t.Errorf("session = %+v, %v", s, err)
	}
	if len(newcomer.taken) != 1 {
		w.t.Errorf("Taken calls on the node of the losing branch: %q, want one", newcomer.taken)
	}
}

func TestForkEndsWhenBothNodesWrite(t *testing.T) {
	w, _, newcomer := startFork(t)
	w.tick()
	w.mustHaveOneBranch(newcomer, 2)
}

// The state record is stored after another record on one branch, so it is accepted only on the
// other branch.
func TestForkEndsAfterLateState(t *testing.T) {
	t.Run("late for its writer", func(t *testing.T) {
		w, veteran, newcomer := startFork(t)
		veteran.change(subscribe("c", "c"))
		w.tick()
		w.tick()
		w.mustHaveOneBranch(newcomer, 3)
	})
	t.Run("late for the other node", func(t *testing.T) {
		w, _, newcomer := startFork(t)
		newcomer.change(subscribe("c", "lost/c"))
		w.tick()
		w.tick()
		w.mustHaveOneBranch(newcomer, 2)
	})
}

func TestDuplicateOfForkEndingStateIsHarmless(t *testing.T) {
	w, veteran, newcomer := startFork(t)
	veteran.delaying = true
	w.tick()
	copies := veteran.delayed
	veteran.release()
	w.settle()
	veteran.change(subscribe("c", "c"))
	veteran.delayed = copies
	veteran.release()
	w.settle()
	w.mustHaveOneBranch(newcomer, 3)
}

// Earlier versions ignore the second base, so all nodes must ignore it while such a node is alive.
func TestForkWithEarlierVersion(t *testing.T) {
	w, veteran, newcomer := startFork(t)
	earlier := record{kind: kindHeartbeat, node: 4711, seq: 1, base: none, key: nodeKey(4711)}
	w.append(veteran.c.queueOf("c"), earlier.append(nil))
	w.tick()
	if len(newcomer.taken) > 0 {
		t.Error("the second base was accepted")
	}
}

func TestSecondBaseEncoding(t *testing.T) {
	const plain = "\x04head\x04dump"
	r := record{kind: kindState, body: []byte(plain + "\x0e\xd0\x0f")}
	if on, ok := r.secondBase(); !ok || on.base != 7 || on.baseTime != 1000 {
		t.Errorf("secondBase = offset %d, time %d, %v", on.base, on.baseTime, ok)
	}
	r.body = []byte(plain)
	if _, ok := r.secondBase(); ok {
		t.Error("found a second base in a state record of an earlier version")
	}
}
