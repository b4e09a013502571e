package sessionlog

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node dies after submitting a checkpoint, while an earlier change is still queued. The
// checkpoint must not take effect, because it would skip the message in that change and lose it.
func TestCheckpointWaitsForTheChangesBeforeIt(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	position := func(offset int64) []store.Position { return []store.Position{{Queue: 1, Offset: offset}} }
	a.delaying = true
	a.change(store.Change{Kind: store.Progress, Client: "c", Follows: true, Cursor: position(5)})
	a.change(store.Change{Kind: store.Send2, Client: "c", Inflight: []store.Inflight{{PacketID: 1, QoS: 2, At: position(50)[0]}}})
	a.change(store.Change{Kind: store.Checkpoint, Cursor: position(100)})
	w.now = w.now.Add(time.Second)
	a.c.Tick()
	a.release()
	a.paused = true
	for range 10 {
		w.tick()
	}
	s, err := b.c.Load("c")
	if err != nil || s == nil {
		t.Fatalf("%+v, %v", s, err)
	}
	if !slices.Equal(s.Cursor, position(5)) || s.Inflight != nil {
		t.Errorf("the session resumes at %v with %v in flight, but the message at 50 was never delivered", s.Cursor, s.Inflight)
	}
}

// A checkpoint is delayed until the changes before it have been read back, and the newest
// checkpoint wins in the end.
func TestCheckpointGenerations(t *testing.T) {
	var v checkpointBuffer
	at := func(n int64) []store.Position { return []store.Position{{Offset: n}} }
	expect := func(step string, want int64) {
		t.Helper()
		if got := v.current; (want == 0 && got != nil) || (want != 0 && !slices.Equal(got, at(want))) {
			t.Errorf("%s: the current checkpoint is %v, want %d", step, got, want)
		}
	}
	v.set(at(1))
	expect("no change is in flight", 1)
	one := v.addChange()
	v.set(at(2))
	two := v.addChange()
	v.set(at(3))
	v.set(at(4))
	expect("the first change is in flight", 1)
	v.finishChange(one)
	expect("the first change was read back", 2)
	three := v.addChange()
	v.finishChange(two)
	expect("the second change was read back", 4)
	v.set(at(5))
	expect("the third change is in flight", 4)
	v.finishChange(three)
	expect("all changes were read back", 5)
}

// A checkpoint moves past the messages that a Progress change lists, so MaxPending must not refuse
// that change. The changes of one session replace each other instead.
func TestProgressBeyondMaxPending(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	position := func(offset int64) []store.Position { return []store.Position{{Queue: 1, Offset: offset}} }
	a.change(store.Change{Kind: store.Progress, Client: "c", Follows: true, Cursor: position(5)}).settled(w).mustSucceed(t)

	a.c.opts.MaxPending = 1
	var pending []int64
	var unacknowledged []store.Inflight
	for offset := range int64(5) {
		unacknowledged = []store.Inflight{{PacketID: 1, QoS: 1, At: position(50 + offset)[0]}}
		a.c.Change(&store.Change{Kind: store.Progress, Client: "c", Follows: true, Cursor: position(60), Inflight: unacknowledged}, nil, 0)
		pending = append(pending, a.c.pendingBytes)
	}
	if pending[4] != pending[1] {
		t.Errorf("the pending bytes keep growing: %v", pending)
	}
	a.change(store.Change{Kind: store.Checkpoint, Cursor: position(100)})
	w.tick()
	w.tick()
	if a.c.pendingBytes != 0 {
		t.Errorf("%d bytes are still pending", a.c.pendingBytes)
	}

	a.paused = true
	for range 10 {
		w.tick()
	}
	s, err := b.c.Load("c")
	if err != nil || s == nil {
		t.Fatalf("%+v, %v", s, err)
	}
	if !slices.Equal(s.Cursor, position(100)) || !slices.Equal(s.Inflight, unacknowledged) {
		t.Errorf("the session resumes at %v with %v in flight, want %v and %v", s.Cursor, s.Inflight, position(100), unacknowledged)
	}
}
