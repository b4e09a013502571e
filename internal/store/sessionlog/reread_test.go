package sessionlog

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// reread makes n read the queue of client "c" again, and calls meanwhile before it starts.
func (w *world) reread(n *node, meanwhile func()) {
	w.t.Helper()
	q := n.c.queueOf("c")
	check(w.t, n.c.Rebuild(q, 0, false))
	n.paused = true
	meanwhile()
	n.paused = false
	w.settle()
	check(w.t, n.c.Begin(q))
	w.settle()
}

func TestWorkThatWaitsForAReread(t *testing.T) {
	t.Run("a change is written if nothing was missed", func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)
		first, second := n.change(subscribe("c", "f")), n.change(subscribe("c", "g"))
		w.reread(n, func() {})
		first.mustSucceed(t)
		second.mustSucceed(t)
	})

	t.Run("a client that has moved is disconnected", func(t *testing.T) {
		w := newWorld(t, 2)
		n, other := w.nodes[0], w.nodes[1]
		w.mustConnect(n, "c")
		var got *connectResult
		w.reread(n, func() { got = other.connect("c", store.Change{Expiry: 1000}) })
		if !slices.Equal(n.taken, []string{"c"}) {
			t.Fatalf("Taken calls: %q", n.taken)
		}
		n.change(detach("c", 3)).settled(w).mustSucceed(t)
		if got.old == nil || !slices.Equal(got.old.Cursor, at7(3)) {
			t.Errorf("the new owner got %+v", got.old)
		}
	})

	t.Run("a rejected CONNECT is retried", func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)
		w.appendRaw(n, kindWill, "c", nil)
		got := n.connect("c", store.Change{Expiry: 1000})
		w.reread(n, func() {})
		if got.err != nil || got.old == nil {
			t.Errorf("got %+v", got)
		}
	})

	t.Run("a CONNECT that was lost with its base is retried", func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)
		got := n.connect("c", store.Change{Expiry: 1000})
		w.log[n.c.queueOf("c")] = nil
		w.reread(n, func() {})
		if got.err != nil || got.old == nil {
			t.Errorf("got %+v", got)
		}
	})

	t.Run("a fence also ends a connection whose session is restored", func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		q := n.c.queueOf("c")
		w.mustConnect(n, "c")
		w.log[q] = nil
		var late *changeResult
		w.reread(n, func() {
			w.append(q, n.c.OwnFence(q))
			late = n.change(subscribe("c", "f"))
		})
		late.mustFail(t, store.ErrTakenOver)
		if len(n.taken) != 1 {
			t.Errorf("Taken calls: %q", n.taken)
		}
	})

	t.Run("a CONNECT does not bring an older state back", func(t *testing.T) {
		w := newWorld(t, 2)
		n, other := w.nodes[0], w.nodes[1]
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)
		var got *connectResult
		w.reread(n, func() {
			w.pass(time.Second)
			w.mustConnect(other, "c")
			other.change(detach("c", 2)).settled(w).mustSucceed(t)
			got = n.connect("c", store.Change{Expiry: 1000})
		})
		if got.old == nil || !slices.Equal(got.old.Cursor, at7(2)) {
			t.Errorf("got %+v", got.old)
		}
	})

	t.Run("a fence does not block the next CONNECT", func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		w.mustConnect(n, "c")
		w.reread(n, func() { w.append(n.c.queueOf("c"), n.c.OwnFence(n.c.queueOf("c"))) })
		n.change(detach("c", 3)).settled(w).mustSucceed(t)
		if w.mustConnect(n, "c") == nil || len(n.taken) != 1 {
			t.Errorf("the session is gone, or its first connection stayed: %q", n.taken)
		}
	})
}

// The log loses the newest record of a session, whose offset is then reused or not reached again.
func TestRepairComparesTimesBeforeOffsets(t *testing.T) {
	for _, logIsNewer := range []bool{false, true} {
		w := newWorld(t, 2)
		n, other := w.nodes[0], w.nodes[1]
		q := n.c.queueOf("c")
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)
		kept := len(w.log[q])

		other.paused = true
		w.advance(3)
		w.mustConnect(n, "c")
		n.change(detach("c", 2)).settled(w).mustSucceed(t)
		w.log[q] = w.log[q][:kept]
		other.paused = false

		want := at7(2)
		w.reread(n, func() {
			if logIsNewer {
				w.pass(time.Second)
				w.mustConnect(other, "c")
				other.change(detach("c", 3)).settled(w).mustSucceed(t)
				want = at7(3)
			}
		})
		if s, err := other.c.Load("c"); err != nil || s == nil || !slices.Equal(s.Cursor, want) {
			t.Errorf("got %+v, %v; want the cursor %v", s, err, want)
		}
	}
}

// A new node starts over right after it has loaded a snapshot. That state is older than the log,
// and must not revive a session whose deletion the log has forgotten by now.
func TestLoadedSnapshotIsNoSourceOfRepairs(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	old := w.nodes[0]
	q := old.c.queueOf("c0")
	w.advance(firstWindow)
	w.takeSnapshots(old)

	n := w.open(vfs.NewMem())
	readOne := func() (bookmark []byte) {
		next, _ := n.c.Next(q)
		check(t, n.c.Read(q, w.log[q][next:next+1], next+1, []byte("bookmark")))
		_, bookmark = n.c.Next(q)
		return bookmark
	}
	for n.c.stats.SnapshotsLoaded.Load() == 0 {
		readOne()
	}
	// A truncation could still remove the snapshot's end, so the reader must not resume here.
	if bookmark := readOne(); bookmark != nil {
		t.Errorf("got the bookmark %q before the end of the snapshot", bookmark)
	}
	check(t, n.c.Rebuild(q, 0, false))

	n.paused = true
	old.change(store.Change{Kind: store.Remove, Client: "c0"}).settled(w).mustSucceed(t)
	w.pass(time.Hour)
	w.tick()
	n.paused = false
	w.settle()
	check(t, n.c.Begin(q))
	w.settle()
	if s, err := old.c.Load("c0"); err != nil || s != nil {
		t.Errorf("the deleted session is %+v, %v", s, err)
	}
}

// A node that cannot read what it has to restore must stop, or it would serve an empty session.
func TestDamagedSavedStateFailsTheView(t *testing.T) {
	for name, use := range map[string]func(n *node){
		"repair":  func(n *node) { n.c.Tick() },
		"CONNECT": func(n *node) { n.connect("c", store.Change{Expiry: 1000}) },
	} {
		w := newWorld(t, 1)
		n := w.nodes[0]
		q := n.c.queueOf("c")
		w.mustConnect(n, "c")
		n.change(detach("c", 1)).settled(w).mustSucceed(t)

		// The repair stays active, because its record is not read yet.
		w.log[q] = nil
		check(t, errors.Join(n.c.Rebuild(q, 0, false), n.c.Begin(q)))
		for _, key := range []string{"c", "damaged"} {
			check(t, n.c.db.Set(repairKey(uint16(q), key), []byte{0x80}, pebble.NoSync))
		}
		w.settle()
		w.pass(repairInterval)

		use(n)
		if err := n.c.Read(q, nil, 0, nil); err == nil {
			t.Errorf("%s: the node continues", name)
		}
		n.closed = true
		_ = n.c.Close()
	}
}

// A finished repair must leave nothing from which a restart could revive a deleted session.
func TestRepairIsNotRepeated(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(n, "c")
	n.change(detach("c", 1)).settled(w).mustSucceed(t)
	w.log[n.c.queueOf("c")] = nil
	w.reread(n, func() {})
	w.advance(2)
	n.change(store.Change{Kind: store.Remove, Client: "c"}).settled(w).mustSucceed(t)
	w.pass(time.Hour)
	w.tick()

	n.stop(t)
	n = w.start(n.fs)
	w.tick()
	if s, err := n.c.Load("c"); err != nil || s != nil {
		t.Errorf("the deleted session is %+v, %v", s, err)
	}
}

// While a queue is reread, its view describes the past. Nothing may be decided from it.
func TestViewIsNotUsedDuringAReread(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	group := w.sharers(t, 1)[0]
	w.connectWithWill(n, willOf(1, 0), 1000)
	end := detach("c", 1)
	end.ExpiresAt, end.WillAt = w.now.UnixMilli(), w.now.UnixMilli()
	n.change(end).settled(w).mustSucceed(t)
	w.pass(time.Minute)

	for q := range worldQueues {
		check(t, n.c.Rebuild(q, 0, false))
	}
	n.shared = 0
	w.settle()
	for _, isReady := range []bool{false, true} {
		expired, err := n.c.Expired(w.now, 10)
		check(t, err)
		_, shareErr := n.c.Share(jobs, group.seen)
		_, willsErr := n.c.EarlierWills("c")
		_, _, _, statusErr := n.c.WillStatus("c", 1)
		_, _, incomingErr := n.c.IncomingState("c", 1)
		for name, isUsed := range map[string]bool{
			"Expired": len(expired) == 1, "PendingWills": len(n.pendingWills()) == 1, "Shared": n.shared == 1,
			"Share": shareErr == nil, "EarlierWills": willsErr == nil, "WillStatus": statusErr == nil, "IncomingState": incomingErr == nil,
			"CheckComplete": n.c.CheckComplete() == nil, "Chosen": n.c.Chosen("c"), "OwnsPartition": n.c.OwnsPartition(0),
		} {
			if isUsed != isReady {
				t.Errorf("%s uses the view: %t; the view is ready: %t", name, isUsed, isReady)
			}
		}
		if clocks := n.c.Clocks(time.Time{}); len(clocks.Brokers) > 0 {
			t.Errorf("old heartbeats have shown the clocks %+v", clocks)
		}
		for q := range worldQueues {
			check(t, n.c.Begin(q))
		}
	}
}
