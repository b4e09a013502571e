package sessionlog

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// setBookmarks gives n the bookmarks that world.read omits.
func (w *world) setBookmarks(n *node) {
	for q := range worldQueues {
		check(w.t, n.c.Read(q, nil, int64(len(w.log[q])), []byte("bookmark")))
	}
}

// newAbsenceWorld returns a world and the disk of a node that has missed the removal of some
// sessions, the expiry of their tombstones, and a snapshot.
func newAbsenceWorld(t *testing.T) (*world, *vfs.MemFS) {
	t.Helper()
	w := newSnapshotWorld(t, 2, false)
	a, b := w.nodes[0], w.nodes[1]
	for i := range snapshotClients {
		client := fmt.Sprint("gone", i)
		w.mustConnect(b, client)
		b.change(subscribe(client, "$share/g/t"))
		b.change(detach(client, 3)).settled(w).mustSucceed(t)
	}
	w.setBookmarks(b)
	b.stop(t)

	for i := range snapshotClients {
		a.change(store.Change{Kind: store.Remove, Client: fmt.Sprint("gone", i)}).settled(w).mustSucceed(t)
	}
	w.now = w.now.Add(time.Hour)
	w.age(a)
	return w, b.fs
}

// age appends enough heartbeats to make a skip worthwhile, and then snapshots.
func (w *world) age(n *node) {
	for range 4 * firstWindow {
		w.tick()
	}
	w.takeSnapshots(n)
}

// readUntil lets n read queue 0, one record at a time, until its skip has reached a stage.
func (w *world) readUntil(n *node, stage skipStage) {
	for k := n.c.queues[0].snapshots.skip; k.stage < stage || (stage == skipCopying && k.ahead.attempt.chunks == 0); {
		check(w.t, n.c.Read(0, w.log[0][k.next:k.next+1], k.next+1, []byte("ahead")))
	}
}

// mustCatchUp checks that n reaches the state of the other nodes with the given number of skips.
func (w *world) mustCatchUp(n *node, skips int64) {
	w.t.Helper()
	w.settle()
	for q := range worldQueues {
		check(w.t, n.c.Begin(q))
	}
	w.tick()
	w.mustHaveSessions(n)

	groups, err := n.c.Groups()
	check(w.t, err)
	if tally := n.c.Tally(); len(groups) != 0 || n.c.Sessions() != snapshotClients || tally.Offline() != snapshotClients {
		w.t.Errorf("%d groups, %d sessions, %d offline", len(groups), n.c.Sessions(), tally.Offline())
	}
	if got := n.c.stats.Skips.Load(); got != skips {
		w.t.Errorf("%d skips, want %d", got, skips)
	}
	check(w.t, kv.Each(n.c.db, []byte{keyChunk}, func(key, _ []byte) error { return fmt.Errorf("chunk %x remains", key) }))
}

func TestSkipRemovesWhatWasDeleted(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	w.mustCatchUp(w.open(disk), worldQueues)
}

func TestInterruptedSkipKeepsTheView(t *testing.T) {
	for _, stage := range []skipStage{skipSearching, skipCopying, skipCopied} {
		w, disk := newAbsenceWorld(t)
		n := w.open(disk)
		describe := func() string {
			check(t, n.c.CancelLookAhead(0))
			state, err := n.c.describeState(0)
			check(t, err)
			next, bookmark := n.c.Next(0)
			check(t, n.c.Seek(0, int64(len(w.log[0]))))
			return fmt.Sprint(state, next, string(bookmark))
		}
		before := describe()

		w.readUntil(n, stage)
		if after := describe(); after != before {
			t.Fatalf("stage %d, after a reconnect:\n%s", stage, diffLines(before, after))
		}
		w.readUntil(n, stage)
		n.stop(t)
		n = w.open(disk)
		if after := describe(); after != before {
			t.Fatalf("stage %d, after a restart:\n%s", stage, diffLines(before, after))
		}
		w.mustCatchUp(n, worldQueues)
	}
}

// The reader can reach the end of the queue while the node is looking ahead. The state is still the
// old one then, and the node must not serve it.
func TestQueueEndsDuringASkip(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	n := w.open(disk)
	end := int64(len(w.log[0]))
	check(t, errors.Join(n.c.CancelLookAhead(0), n.c.Seek(0, end+1))) // one record never arrives
	w.settle()
	for q := range worldQueues {
		check(t, n.c.Begin(q))
	}

	if err := n.c.CheckComplete(); err == nil {
		t.Errorf("the node takes its %d sessions for current, but only %d exist", n.c.Sessions(), snapshotClients)
	}
	w.mustCatchUp(n, worldQueues-1)
	check(t, n.c.CheckComplete())
}

func TestNodeReplaysIfSkipsKeepFailing(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	n := w.open(disk)
	for range maxSkipAttempts {
		w.readUntil(n, skipCopying)
		check(t, n.c.CancelLookAhead(0))
		check(t, n.c.Seek(0, int64(len(w.log[0]))))
	}
	w.mustCatchUp(n, worldQueues-1)
}

func TestNoSkipToADamagedSnapshot(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	w.log[0][w.nodes[0].c.queues[0].snapshots.latest.end].Data = nil
	w.mustCatchUp(w.open(disk), worldQueues-1)
}

func TestRestartWhileReplacingTheState(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	n := w.open(disk)
	w.readUntil(n, skipCopied)
	qu := &n.c.queues[0]
	partial := qu.snapshots.skip.copied
	partial.chunks--
	check(t, qu.replaceState(&partial))
	n.stop(t)
	w.mustCatchUp(w.open(disk), worldQueues-1)
}

func TestServingNodeDoesNotSkip(t *testing.T) {
	w := newSnapshotWorld(t, 2, false)
	w.nodes[1].stop(t)
	n := w.start(w.nodes[1].fs)
	w.setBookmarks(n)
	n.paused = true
	w.age(w.nodes[0])
	n.paused = false
	for q := range worldQueues {
		check(t, n.c.Seek(q, int64(len(w.log[q]))))
	}
	w.mustCatchUp(n, 0)
}

func TestQuickRestartDoesNotLookAhead(t *testing.T) {
	w := newSnapshotWorld(t, 2, false)
	w.setBookmarks(w.nodes[1])
	w.nodes[1].stop(t)
	w.takeSnapshots(w.nodes[0])
	n := w.open(w.nodes[1].fs)
	if !n.inAllQueues(func(s *snapshots) bool { return !s.skip.isLookingAhead() }) {
		t.Error("the node searches for a snapshot")
	}
	w.mustCatchUp(n, 0)
}

// openLarge opens a node whose state of queue 0 seems so large that a skip has to save about the
// given number of records.
func (w *world) openLarge(disk *vfs.MemFS, records int64) *node {
	n := w.open(disk)
	check(w.t, n.c.CancelLookAhead(0))
	n.c.queues[0].snapshots.latest.keys = (hiddenBurst + records) * 5 / 2
	check(w.t, n.c.Seek(0, int64(len(w.log[0]))))
	return n
}

func TestLargeStateSkipsOnlyALargeBurst(t *testing.T) {
	for burst, skips := range map[int]int64{500: worldQueues - 1, 2000: worldQueues} {
		w, disk := newAbsenceWorld(t)
		n := w.openLarge(disk, 1000)

		// Duplicates of a record fill the first message, and are rejected.
		next, _ := n.c.Next(0)
		entries := append(slices.Repeat(w.log[0][next:next+1], burst), w.log[0][next+1:]...)
		check(t, n.c.Read(0, entries, int64(len(w.log[0])), nil))
		w.mustCatchUp(n, skips)
	}
}

func TestLargeStateReplaysToANearbySnapshot(t *testing.T) {
	const records = 300
	w, disk := newAbsenceWorld(t)
	w.nodes[0].c.opts.Snapshots.MinRecords = 2 * records
	for range records {
		w.tick()
	}
	n := w.openLarge(disk, records)
	w.readUntil(n, skipFound)
	w.mustCatchUp(n, worldQueues-1)
}

// The latest snapshot is not a reset itself, but descends from one that lacks the sessions.
func TestNoSkipToAnotherLineage(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	a := w.nodes[0]
	w.dropAll()
	w.skip(a)
	w.setBookmarks(a)
	a.stop(t)
	b := w.start(vfs.NewMem())
	w.runUntil("the queues are reset", b.isSynced)
	w.age(b)
	w.mustCatchUp(w.open(a.fs), 0)
}

// The node has saved its sessions after the loss of the log, and stops before it restores them.
func TestSkipKeepsAPendingRepair(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	a := w.nodes[0]
	w.log = make([][]Entry, worldQueues)
	for q := range worldQueues {
		check(t, a.c.Rebuild(q, 0, false))
	}
	b := w.start(vfs.NewMem())
	w.tick()
	w.setBookmarks(a)
	a.stop(t)
	w.age(b)
	w.mustCatchUp(w.open(a.fs), worldQueues)
}

// clearLocked commits its removals in batches, and the number of sessions only at the end.
func TestRestartWhileClearingTheState(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	n := w.open(disk)
	qu := n.c.queues.of("c0")
	qu.snapshots.status = loading
	x := qu.beginTxnLocked()
	x.rec = &view.Record{}
	check(t, errors.Join(qu.commit(x), qu.saveAndRemove(x, "c0", keepNothing), x.Apply()))
	x.Close()
	n.stop(t)
	w.mustCatchUp(w.open(disk), worldQueues-1)
}

// Without a bookmark, the node cannot tell whether the log has lost records that its view has.
func TestNoSkipWithoutABookmark(t *testing.T) {
	w, disk := newAbsenceWorld(t)
	n := w.open(disk)
	check(t, n.c.CancelLookAhead(0))
	next, _ := n.c.Next(0)
	check(t, errors.Join(n.c.Read(0, nil, next, nil), n.c.Seek(0, int64(len(w.log[0])))))
	w.mustCatchUp(n, worldQueues-1)
}
