package sessionlog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// If a node leaves while one of its heartbeats is in flight, its fence takes effect immediately,
// without waiting for the heartbeat timeout.
func TestLeaveWithHeartbeatInFlight(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.delaying = true
	w.now = w.now.Add(time.Second)
	a.c.Tick()
	if len(a.delayed) == 0 {
		t.Fatal("no heartbeat is in flight")
	}
	a.c.Leave()
	a.release()
	w.settle()
	mustOwnNothing(t, b, "c")
	if n := b.c.stats.Fences.Load(); n != 0 {
		t.Errorf("the other node appended %d fences, want 0", n)
	}
}

// A node's own fence also takes effect immediately if its very first heartbeat is still in flight.
func TestLeaveWithFirstHeartbeatInFlight(t *testing.T) {
	w := newWorld(t, 1)
	a := w.start(vfs.NewMem())
	w.mustConnect(a, "c")
	a.delaying = true
	a.c.Tick()
	a.c.Leave()
	a.release()
	w.settle()
	mustOwnNothing(t, w.nodes[0], "c")
}

// After Leave, a node appends no more heartbeats under any ID.
func TestNoHeartbeatAfterLeave(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	a.c.Leave()
	w.settle()
	a.delaying = true
	for range 5 {
		w.tick()
	}
	if len(a.delayed) != 0 {
		t.Errorf("the node appended %d records after Leave", len(a.delayed))
	}
}

func mustOwnNothing(t *testing.T, n *node, client string) {
	t.Helper()
	if h, err := n.c.headOf(client); err != nil || h.owner != 0 {
		t.Fatalf("%s: %+v, %v", client, h, err)
	}
}
