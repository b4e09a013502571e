package sessionlog

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A busy node sends its begin record in one message with other records.
func TestBeginRecordSharesItsMessage(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	begin := int64(len(w.log[0])) + 1 // after the next heartbeat
	if n.c.RequireSnapshot(0, 1) {
		t.Error("a snapshot exists at the start")
	}
	w.pass(time.Second)
	n.c.Tick()

	duplicate := w.log[0][begin]
	duplicate.Data = w.log[0][begin-1].Data
	check(t, n.c.Read(0, append(slices.Clone(w.log[0]), duplicate), begin+1, nil))
	w.advance(2)
	if !n.c.RequireSnapshot(0, begin) {
		t.Error("the snapshot is not complete")
	}
}

// The batch that completes the loading of a snapshot continues with the begin of another one. The
// node must still go back for the records after the first begin record.
func TestLoadingEndsWithinABatch(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	n := w.nodes[0]
	q := n.c.queueOf("c0")
	w.advance(firstWindow)
	w.takeSnapshots(n)
	n.change(detach("c0", 99)).settled(w).mustSucceed(t)
	w.append(q, (&record{kind: kindSnapshot, node: otherNode, base: none, body: []byte{partBegin}}).append(nil))
	w.tick()

	w.mustHaveSessions(w.start(vfs.NewMem()))
}

// The view has no write-ahead log.
func TestFlushSurvivesAPowerLoss(t *testing.T) {
	w := startWorld(&world{t: t}, 0)
	n := w.start(vfs.NewCrashableMem())
	w.mustConnect(n, "c")
	check(t, n.c.Flush())

	restarted := w.open(n.fs.CrashClone(vfs.CrashCloneCfg{}))
	if s, err := restarted.c.Load("c"); err != nil || s == nil {
		t.Errorf("got %+v, %v", s, err)
	}
}

// Without it, a node that has started from the snapshot would give the message to a second member.
func TestSnapshotHasStartedQoS2Deliveries(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.sharers(t, 1)
	w.mustConnect(n, "c")
	n.change(subscribe("c", jobs))
	delivery := []store.Inflight{{PacketID: 1, QoS: 2, Group: jobs, At: at(7, 100)}}
	n.change(store.Change{Kind: store.Send2, Client: "c", Inflight: delivery}).settled(w).mustSucceed(t)
	n.change(store.Change{Kind: store.Done2, Client: "c", Inflight: delivery}).settled(w).mustSucceed(t)
	w.advance(firstWindow)
	w.takeSnapshots(n)

	fresh := w.start(vfs.NewMem())
	if part := (&sharer{n: fresh}).part(t); len(part.QoS2Started) != 1 || fresh.c.Began() != w.log[0][0].Time {
		t.Errorf("the deliveries are %v, and the log began at %d", part.QoS2Started, fresh.c.Began())
	}
}

// The heartbeats name a snapshot that cannot be loaded, so the node replays the whole log.
func TestUnusableSnapshotIsNotLoaded(t *testing.T) {
	w := newSnapshotWorld(t, 1, false)
	w.advance(firstWindow)
	w.takeSnapshots(w.nodes[0])
	latest := w.nodes[0].c.queues[0].snapshots.latest
	end := &w.log[0][latest.end]
	for name, data := range map[string][]byte{
		"its end is cut short": end.Data[:len(end.Data)-2],
		"another one begins":   (&record{kind: kindSnapshot, node: otherNode, base: none, body: []byte{partBegin}}).append(nil),
	} {
		end.Data = data
		n := w.start(vfs.NewMem())
		if loaded := n.c.Stats().SnapshotsLoaded.Load(); loaded != worldQueues-1 {
			t.Errorf("%s: %d snapshots were loaded", name, loaded)
		}
		w.mustHaveSessions(n)
	}
}

// It would otherwise make every node replace its state.
func TestEndWithoutABeginIsRejected(t *testing.T) {
	w := newWorld(t, 1)
	w.append(0, (&record{kind: kindSnapshot, node: otherNode, base: none, body: []byte{partEnd, 0, 0, 0, 0, 0, 0, 0, 0, 9, 0}}).append(nil))
	w.settle()
	if stats := w.nodes[0].c.Stats(); stats.Rejected.Load() != 1 || stats.Resets.Load() != 0 {
		t.Errorf("got %+v", stats)
	}
}
