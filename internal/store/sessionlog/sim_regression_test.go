package sessionlog

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file runs short, fixed scenarios on the simulation, for cases that seeds rarely reach.

// Close fails a handoff that is still pending.
func TestCloseDuringHandoff(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	a.delaying = true
	final := a.change(detach("c", 3))
	a.stop(t)
	final.mustFail(t, store.ErrClosed)
}

// A node that dies before its first heartbeat is stored must not keep its client IDs forever.
func TestNodeDiesBeforeFirstHeartbeat(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	var r record
	connect := w.connectRecord(a, "c")
	if err := r.parse(connect.record); err != nil {
		t.Fatal(err)
	}
	r.node = 4711
	w.append(connect.q, r.append(nil))
	for range 8 {
		w.tick()
	}
	if h, err := a.c.headOf("c"); err != nil || h.owner != 0 {
		t.Fatalf("%+v, %v", h, err)
	}
}

// connectRecord returns the connect record that a node would append for client.
func (w *world) connectRecord(n *node, client string) pendingAppend {
	n.delaying = true
	n.connect(client, store.Change{Expiry: 1000})
	r := n.delayed[0]
	n.c.Abandon(client)
	n.delayed, n.delaying = nil, false
	return r
}

// The end of a refused connection must not remove another principal's session.
func TestEndOfRefusedConnection(t *testing.T) {
	w := newWorld(t, 2)
	w.mustConnect(w.nodes[0], "c")
	w.nodes[0].change(detach("c", 3))
	w.settle()
	w.nodes[1].c.Announce("c", "thief")
	w.settle()
	removed := w.nodes[1].change(store.Change{Kind: store.Remove, Client: "c"})
	w.settle()
	removed.mustSucceed(t)
	if s, err := w.nodes[0].c.Load("c"); err != nil || s == nil {
		t.Fatalf("%+v, %v", s, err)
	}
}

// A record that is truncated before any node has read it is appended again.
func TestLostBeforeItWasRead(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	x := a.connect("c", store.Change{Expiry: 1000})
	q := a.c.queueOf("c")
	w.log[q] = w.log[q][:len(w.log[q])-1]
	w.tick()
	w.tick()
	if !x.done || x.err != nil {
		t.Fatalf("%+v", x)
	}
}

// A duplicate of a refused connect record is accepted, because the session has expired in the
// meantime. Its writer then releases the client ID.
func TestRefusedConnectAcceptedLater(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	d := detach("c", 3)
	d.Expiry, d.ExpiresAt = 5, w.now.Add(5*time.Second).UnixMilli()
	ended := a.change(d)
	w.settle()
	ended.mustSucceed(t)
	q := b.c.queueOf("c")
	at := len(w.log[q])
	b.c.Announce("c", "thief")
	w.settle()
	if len(b.taken) != 1 {
		t.Fatal("the connection was not refused")
	}
	w.now = w.now.Add(6 * time.Second)
	w.append(q, w.log[q][at].Data)
	w.settle()
	removed := b.change(store.Change{Kind: store.Remove, Client: "c"})
	w.settle()
	removed.mustSucceed(t)
	mustOwnNothing(t, a, "c")
}

// A node owns a session through an abandoned CONNECT, and another principal's connection is refused
// and ends on the same node. The node must release the session without removing it.
func TestEndOfRefusedConnectionOnOwner(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	a.paused = true
	a.connect("c", store.Change{Expiry: 1000})
	a.c.Abandon("c")
	a.c.Announce("c", "thief")
	removed := a.change(store.Change{Kind: store.Remove, Client: "c"})
	a.paused = false
	w.settle()
	removed.mustSucceed(t)
	if len(a.taken) != 1 {
		t.Errorf("Taken was called %d times for the refused connection, want 1", len(a.taken))
	}
	if s, err := a.c.Load("c"); err != nil || s == nil {
		t.Errorf("%+v, %v", s, err)
	}
	mustOwnNothing(t, a, "c")
}

// A state record sent for repair is appended again if it is truncated before being read, even if
// earlier records are truncated with it.
func TestRepairIsLostBeforeItWasRead(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	q := a.c.queueOf("c")
	before := len(w.log[q])
	w.mustConnect(a, "c")
	lost := len(w.log[q])
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	w.truncate(q, lost)
	w.log[q] = w.log[q][:lost] // no node has read the repair records
	w.tick()
	w.truncate(q, lost)
	w.truncate(q, before)
	for range 4 {
		w.tick()
	}
	for _, n := range w.nodes {
		if s, err := n.c.Load("c"); err != nil || s == nil || len(s.Cursor) != 1 {
			t.Errorf("%+v, %v", s, err)
		}
	}
	mustOwnNothing(t, a, "c")
}

// truncate removes the records of queue q from the given offset onward. All nodes then rebuild
// their views and append the states that the log lacks.
func (w *world) truncate(q, lost int) {
	w.t.Helper()
	w.log[q] = w.log[q][:lost]
	w.now = w.now.Add(time.Millisecond)
	for _, n := range w.nodes {
		if err := n.c.Rebuild(q, 0, false); err != nil {
			w.t.Fatal(err)
		}
	}
	w.readAgain(q)
}

// readAgain lets all nodes read queue q to its end after Rebuild.
func (w *world) readAgain(q int) {
	w.t.Helper()
	end := int64(len(w.log[q]))
	for _, n := range w.nodes {
		if err := n.c.Read(q, w.log[q][:end], end, nil); err != nil {
			w.t.Fatal(err)
		}
		if err := n.c.Begin(q); err != nil {
			w.t.Fatal(err)
		}
	}
}

// A node rereads its queue and finds another node's connect record after its own. Its client must
// not get a CONNACK.
func TestTakeoverDuringReread(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.paused = true
	x := a.connect("c", store.Change{Expiry: 1000})
	w.settle()
	b.connect("c", store.Change{Expiry: 1000, Clean: true})
	w.settle()
	q := a.c.queueOf("c")
	w.truncate(q, len(w.log[q]))
	if !errors.Is(x.err, store.ErrTakenOver) {
		t.Errorf("connect result: %+v, want ErrTakenOver", x)
	}
}

// Changes that a node makes while another node owns the client are not retried after that ownership
// ends.
func TestChangesWhileAnotherNodeOwns(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(b, "c")
	a.delaying = true
	first, second := a.change(subscribe("c", "f")), a.change(subscribe("c", "g"))
	b.change(detach("c", 3)).settled(w).mustSucceed(t)
	a.release()
	w.settle()
	first.mustFail(t, store.ErrTakenOver)
	second.mustFail(t, store.ErrTakenOver)
}
