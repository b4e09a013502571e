package sessionlog

import (
	"errors"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A takeover has begun: the new node waits, and the old one is closing its connection.
func TestInterruptedHandoff(t *testing.T) {
	var (
		w         *world
		old, next *node
		got       *connectResult
		q         int
	)
	run := func(name string, test func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			w = newWorld(t, 3)
			old, next, q = w.nodes[0], w.nodes[1], QueueOf("c", worldQueues)
			w.mustConnect(old, "c")
			got = next.connect("c", store.Change{Expiry: 1000})
			w.settle()
			test(t)
		})
	}
	// loseLastRecord leaves n as the only node, and without a copy of the record.
	loseLastRecord := func(n *node, meanwhile func()) {
		for _, other := range w.nodes {
			other.paused = other != n
		}
		w.log[q] = w.log[q][:len(w.log[q])-1]
		check(w.t, n.c.Rebuild(q, 0, true))
		meanwhile()
		w.settle()
		check(w.t, n.c.Begin(q))
	}

	run("the connect record is lost", func(t *testing.T) {
		var end *changeResult
		loseLastRecord(old, func() { end = old.change(detach("c", 3)) })
		end.settled(w).mustSucceed(t)
		if s, err := old.c.LoadOffline("c"); err != nil || s == nil || !slices.Equal(s.Cursor, at7(3)) {
			t.Errorf("the session is %+v, %v", s, err)
		}
	})
	run("the final record is lost", func(t *testing.T) {
		old.change(detach("c", 3)).settled(w).mustSucceed(t)
		loseLastRecord(next, func() {})
		next.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	})
	run("the new node is fenced", func(t *testing.T) {
		w.append(q, next.c.OwnFence(q))
		w.settle()
		if !errors.Is(got.err, store.ErrTakenOver) {
			t.Errorf("got %+v", got)
		}
	})
	run("the new node misses another takeover", func(t *testing.T) {
		w.reread(next, func() { w.nodes[2].connect("c", store.Change{Expiry: 1000}) })
		if !errors.Is(got.err, store.ErrTakenOver) {
			t.Errorf("got %+v", got)
		}
	})
	run("the new node misses the handoff", func(t *testing.T) {
		w.reread(next, func() { old.change(detach("c", 3)) })
		if got.old == nil || !slices.Equal(got.old.Cursor, at7(3)) {
			t.Errorf("got %+v", got)
		}
	})
	run("a deletion does not replace the handoff", func(t *testing.T) {
		end := old.change(detach("c", 3))
		old.change(store.Change{Kind: store.Remove, Client: "c"}).mustFail(t, store.ErrTakenOver)
		end.settled(w).mustSucceed(t)
	})
	run("another record overtakes the final one", func(t *testing.T) {
		w.nodes[2].c.WillSent("c", 1, nil)
		old.change(detach("c", 3)).settled(w).mustSucceed(t)
		if got.old == nil || !slices.Equal(got.old.Cursor, at7(3)) {
			t.Errorf("got %+v", got)
		}
	})
	run("a third node does not wait for a dead one", func(t *testing.T) {
		w.append(q, old.c.OwnFence(q))
		third := w.nodes[2].connect("c", store.Change{Expiry: 1000})
		old.paused = true
		w.settle()
		if third.old == nil || !third.old.UncleanDisconnect {
			t.Errorf("got %+v", third)
		}
	})
	run("the client returns to the old node", func(t *testing.T) {
		back := old.connect("c", store.Change{Expiry: 1000})
		w.settle()
		if back.old == nil || back.err != nil || !errors.Is(got.err, store.ErrTakenOver) {
			t.Errorf("the old node got %+v, and the other one %+v", back, got)
		}
	})
}

// A snapshot skips both a node's connect record and its fence. The node cannot tell what became of
// the CONNECT, so it refuses it, withdraws its will, and continues under a new ID.
func TestSnapshotSkipsOwnRecords(t *testing.T) {
	w := newWorld(t, 2)
	n, other := w.nodes[0], w.nodes[1]
	q := n.c.queueOf("c")
	n.paused = true
	got := n.connect("c", store.Change{Expiry: 1000, Will: willOf(1, 0)})
	w.advance(10)
	w.takeSnapshots(other)

	check(t, errors.Join(n.c.Rebuild(q, 1, true), n.c.Seek(q, int64(len(w.log[q])))))
	n.paused = false
	w.settle()
	check(t, n.c.Begin(q))
	w.settle()
	if !errors.Is(got.err, store.ErrUnavailable) {
		t.Errorf("got %+v", got)
	}
	w.advance(2)
	w.wantPending()
	w.mustConnect(n, "c")
}
