package sessionlog

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// CaughtUpAt must advance only after Options.Taken has been called for the records before the
// heartbeat, even if they are all read in one batch. Otherwise a caller could continue to serve a
// client that has been taken over.
func TestCaughtUpAtFollowsEffects(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	q := a.c.queueOf("c")
	before := a.c.CaughtUpAt(q)
	if before.IsZero() {
		t.Fatal("no heartbeat was read back")
	}
	var whenTaken time.Time
	a.c.opts.Taken = func(string) { whenTaken = a.c.CaughtUpAt(q) }

	a.paused = true
	b.connect("c", store.Change{Expiry: 1000})
	w.now = w.now.Add(time.Second)
	a.c.Tick() // the heartbeat is stored after the connect record
	heartbeat := w.now
	a.paused = false
	w.read(a)
	if whenTaken != before {
		t.Errorf("CaughtUpAt during Taken = %v, want %v", whenTaken, before)
	}
	if h := a.c.CaughtUpAt(q); h != heartbeat {
		t.Errorf("CaughtUpAt after the read = %v, want %v", h, heartbeat)
	}
}

// After a node is fenced, CaughtUpAt is zero until it has read back a heartbeat with its new ID.
func TestCaughtUpAtAfterFence(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	a.paused = true
	for range 9 {
		w.tick()
	}
	a.paused = false
	w.read(a)
	for q := range worldQueues {
		if h := a.c.CaughtUpAt(q); !h.IsZero() {
			t.Errorf("queue %d: CaughtUpAt = %v, want zero", q, h)
		}
	}
	w.tick()
	for q := range worldQueues {
		if h := a.c.CaughtUpAt(q); h != w.now {
			t.Errorf("queue %d: CaughtUpAt = %v, want %v", q, h, w.now)
		}
	}
}

// A node that lags in reading, as it may after startup on a busy machine, is not fenced. A node
// that reads nothing for a long time is fenced, because clients are waiting for its handoffs.
func TestLaggingReaderIsNotFenced(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.paused = true
	late := func(d time.Duration) {
		for end := w.now.Add(d); w.now.Before(end); {
			w.tick()
			a.c.Tick()
			w.settle()
		}
	}
	late(maxHeartbeatLag - time.Second)
	if n := b.c.stats.Fences.Load(); n != 0 {
		t.Fatalf("the lagging node was fenced %d times", n)
	}
	a.paused = false
	w.settle()
	if h, err := b.c.headOf("c"); err != nil || h.owner != a.c.local[a.c.queueOf("c")].nodeID {
		t.Fatalf("the lagging node no longer owns its client: %+v, %v", h, err)
	}

	a.paused = true
	late(maxHeartbeatLag + 8*time.Second)
	if n := b.c.stats.Fences.Load(); n == 0 {
		t.Error("a node that reads nothing was not fenced")
	}
}

// A node that is blocked while applying records is not fenced, because it repeats its last
// heartbeats.
func TestBusyReaderIsNotFenced(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.paused = true
	a.c.queues[0].readMu.Lock()
	for end := w.now.Add(maxHeartbeatLag - time.Second); w.now.Before(end); {
		w.tick()
		a.c.RepeatHeartbeats()
		w.settle()
	}
	a.c.queues[0].readMu.Unlock()
	if n := b.c.stats.Fences.Load(); n != 0 {
		t.Errorf("the busy node was fenced %d times", n)
	}
}

// A node whose reads take longer than the heartbeat interval still advances CaughtUpAt. Otherwise
// everything that waits for it, such as resuming after a pause, would wait until the log is fast.
func TestCaughtUpAtAdvancesWithSlowReads(t *testing.T) {
	const intervalsPerRead = 3
	w := newWorld(t, 1)
	n := w.nodes[0]
	for round := range 3 {
		began := w.now
		for range intervalsPerRead {
			w.pass(time.Second)
			n.c.Tick()
		}
		w.settle()
		if at := n.c.CaughtUpAt(0); !at.After(began) {
			t.Fatalf("round %d: CaughtUpAt = %v, want a time after %v", round, at, began)
		}
	}
}
