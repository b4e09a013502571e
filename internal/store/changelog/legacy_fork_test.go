package changelog

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that a late state has misled appends a state of its own, and nobody writes of the name any more.
func TestForkEndsWithoutFurtherRecords(t *testing.T) {
	w, knows, begins := leaveLateState(t)
	w.run()
	w.appendState(begins, "c", false)
	w.settle()
	w.start(knows.fs)
	for range 2 * listenTime / time.Second {
		w.run()
	}
	w.sameEverywhere("c")
	if s := w.owns(begins, "c"); s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("the session is %+v", s)
	}
}

// startFork has two nodes both own "c". The one that has read less has taken the other's connect for nothing.
func startFork(t *testing.T) (w *world, knows, begins *node) {
	t.Helper()
	w = newLegacyWorld(t, 1)
	knows, begins = w.nodes[0], w.startBehindAll()
	for range listenTime/time.Second + 1 {
		w.run()
	}
	w.owns(begins, "c")
	q := knows.c.queueOf("c")
	knows.connect("c", store.Change{Clean: true, Expiry: 1000})
	check(t, begins.c.Read(q, nil, int64(len(w.log[q])), nil))
	w.settle()
	for _, filter := range []string{"a", "b"} { // by turns, so no base of begins is above the last record of knows
		knows.change(subscribe("c", filter))
		begins.change(subscribe("c", "lost/"+filter))
		w.settle()
	}
	return w, knows, begins
}

// hasOneBranch demands that all nodes have the session of the node that has read more, with so many subscriptions.
func (w *world) hasOneBranch(begins *node, subscriptions int) {
	w.t.Helper()
	w.sameEverywhere("c")
	if begins.c.Stats().Forks.Load() == 0 || w.nodes[0].c.Stats().Forks.Load() != 0 {
		w.t.Error("the fork is not counted on the node that lost its changes alone")
	}
	s, err := begins.c.Load("c")
	if err != nil || s == nil || len(s.Subscriptions) != subscriptions || s.Subscriptions[0].Filter != "a" {
		w.t.Errorf("the session is %+v: %v", s, err)
	}
	if len(begins.taken) != 1 {
		w.t.Errorf("the node on the other branch was told to end %q", begins.taken)
	}
}

func TestForkEndsWhenBothNodesWrite(t *testing.T) {
	w, _, begins := startFork(t)
	w.run()
	w.hasOneBranch(begins, 2)
}

// The state stands behind a further record of one branch, and so counts only on the other.
func TestForkEndsAfterAStateThatIsLate(t *testing.T) {
	t.Run("for its writer", func(t *testing.T) {
		w, knows, begins := startFork(t)
		knows.change(subscribe("c", "c"))
		w.run()
		w.run()
		w.hasOneBranch(begins, 3)
	})
	t.Run("for the other node", func(t *testing.T) {
		w, _, begins := startFork(t)
		begins.change(subscribe("c", "lost/c"))
		w.run()
		w.run()
		w.hasOneBranch(begins, 2)
	})
}

func TestSecondCopyOfAStateThatEndedAForkUndoesNothing(t *testing.T) {
	w, knows, begins := startFork(t)
	knows.held = true
	w.run()
	copies := knows.back
	knows.release()
	w.settle()
	knows.change(subscribe("c", "c"))
	knows.back = copies
	knows.release()
	w.settle()
	w.hasOneBranch(begins, 3)
}

// A node of an earlier version passes over the second base. While it lives, all do.
func TestForkBesideAnEarlierVersion(t *testing.T) {
	w, knows, begins := startFork(t)
	earlier := record{kind: kindBeat, node: 4711, seq: 1, base: none, name: nodeName(4711)}
	w.append(knows.c.queueOf("c"), earlier.append(nil))
	w.run()
	if len(begins.taken) > 0 {
		t.Error("the second base has counted")
	}
}

func TestSecondBaseAsItIsStored(t *testing.T) {
	const plain = "\x04head\x04dump"
	r := record{kind: kindState, body: []byte(plain + "\x0e\xd0\x0f")}
	if on, ok := r.secondBase(); !ok || on.base != 7 || on.at != 1000 {
		t.Errorf("the second base is %d at %d: %v", on.base, on.at, ok)
	}
	r.body = []byte(plain)
	if _, ok := r.secondBase(); ok {
		t.Error("a state of an earlier version has a second base")
	}
}
