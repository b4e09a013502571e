package sessionlog

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

const snapshotClients = 12

// newSnapshotWorld returns a world with offline sessions, whose snapshots take several chunks.
func newSnapshotWorld(t *testing.T, nodes int, legacy bool) *world {
	t.Helper()
	w := startWorld(&world{t: t, legacy: legacy, snapshots: SnapshotLimits{MinRecords: 100, ChunkBytes: 200}}, nodes)
	for i := range snapshotClients {
		client := fmt.Sprint("c", i)
		w.mustConnect(w.nodes[0], client)
		w.nodes[0].change(subscribe(client, fmt.Sprint("f/", i)))
		w.nodes[0].change(detach(client, 3)).settled(w).mustSucceed(t)
	}
	return w
}

// runUntil ticks every 100 ms, for at most a minute.
func (w *world) runUntil(what string, done func() bool) {
	w.t.Helper()
	for deadline := w.now.Add(time.Minute); !done(); {
		if w.now.After(deadline) {
			w.t.Fatalf("timed out after a minute waiting until %s", what)
		}
		w.now = w.now.Add(100*time.Millisecond - time.Second)
		w.tick()
	}
}

func (n *node) inAllQueues(f func(s *snapshots) bool) bool {
	for q := range worldQueues {
		if !f(&n.c.queues[q].snapshots) {
			return false
		}
	}
	return true
}

func (n *node) isSynced() bool {
	return n.inAllQueues(func(s *snapshots) bool { return s.status == synced && s.served })
}

// takeSnapshots tells the nodes that the whole log is about to be trimmed, and waits for the
// resulting snapshots.
func (w *world) takeSnapshots(n *node) {
	w.t.Helper()
	w.tick()
	since := w.now.UnixMilli()
	for _, m := range w.nodes {
		m.c.SetRetention(n.c.olderThan(0))
	}
	w.runUntil("snapshots are complete", func() bool { return n.inAllQueues(func(s *snapshots) bool { return s.latest.time >= since }) })
	w.tick() // the next heartbeat announces them
}

// mustHaveSessions checks that n has all sessions, and the same state as the other synced nodes.
func (w *world) mustHaveSessions(n *node) {
	w.t.Helper()
	for i := range snapshotClients {
		if s, err := n.c.Load(fmt.Sprint("c", i)); err != nil || s == nil || len(s.Subscriptions) != 1 ||
			s.Subscriptions[0].Filter != fmt.Sprint("f/", i) {
			w.t.Fatalf("session %d is %+v, %v", i, s, err)
		}
	}
	w.settle()
	for _, m := range w.nodes {
		for q := 0; q < worldQueues && !m.closed && !m.legacy && !n.legacy; q++ {
			a, err := n.c.describeState(q)
			check(w.t, err)
			b, err := m.c.describeState(q)
			check(w.t, err)
			if a != b {
				w.t.Fatalf("queue %d differs:\n%s", q, diffLines(a, b))
			}
		}
	}
}

func (w *world) countSnapshotRecords() (n int) {
	for _, queue := range w.log {
		for _, en := range queue[w.first:] {
			if kind(en.Data[1]) == kindSnapshot {
				n++
			}
		}
	}
	return n
}

func TestStartDoesNotDependOnHistory(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	a := w.nodes[0]
	for i := range 1500 {
		client := fmt.Sprint("c", i%snapshotClients)
		w.mustConnect(a, client)
		a.change(detach(client, int64(i))).settled(w).mustSucceed(t)
		w.now = w.now.Add(100*time.Millisecond - time.Second)
		w.tick()
	}
	n := w.start(vfs.NewMem())
	w.mustHaveSessions(n)
	if read, loaded := n.c.stats.Read.Load(), n.c.stats.SnapshotsLoaded.Load(); read > 2*worldQueues*w.snapshots.MinRecords ||
		loaded != worldQueues {
		t.Errorf("the new node applied %d of %d records and loaded %d snapshots", read, a.c.stats.Read.Load(), loaded)
	}
	if a.c.stats.SnapshotsLoaded.Load()+a.c.stats.Resets.Load()+a.c.stats.Rejected.Load() != 0 {
		t.Errorf("the snapshots affected their writer: %+v", &a.c.stats)
	}
}

func TestOnlySessionUpdatesReplaceAnAgedSnapshot(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	for i := range minAgedUpdates {
		w.mustConnect(a, "c")
		a.change(detach("c", int64(i))).settled(w).mustSucceed(t)
	}
	a.stop(t) // the count survives a restart
	group := &sharer{n: w.start(a.fs), members: 1}

	const oneSnapshot = 3 // a begin record, a chunk and an end record
	for round, want := range []int{0, oneSnapshot, oneSnapshot, oneSnapshot} {
		for range agedSnapshot/1000 - 10 {
			group.report(nil)
			w.tick()
		}
		if got := w.countSnapshotRecords(); got != want {
			t.Fatalf("%d snapshot records after round %d, want %d", got, round, want)
		}
	}
}

func TestSnapshotProgressOf05IsDecoded(t *testing.T) {
	s := newSnapshots(0, finalized)
	s.status, s.records = synced, 7
	b := s.encode(9)
	if got, ok := decodeSnapshots(b[:len(b)-2], 9); !ok || got.status != synced || got.records != 7 {
		t.Errorf("without the counts of updates: %+v, %v", got, ok)
	}
}

func TestSnapshotIsPacedAndDelaysNoConnect(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	a := w.nodes[0]
	w.tick()
	a.c.SetRetention(a.c.olderThan(0))
	w.tick()
	for i := 0; !a.inAllQueues(func(s *snapshots) bool { return s.latest.begin != none }); i++ {
		before := w.countSnapshotRecords()
		w.tick()
		if n := w.countSnapshotRecords() - before; n != 1 {
			t.Fatalf("one tick appended %d snapshot records, want 1", n)
		}
		client := fmt.Sprint("c", i%snapshotClients)
		w.mustConnect(a, client)
		a.change(detach(client, int64(10+i))).settled(w).mustSucceed(t)
	}
	w.tick()
	w.mustHaveSessions(w.start(vfs.NewMem()))
}

func TestAnotherNodeReplacesAnAbandonedSnapshot(t *testing.T) {
	w := newSnapshotWorld(t, 2, false)
	w.tick()
	for _, n := range w.nodes {
		n.c.SetRetention(n.c.olderThan(0))
	}
	w.tick()
	w.tick()
	i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.c.queues[0].snapshots.writer != nil })
	w.nodes[i].stop(t)
	other := w.nodes[1-i]
	w.runUntil("the other node has written the snapshot", func() bool {
		return other.inAllQueues(func(s *snapshots) bool { return s.latest.begin != none })
	})
	w.tick()
	w.mustHaveSessions(w.start(vfs.NewMem()))
}

func TestRestartWhileLoading(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	for range firstWindow {
		w.tick()
	}
	w.takeSnapshots(w.nodes[0])
	n := w.open(vfs.NewMem())
	for n.c.Sessions() == 0 {
		next, _ := n.c.Next(0)
		check(t, n.c.Read(0, w.log[0][next:next+1], next+1, nil))
	}
	if got := n.c.queues[0].snapshots.status; got != loading {
		t.Fatalf("the status is %d, want loading", got)
	}
	n.stop(t)
	w.mustHaveSessions(w.start(n.fs))
}

func TestNodeWithoutASnapshotAsksForOne(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	w.dropAll()
	w.skip(w.nodes[0])
	w.tick()
	n := w.start(vfs.NewMem())
	if a := n.connect("c0", store.Change{Expiry: 1000}); !a.done || !errors.Is(a.err, store.ErrUnavailable) {
		t.Fatalf("CONNECT before the snapshot: %+v", a)
	}
	w.runUntil("the new node is synced", n.isSynced)
	w.mustHaveSessions(n)
	if resets := n.c.stats.Resets.Load() + w.nodes[0].c.stats.Resets.Load(); resets != 0 {
		t.Errorf("%d resets", resets)
	}
}

// No live node has the state, so the queues are reset. A node that returns with its view then
// restores the sessions.
func TestResetIsCountedAndRepaired(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	a := w.nodes[0]
	w.dropAll()
	w.skip(a)
	a.stop(t)
	n := w.start(vfs.NewMem())
	w.runUntil("the new node is synced", n.isSynced)
	if resets, sessions := n.c.stats.Resets.Load(), n.c.Sessions(); resets != worldQueues || sessions != 0 {
		t.Fatalf("%d resets and %d sessions", resets, sessions)
	}
	returned := w.start(a.fs)
	w.runUntil("the sessions are restored", func() bool { return n.c.Sessions() == snapshotClients })
	w.mustHaveSessions(n)
	if resets := returned.c.stats.Resets.Load(); resets != worldQueues {
		t.Errorf("the returning node counted %d resets, want one per queue", resets)
	}
}

// No snapshot, however malformed, may fail the view or stop a node.
func FuzzSnapshot(f *testing.F) {
	session := view.AppendBytes(view.AppendBytes(nil, []byte{0}), []byte{1, 5, 0, 0, 2, 2, 1, 'p'})
	for _, item := range [][]byte{
		{itemClock, 2, 4},
		view.AppendBytes(view.AppendBytes([]byte{itemPeer, 0, 0, 0, 0, 0, 0, 0, 7}, new(peer).encode(nil)), nil),
		append(view.AppendBytes(view.AppendString([]byte{itemKey}, "c"), (&head{owner: 7, guess: migrate.Certain()}).encode(nil)),
			session...),
		append(view.AppendBytes(view.AppendString([]byte{itemKey}, shareName("$share/g/t")), new(head).encode(nil)), 1, 2, 3),
		view.AppendPositions(view.AppendString([]byte{itemExact}, "$share/g/t"), []store.Position{at(7, 1)}),
		view.AppendPositions(view.AppendString([]byte{itemExact}, "$share/g/t"), nil),
	} {
		f.Add(view.AppendBytes(nil, item))
		f.Add(view.AppendBytes(nil, item[:len(item)/2]))
	}
	f.Fuzz(func(t *testing.T, items []byte) {
		w := newWorld(t, 1)
		begin := int64(len(w.log[0]))
		for _, body := range [][]byte{{partBegin}, append([]byte{partChunk, 0}, items...), {partEnd, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0}} {
			w.append(0, (&record{kind: kindSnapshot, node: 99, base: begin, baseTime: w.now.UnixMilli(), body: body}).append(nil))
		}
		w.tick()
		w.tick()
		if n := w.nodes[0]; !n.isSynced() || n.c.stats.SnapshotsLoaded.Load() != 1 || n.c.keeper.Failed() != nil {
			t.Fatalf("%+v, %v", n.c.queues[0].snapshots, n.c.keeper.Failed())
		}
	})
}
