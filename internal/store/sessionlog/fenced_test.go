package sessionlog

import (
	"encoding/binary"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The removal of an expired session is in flight when the client reconnects and the node is fenced.
// The removal must not end the client's new connection.
func TestFencedWithRemoveInFlight(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(detach("c", 3))
	w.settle()

	a.delaying = true
	removed := a.change(store.Change{Kind: store.Remove, Client: "c"})
	x := a.connect("c", store.Change{Expiry: 1000})
	a.paused = true
	for range 9 {
		w.tick()
	}
	if w.nodes[1].c.stats.Fences.Load() == 0 {
		t.Fatal("the node was not fenced")
	}
	a.paused, a.delaying, a.delayed = false, false, nil // the in-flight records are lost
	w.settle()
	for range 5 {
		w.tick()
	}
	removed.mustFail(t, store.ErrTakenOver)
	if !x.done || x.err != nil || x.old == nil {
		t.Fatalf("connect: done %v, session %+v, error %v", x.done, x.old, x.err)
	}
	if h, err := a.c.headOf("c"); err != nil || h.owner != a.c.local[a.c.queueOf("c")].nodeID {
		t.Fatalf("the node does not own the client: %+v, %v", h, err)
	}
}

// A CONNECT arrives while its node is applying the batch that contains its own fence. A second
// connect record would resume the session of the first one, and make its will due.
func TestConnectWhileReadingOwnFence(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	q := a.c.queueOf("c")
	a.paused = true
	w.append(q, a.c.OwnFence(q))
	b.c.opts.Status = func() []byte { return []byte("status") }
	w.tick()

	// The callback stands in for a client's goroutine, which does not wait for the reader.
	var got *connectResult
	oldID := a.c.nodeID(q)
	a.c.opts.PeerStatus = func(uint64, uint64, []byte) {
		if got == nil && a.c.nodeID(q) != oldID {
			got = a.connect("c", store.Change{Expiry: 1000, Will: willOf(1, 0)})
		}
	}
	a.paused = false
	w.settle()
	if got == nil || !got.done || got.err != nil || got.old != nil {
		t.Errorf("got %+v, want a new session", got)
	}
	w.wantPending()
}

// A fence names a node with the same field in which other records name their client.
func TestClientIDThatEqualsANodeID(t *testing.T) {
	w := startWorld(&world{t: t, ids: binary.BigEndian.Uint64([]byte("client-0"))}, 1)
	n := w.nodes[0]
	for { // draws new IDs until one belongs to its own queue
		for q := range worldQueues {
			if client := nodeKey(n.c.nodeID(q)); n.c.queueOf(client) == q {
				before := n.c.LastFence()
				w.mustConnect(n, client)
				if n.c.LastFence() != before {
					t.Error("the client has fenced its node")
				}
				return
			}
			w.append(q, n.c.OwnFence(q))
		}
		w.settle()
	}
}
