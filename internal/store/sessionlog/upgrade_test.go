package sessionlog

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// upgrade restarts a node as the current version.
func (w *world) upgrade(n *node) *node {
	w.t.Helper()
	n.c.Leave()
	n.stop(w.t)
	w.legacy = false
	return w.start(n.fs)
}

// Each of two legacy nodes has a session that the other lacks, and they disagree about a third.
// The first snapshot reconciles them.
func TestFirstSnapshotHealsForks(t *testing.T) {
	w := newSnapshotWorld(t, 2, true)
	for i, client := range []string{"c1", "c2"} {
		qu := w.nodes[i].c.queues.of(client)
		x := qu.beginTxnLocked()
		x.rec = new(view.Record)
		check(t, errors.Join(qu.saveAndRemove(x, client, keepNothing), qu.commit(x)))
		x.Close()
	}
	x := w.nodes[1].c.queues.of("c3").beginTxnLocked()
	other := detach("c3", 99)
	check(t, errors.Join(x.Change(new(view.Record), &other), x.Apply()))
	x.Close()

	a, b := w.upgrade(w.nodes[0]), w.upgrade(w.nodes[1])
	w.runUntil("both nodes have all sessions", func() bool {
		return a.isSynced() && b.isSynced() && a.c.Sessions() == snapshotClients && b.c.Sessions() == snapshotClients
	})
	w.mustHaveSessions(a)
}

// newTrimmedLegacyWorld returns a legacy cluster whose log has been trimmed completely.
func newTrimmedLegacyWorld(t *testing.T, nodes int) *world {
	t.Helper()
	w := newSnapshotWorld(t, nodes, true)
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	w.legacy = false
	return w
}

func (n *node) isFinalized() bool {
	return n.isSynced() && n.inAllQueues(func(s *snapshots) bool { return s.phase == finalized && s.latest.begin != none })
}

func (w *world) mustRefuse(n *node, texts ...string) {
	w.t.Helper()
	w.mayRefuse = true
	w.runUntil("the node refuses to start", func() bool { return n.closed })
	w.mayRefuse = false
	for _, text := range texts {
		if !strings.Contains(n.refusal.Error(), text) {
			w.t.Errorf("the refusal lacks %q: %v", text, n.refusal)
		}
	}
}

func TestRefusalBesideALegacyNode(t *testing.T) {
	for _, c := range []struct{ trimmed, withView bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			w := newSnapshotWorld(t, 2, true)
			if c.trimmed {
				w = newTrimmedLegacyWorld(t, 2)
			}
			if !c.withView {
				w.nodes[1].fs = vfs.NewMem()
			}
			n := w.upgrade(w.nodes[1])
			w.mustRefuse(n, "upgrade all nodes to 0.3", "stop all old nodes")
			if written := w.countSnapshotRecords(); written != 0 {
				t.Errorf("%d snapshot records were written beside a legacy node", written)
			}
			a, b := w.upgrade(w.nodes[0]), w.start(n.fs)
			w.runUntil("the upgrade is finalized", func() bool { return a.isFinalized() && b.isFinalized() })
			w.mustHaveSessions(b)
		})
	}
}

// The old node has crashed, so nothing in the log says that it is gone. The migration is then
// interrupted in the middle of its reset.
func TestMigrationServesNothingBeforeItsSnapshot(t *testing.T) {
	w := newTrimmedLegacyWorld(t, 1)
	w.tick()
	check(t, w.nodes[0].c.rewriteKeys())
	w.nodes[0].stop(t)
	q := QueueOf("c0", worldQueues)
	end := len(w.log[q])
	n := w.start(vfs.NewMem())
	n.c.Announce("c0", "p")
	w.runUntil("the reset has begun", func() bool { return n.c.queues[q].snapshots.attempt.chunks > 0 })
	if a := n.connect("c0", store.Change{Expiry: 1000}); !errors.Is(a.err, store.ErrUnavailable) {
		t.Errorf("CONNECT during the migration: %+v", a)
	}
	for _, en := range w.log[q][end:] {
		if k := kind(en.Data[1]); k != kindHeartbeat && k != kindSnapshot {
			t.Errorf("the migration appended a record of kind %d", k)
		}
	}
	n.stop(t)
	n = w.start(n.fs)
	w.runUntil("the upgrade is finalized", n.isFinalized)
	w.mustHaveSessions(n)
	w.mustHaveSessions(w.start(vfs.NewMem()))
}

// A migration accepts a late state record that the old nodes rejected, and their next state record
// corrects that guess. The late records of a fenced node must not displace the evidence for it.
func TestMigrationCorrectsAGuessDespiteAFencedNode(t *testing.T) {
	const lateRecords = 40 // more than a migration remembers per key
	w := newTrimmedLegacyWorld(t, 1)
	old, q := w.nodes[0], QueueOf("c0", worldQueues)
	w.tick()
	w.pass(11 * time.Minute) // a state record near the start of the log would remain a guess
	w.tick()

	h, err := old.c.headOf("c0")
	check(t, err)
	body, err := stateOf(old.c.db, q, "c0", &h)
	check(t, err)
	outdated := record{kind: kindState, node: old.c.nodeID(q), base: h.last - 1, baseTime: h.time, key: "c0", body: body}
	w.append(q, outdated.append(nil))
	old.change(subscribe("c0", "later")).settled(w).mustSucceed(t)

	w.appendLeave(q)
	for range lateRecords {
		w.append(q, (&record{kind: kindChanges, node: otherNode, base: h.last, baseTime: h.time, key: "c0"}).append(nil))
	}
	w.tick()
	check(t, old.c.rewriteKeys())
	old.stop(t)

	n := w.start(vfs.NewMem())
	w.runUntil("the upgrade is finalized", n.isFinalized)
	if s, err := n.c.Load("c0"); err != nil || s == nil || len(s.Subscriptions) != 2 {
		t.Errorf("got %+v, %v; want both subscriptions", s, err)
	}
}

func TestMigrationStopsAtUnknownKeys(t *testing.T) {
	refuse := func(t *testing.T) (w *world, old, refused *node) {
		w = newTrimmedLegacyWorld(t, 1)
		w.tick()
		old = w.nodes[0]
		w.mustConnect(old, "c0")
		old.stop(t)
		refused = &node{fs: vfs.NewMem()}
		for range 2 { // neither time nor a restart ends the refusal
			w.now = w.now.Add(11 * time.Minute)
			refused = w.start(refused.fs)
			w.mustRefuse(refused, `["c0"]`, "dataDir", "finalizeUpgrade=true")
		}
		return w, old, refused
	}
	t.Run("until a node has the old view", func(t *testing.T) {
		w, old, refused := refuse(t)
		a, b := w.start(old.fs), w.start(refused.fs)
		w.runUntil("the upgrade is finalized", func() bool { return a.isFinalized() && b.isFinalized() })
		w.mustHaveSessions(b)
	})
	t.Run("also if two nodes migrate", func(t *testing.T) {
		w, _, refused := refuse(t)
		a, b := w.start(refused.fs), w.start(vfs.NewMem())
		w.mayRefuse = true
		w.runUntil("both nodes refuse to start", func() bool { return a.closed && b.closed })
	})
	t.Run("unless version 0.3 is serving them", func(t *testing.T) {
		w, _, refused := refuse(t)
		n := w.start(refused.fs)
		w.runUntil("the upgrade is finalized", func() bool {
			for q := range worldQueues {
				// That node has read less, so n writes the reset.
				w.appendHeartbeat(q, version03, math.MaxInt32)
			}
			return n.isFinalized()
		})
	})
	t.Run("until the loss is accepted", func(t *testing.T) {
		w, _, refused := refuse(t)
		w.finalize = true
		n := w.start(refused.fs)
		w.runUntil("the upgrade is finalized", n.isFinalized)
		if s := w.mustConnect(n, "c0"); s != nil {
			t.Errorf("unexpected session: %+v", s)
		}
	})
}

// Nothing rewrites sessions any more, so snapshots must continue beside the old node.
func TestLegacyNodeDoesNotStopARunningCluster(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	n := w.nodes[0]
	w.legacy = true
	old := w.start(vfs.NewMem())
	w.takeSnapshots(n)
	if n.c.AllSupport(store.FeatureSnapshots) {
		t.Error("the legacy node is not reported")
	}
	old.stop(t)
	w.runUntil("the legacy node is gone", func() bool { return n.c.AllSupport(store.FeatureSnapshots) && n.isFinalized() })
	w.mustHaveSessions(n)
}

// The last heartbeat of a legacy node can be stored again after its shutdown.
func TestLateHeartbeatOfAStoppedLegacyNode(t *testing.T) {
	w := startWorld(&world{t: t}, 0)
	w.appendHeartbeat(0, 5, 0)
	n := w.start(vfs.NewMem())
	w.tick()
	if n.c.IsAdmitted(0) {
		t.Error("the node has not waited for the legacy node")
	}

	w.appendLeave(0)
	w.appendHeartbeat(0, 5, 0)
	w.tick()
	if !n.c.IsAdmitted(0) {
		t.Error("the node still waits")
	}
}

// A legacy view may contain guesses. Unlike a reset, the snapshot of a node that has read the whole
// log is not completed with them.
func TestCompleteSnapshotOverrulesALegacyView(t *testing.T) {
	w := newSnapshotWorld(t, 1, true)
	old := w.nodes[0]
	q := old.c.queueOf("guess")
	from := len(w.log[q])
	w.mustConnect(old, "guess")
	for i := range w.log[q][from:] {
		w.log[q][from+i].Data = nil
	}
	old.c.Leave()
	old.stop(t)

	w.legacy = false
	n := w.start(vfs.NewMem())
	w.runUntil("the upgrade is finalized", n.isFinalized)
	returned := w.start(old.fs)
	w.runUntil("the old view is replaced", returned.isFinalized)
	w.advance(2)
	if s, err := n.c.Load("guess"); err != nil || s != nil {
		t.Errorf("got %+v, %v", s, err)
	}
}

// After a rollback, version 0.2 advances the view, and leaves its snapshot status as it was.
func TestViewIsMigratedAgainAfterARollback(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	status, err := kv.Get(n.c.db, queueKey(keySnapshots, 0))
	check(t, err)
	w.tick()
	check(t, n.c.db.Set(queueKey(keySnapshots, 0), status, pebble.NoSync))
	n.stop(t)

	n = w.start(n.fs)
	if !n.c.AwaitsSnapshot(0) || n.c.AwaitsSnapshot(1) {
		t.Errorf("the changed queue waits: %t; another one: %t", n.c.AwaitsSnapshot(0), n.c.AwaitsSnapshot(1))
	}
}
