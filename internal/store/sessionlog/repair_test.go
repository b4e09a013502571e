package sessionlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The log is deleted while nodes are running, and one node restarts before it has restored
// anything. All sessions are still restored unchanged.
func TestLogIsRemoved(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	for i := range 20 {
		client := fmt.Sprint("c", i)
		w.mustConnect(a, client)
		a.change(subscribe(client, "f")).settled(w).mustSucceed(t)
		a.change(detach(client, int64(i))).settled(w).mustSucceed(t)
	}
	w.log = make([][]Entry, worldQueues)
	b.stop(t)
	for q := range worldQueues {
		check(t, a.c.Rebuild(q, 0, false))
	}
	a.stop(t)
	a = w.open(a.fs)
	for q := range worldQueues {
		if next, bookmark := a.c.Next(q); next != 0 || bookmark != nil {
			t.Errorf("queue %d: Next = %d with bookmark %q", q, next, bookmark)
		}
		check(t, a.c.Begin(q))
	}
	w.tick()
	fresh := w.start(vfs.NewMem())
	for i := range 20 {
		s := w.mustConnect(fresh, fmt.Sprint("c", i))
		if s == nil || len(s.Subscriptions) != 1 || len(s.Cursor) != 1 || s.Cursor[0].Offset != int64(i) {
			t.Errorf("c%d: %+v", i, s)
		}
	}
}

// A client that connects before its session has been restored still gets the session.
func TestConnectBeforeRepair(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(detach("c", 7)).settled(w).mustSucceed(t)
	q := a.c.queueOf("c")
	w.log[q] = nil
	check(t, a.c.Rebuild(q, 0, false))
	got := a.connect("c", store.Change{Expiry: 1000})
	check(t, a.c.Begin(q))
	w.settle()
	if !got.done || got.err != nil || got.old == nil || len(got.old.Cursor) != 1 {
		t.Errorf("connect: done %v, session %+v, error %v", got.done, got.old, got.err)
	}
}

// A fence invalidates the state record that is in flight. The node must send it again before the
// connect record of a waiting client, which would otherwise start an empty session.
func TestFenceDuringRepair(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(detach("c", 7)).settled(w).mustSucceed(t)
	q := a.c.queueOf("c")
	w.log[q] = nil
	check(t, a.c.Rebuild(q, 0, false))

	a.delaying = true
	check(t, a.c.Begin(q))
	got := a.connect("c", store.Change{Expiry: 1000})
	w.append(q, a.c.OwnFence(q))
	a.release()
	w.settle()
	if !got.done || got.err != nil || got.old == nil || len(got.old.Cursor) != 1 {
		t.Errorf("connect: done %v, session %+v, error %v", got.done, got.old, got.err)
	}
}

// A node with an older state may restore it first. Another node's newer state must still win.
func TestNewestStateWins(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.change(detach("c", 1)).settled(w).mustSucceed(t)
	b.paused = true
	w.now = w.now.Add(time.Second)
	w.mustConnect(a, "c")
	a.change(detach("c", 2)).settled(w).mustSucceed(t)
	q := a.c.queueOf("c")
	w.log[q] = nil
	b.paused = false
	check(t, a.c.Rebuild(q, 0, false))
	check(t, b.c.Rebuild(q, 0, false))
	check(t, b.c.Begin(q)) // the node with the older state goes first
	w.settle()
	check(t, a.c.Begin(q))
	for range 5 {
		w.tick()
	}
	w.mustAgree("c")
	if s, err := b.c.Load("c"); err != nil || s == nil || s.Cursor[0].Offset != 2 {
		t.Errorf("%+v, %v", s, err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
