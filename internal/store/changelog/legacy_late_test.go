package changelog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// leaveLateState makes the owner of "c" answer the newcomer's state request too late and then die.
// The veteran, which could recognize the late state, has been stopped.
func leaveLateState(t *testing.T) (w *world, veteran, newcomer *node) {
	t.Helper()
	w = newLegacyWorld(t, 2)
	writer, veteran := w.nodes[0], w.nodes[1]
	w.mustConnect(writer, "c")
	newcomer = w.startAfterTrim()
	veteran.stop(t)
	writer.delaying = true
	writer.change(subscribe("c", "f"))
	newcomer.connect("c", store.Change{Expiry: 1000})
	newcomer.c.Abandon("c")
	w.settle()
	writer.release()
	writer.stop(t)
	w.settle()
	return w, veteran, newcomer
}

// The writer of a late state dies before reading it back. Another node appends the correct state,
// even if it reads the late state only during its startup.
func TestWriterOfALateStateDies(t *testing.T) {
	w, veteran, newcomer := leaveLateState(t)
	w.start(veteran.fs)
	for range 10 {
		w.tick()
	}
	w.mustAgree("c")
	if s := w.mustConnect(newcomer, "c"); s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("session = %+v", s)
	}
}

// A node has built on a late state, and the owner has written further records since. The node is
// corrected by a state record whose base it had rejected.
func TestOwnerIsAheadOfAMistakenNode(t *testing.T) {
	w := newLegacyWorld(t, 1)
	owner := w.nodes[0]
	w.mustConnect(owner, "c")
	newcomer := w.startAfterTrim()
	owner.delaying = true
	owner.change(subscribe("c", "f"))
	newcomer.connect("c", store.Change{Expiry: 1000})
	w.settle()
	change, answer := owner.delayed[0], owner.delayed[1]
	owner.delayed = nil
	w.append(change.q, change.record)
	w.read(owner)
	owner.change(subscribe("c", "g"))
	owner.paused = true
	w.append(answer.q, answer.record)
	w.settle()
	owner.release()
	owner.paused = false
	w.settle()
	w.mustAgree("c")
}

// A node builds on a late state whose writer is alive but not reading. A third node supplies the
// correct state.
func TestMisledNodeIsCorrected(t *testing.T) {
	w := newLegacyWorld(t, 2)
	writer, veteran := w.nodes[0], w.nodes[1]
	w.mustConnect(writer, "c")
	newcomer := w.startAfterTrim()
	for range listenTime / time.Second {
		w.tick()
	}
	writer.paused, veteran.delaying = true, true
	writer.change(subscribe("c", "f"))
	w.appendState(writer, "c", false)
	w.settle()
	// lose its answer to the state request that the change triggered
	veteran.delayed, veteran.delaying = nil, false
	newcomer.connect("c", store.Change{Expiry: 1000})
	w.settle()
	w.tick()
	w.mustAgree("c")
}

// startAfterOutdatedState kills the first node while the second node's state record for key is in
// flight. It then trims everything before that record, including the first node's fence, and starts
// a new node.
func (w *world) startAfterOutdatedState(key string) *node {
	w.t.Helper()
	dead, writer := w.nodes[0], w.nodes[1]
	writer.delaying = true
	w.appendState(writer, key, false)
	state := writer.delayed[0]
	writer.delayed, writer.delaying = nil, false
	dead.stop(w.t)
	for writer.c.Stats().Fences.Load() == 0 {
		w.tick()
	}
	w.dropAll()
	w.skip(writer)
	w.append(state.q, state.record)
	for range 10 {
		w.tick()
	}
	return w.start(vfs.NewMem())
}

// A state record names a node that was fenced before the record was stored. A new node that has not
// read the fence must still end up with the same state as the others.
func TestStateNamesADeadNode(t *testing.T) {
	t.Run("as the owner of a session", func(t *testing.T) {
		w := newLegacyWorld(t, 2)
		w.mustConnect(w.nodes[0], "c")
		w.startAfterOutdatedState("c")
		w.mustAgree("c")
	})
	t.Run("as the last member of a group", func(t *testing.T) {
		w := newLegacyWorld(t, 2)
		w.sharers(t, 1)
		newcomer := w.startAfterOutdatedState(shareName(jobs))
		for _, n := range []*node{w.nodes[1], newcomer} {
			if part := (&sharer{n: n}).part(t); part != nil {
				t.Errorf("the group still exists: %+v", part)
			}
		}
		w.mustAgree(shareName(jobs))
	})
}
