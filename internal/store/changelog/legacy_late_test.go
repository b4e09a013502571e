package changelog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// leaveLateState has the owner of "c" answer the node begins too late, and die. The node knows, which could judge that, is stopped.
func leaveLateState(t *testing.T) (w *world, knows, begins *node) {
	t.Helper()
	w = newLegacyWorld(t, 2)
	writer, knows := w.nodes[0], w.nodes[1]
	w.owns(writer, "c")
	begins = w.startBehindAll()
	knows.stop(t)
	writer.held = true
	writer.change(subscribe("c", "f"))
	begins.connect("c", store.Change{Expiry: 1000})
	begins.c.Abandon("c")
	w.settle()
	writer.release()
	writer.stop(t)
	w.settle()
	return w, knows, begins
}

// The writer of a late answer dies before it has read that. Another node appends the state, also one that reads the answer while it starts.
func TestWriterOfALateStateDies(t *testing.T) {
	w, knows, begins := leaveLateState(t)
	w.start(knows.fs)
	for range 10 {
		w.run()
	}
	w.sameEverywhere("c")
	if s := w.owns(begins, "c"); s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("the session is %+v", s)
	}
}

// A node has built on a late answer, and the owner has written behind that. The node learns from a state whose base it took for void.
func TestOwnerIsAheadOfAMistakenNode(t *testing.T) {
	w := newLegacyWorld(t, 1)
	owner := w.nodes[0]
	w.owns(owner, "c")
	begins := w.startBehindAll()
	owner.held = true
	owner.change(subscribe("c", "f"))
	begins.connect("c", store.Change{Expiry: 1000})
	w.settle()
	change, answer := owner.back[0], owner.back[1]
	owner.back = nil
	w.append(change.q, change.record)
	w.read(owner)
	owner.change(subscribe("c", "g"))
	owner.deaf = true
	w.append(answer.q, answer.record)
	w.settle()
	owner.release()
	owner.deaf = false
	w.settle()
	w.sameEverywhere("c")
}

// A node builds on a late answer whose writer lives, and does not read. Another node tells it the state.
func TestMisledNodeIsTold(t *testing.T) {
	w := newLegacyWorld(t, 2)
	writer, knows := w.nodes[0], w.nodes[1]
	w.owns(writer, "c")
	begins := w.startBehindAll()
	for range listenTime / time.Second {
		w.run()
	}
	writer.deaf, knows.held = true, true
	writer.change(subscribe("c", "f"))
	w.appendState(writer, "c", false)
	w.settle()
	knows.back, knows.held = nil, false // its answer to the question about the change is lost
	begins.connect("c", store.Change{Expiry: 1000})
	w.settle()
	w.run()
	w.sameEverywhere("c")
}

// startBehindOutdatedState has the first node die while the second one's state of name is on its way. The log is dropped up to that state, the fence included, and a new node reads it.
func (w *world) startBehindOutdatedState(name string) *node {
	w.t.Helper()
	dead, writer := w.nodes[0], w.nodes[1]
	writer.held = true
	w.appendState(writer, name, false)
	state := writer.back[0]
	writer.back, writer.held = nil, false
	dead.stop(w.t)
	for writer.c.Stats().Fences.Load() == 0 {
		w.run()
	}
	w.dropAll()
	w.skip(writer)
	w.append(state.q, state.record)
	for range 10 {
		w.run()
	}
	return w.start(vfs.NewMem())
}

// A state names a node that was fenced before the state was stored. A new node that has not read the fence still has what the others have.
func TestStateNamesADeadNode(t *testing.T) {
	t.Run("as the owner of a session", func(t *testing.T) {
		w := newLegacyWorld(t, 2)
		w.owns(w.nodes[0], "c")
		w.startBehindOutdatedState("c")
		w.sameEverywhere("c")
	})
	t.Run("as the last member of a group", func(t *testing.T) {
		w := newLegacyWorld(t, 2)
		w.sharers(t, 1)
		begins := w.startBehindOutdatedState(shareName(jobs))
		for _, n := range []*node{w.nodes[1], begins} {
			if part := (&sharer{n: n}).part(t); part != nil {
				t.Errorf("the group has not ended: %+v", part)
			}
		}
		w.sameEverywhere(shareName(jobs))
	})
}
