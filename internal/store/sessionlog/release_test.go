package sessionlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// fenceLargeNode returns a world whose second node has just read the fence of the first, which had
// so many clients in queue 0 that two more ticks release them. They are listed in that order.
func fenceLargeNode(t *testing.T) (w *world, survivor *node, clients []string) {
	t.Helper()
	w = startWorld(&world{t: t, snapshots: SnapshotLimits{MinRecords: 1 << 20}}, 2)
	dead, survivor := w.nodes[0], w.nodes[1]
	for i := 0; len(clients) < (1+chunksPerTick)*orphanChunk+10; i++ {
		if client := fmt.Sprintf("c%06d", i); QueueOf(client, worldQueues) == 0 {
			clients = append(clients, client)
			dead.connect(client, store.Change{Expiry: 1000, Will: &store.Will{ID: 1, Topic: "t", Delay: uint32(len(clients) % 2)}})
		}
	}
	w.settle()

	// The last sessions need the dead node's checkpoint.
	for _, client := range clients[len(clients)-10:] {
		dead.change(store.Change{Kind: store.Progress, Client: client, Cursor: []store.Position{{Queue: 7, Offset: 1}}, Follows: true})
	}
	w.settle()
	dead.change(store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Queue: 7, Offset: 5}}})
	w.tick()
	w.tick()

	dead.stop(t)
	for survivor.c.stats.Fences.Load() == 0 {
		w.tick()
	}
	if !survivor.c.queues[0].isReleasingLocked() {
		t.Fatal("the fence has released all keys at once")
	}
	return w, survivor, clients
}

// mustMatchReplay compares queue 0 with that of a new node, which applies each fence at once.
func (w *world) mustMatchReplay(n *node) {
	w.t.Helper()
	replayed := w.open(vfs.NewMem())
	check(w.t, replayed.c.Rebuild(0, 0, true))
	check(w.t, replayed.c.Read(0, w.log[0], int64(len(w.log[0])), nil))
	want, err := replayed.c.describeState(0)
	check(w.t, err)
	got, err := n.c.describeState(0)
	check(w.t, err)
	if got != want {
		w.t.Errorf("the state differs from a replay:\n%.2000s", diffLines(got, want))
	}
}

func TestDeferredReleaseGivesTheSameState(t *testing.T) {
	w, n, clients := fenceLargeNode(t)
	w.pass(5 * time.Second) // the delayed wills are due, if they count from the fence
	for _, client := range clients[len(clients)-2:] {
		if old := w.mustConnect(n, client); old == nil || old.Cursor[0].Offset != 5 {
			t.Fatalf("%s resumes %+v", client, old)
		}
	}
	w.mustConnect(n, "c")
	w.tick()
	if !n.c.queues[0].isReleasingLocked() {
		t.Fatal("one tick has released too many chunks")
	}
	w.tick()
	w.mustMatchReplay(n)
}

// A snapshot must neither contain an unfinished release, nor block the queue by finishing it.
func TestSnapshotWaitsForARelease(t *testing.T) {
	w, n, _ := fenceLargeNode(t)
	begin := n.c.newRecord(0, kindSnapshot, none)
	begin.body = []byte{partBegin}
	w.append(0, begin.append(nil))
	w.settle()
	qu := &n.c.queues[0]
	if qu.snapshots.writer != nil || !qu.isReleasingLocked() {
		t.Errorf("the writer is %v, and keys are waiting: %t", qu.snapshots.writer, qu.isReleasingLocked())
	}

	qu.snapshots.requested = true
	for range 20 {
		w.tick()
	}
	if qu.snapshots.latest.begin == none || qu.snapshots.requested {
		t.Error("no snapshot has followed the release")
	}
}

// Without a bookmark, every version reads the queue again.
func TestUnfinishedReleaseIsNotContinuedAfterARestart(t *testing.T) {
	for _, crashes := range []bool{true, false} {
		w, n, _ := fenceLargeNode(t)
		w.setBookmarks(n)
		if crashes {
			n.c.queues[0].peers = nil // keeps Close from finishing
		}
		n.stop(t)

		n = w.open(n.fs)
		qu := &n.c.queues[0]
		check(t, qu.loadProgress())
		if (qu.bookmark == nil) != crashes {
			t.Errorf("crash: %t, bookmark: %q", crashes, qu.bookmark)
		}
		if !crashes {
			w.mustMatchReplay(n)
		}
	}
}

// Each node needs time to notice a held will, and withdraw it if its program has returned.
func TestWillsAreHeldFromTheEndOfTheRelease(t *testing.T) {
	w, n, _ := fenceLargeNode(t)
	n.c.opts.WillGrace = time.Millisecond
	expectWills := func(want int) {
		t.Helper()
		if list, _, err := n.c.PendingWills(w.now, "", 1); err != nil || len(list) != want {
			t.Fatalf("got %d wills, want %d: %v", len(list), want, err)
		}
	}
	w.pass(noticeTime)
	w.tick()
	expectWills(0)
	w.tick()
	expectWills(0)
	w.tick()
	w.tick()
	expectWills(1)
}
