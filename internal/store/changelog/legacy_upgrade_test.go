package changelog

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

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

func TestSnapshotsBeginWhenAllNodesAreUpgraded(t *testing.T) {
	w := newSnapshotWorld(t, 2, true)
	a := w.upgrade(w.nodes[0])
	for range 200 {
		w.tick()
	}
	if n := w.countSnapshotRecords(); n != 0 {
		t.Fatalf("%d snapshot records were written while a 04ad1fd node was alive", n)
	}
	if !a.c.HasLegacyNodes() {
		t.Error("the 04ad1fd node is not reported")
	}
	b := w.upgrade(w.nodes[1])
	w.runUntil("both nodes are synced", func() bool { return a.isSynced() && b.isSynced() })
	if a.c.HasLegacyNodes() || b.c.HasLegacyNodes() {
		t.Error("a 04ad1fd node is reported after the upgrade")
	}
	w.mustHaveSessions(a)
	if x, y := a.c.stats.Resets.Load(), b.c.stats.Resets.Load(); x != worldQueues || y != worldQueues {
		t.Errorf("the nodes counted %d and %d resets, want one per queue", x, y)
	}
}

// Each of two 04ad1fd nodes has a session that the other lacks, and they disagree about a third.
// The first snapshot reconciles them.
func TestFirstSnapshotHealsForks(t *testing.T) {
	w := newSnapshotWorld(t, 2, true)
	for i, client := range []string{"c1", "c2"} {
		c := w.nodes[i].c
		x := c.beginTxnLocked(c.queueOf(client))
		x.rec = new(view.Record)
		check(t, errors.Join(c.saveAndRemove(x, client, keepNothing), c.commit(x, &c.queues[x.q])))
		x.Close()
	}
	x := w.nodes[1].c.beginTxnLocked(w.nodes[1].c.queueOf("c3"))
	other := detach("c3", 99)
	check(t, errors.Join(x.Change(new(view.Record), &other), x.Apply()))
	x.Close()

	a, b := w.upgrade(w.nodes[0]), w.upgrade(w.nodes[1])
	w.runUntil("both nodes have all sessions", func() bool {
		return a.isSynced() && b.isSynced() && a.c.Sessions() == snapshotClients && b.c.Sessions() == snapshotClients
	})
	w.mustHaveSessions(a)
}

func TestRollbackKeepsSessionsUntilTheUpgradeIsFinalized(t *testing.T) {
	w := newSnapshotWorld(t, 1, true)
	a := w.upgrade(w.nodes[0])
	w.runUntil("the node is synced", a.isSynced)
	w.dropAll()
	w.skip(a)
	w.takeSnapshots(a)
	_, err := a.c.Renew("", a.c.olderThan(0))
	check(t, err)
	w.settle()
	a.stop(t)
	w.legacy = true
	old := w.start(vfs.NewMem())
	w.mustHaveSessions(old)

	w.finalize = true
	a = w.upgrade(old)
	w.runUntil("the upgrade is finalized", func() bool {
		return a.isSynced() && a.inAllQueues(func(s *snapshots) bool { return s.phase == finalized })
	})
	w.mustRenewNothing(a)
	w.mustHaveSessions(a)
}

func TestNewInstallationRenewsNothing(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	n := w.start(vfs.NewMem())
	w.nodes[0].stop(t)
	for range 10 {
		w.tick()
	}
	w.mustRenewNothing(n)
}

func (w *world) mustRenewNothing(n *node) {
	w.t.Helper()
	w.tick()
	before := n.c.stats.Appended.Load()
	_, err := n.c.Renew("", n.c.olderThan(0))
	if appended := n.c.stats.Appended.Load() - before; err != nil || appended != 0 {
		w.t.Errorf("Renew appended %d records, error %v", appended, err)
	}
}
