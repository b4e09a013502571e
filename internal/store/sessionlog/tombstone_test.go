package sessionlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Tombstones are purged as fast as they are created, even if the log is read in large batches.
func TestPurgeKeepsUp(t *testing.T) {
	const clients = 1500
	w := newWorld(t, 1)
	n := w.nodes[0]
	for round := range 3 {
		w.now = w.now.Add(2 * tombstoneTTL * time.Millisecond)
		w.tick()
		for i := range clients {
			n.connect(fmt.Sprint(round, "-", i), store.Change{Expiry: 1000})
		}
		w.settle()
		for i := range clients {
			n.change(store.Change{Kind: store.Remove, Client: fmt.Sprint(round, "-", i)})
		}
		w.settle()
		tombstones := 0
		check(t, kv.Each(n.c.queues[0].view.db, []byte{keyTombstone}, func(_, _ []byte) error { tombstones++; return nil }))
		if tombstones != clients {
			t.Fatalf("%d tombstones after round %d, want %d", tombstones, round, clients)
		}
	}
}

// Every start of a node adds an ID to the node tables.
func TestStoppedNodesAreForgotten(t *testing.T) {
	w := newSnapshotWorld(t, 2, false)
	stays, leaves := w.nodes[0], w.nodes[1]
	leaves.c.Leave()
	w.settle()
	leaves.stop(t)
	for _, want := range []int{2, 1} {
		w.takeSnapshots(stays)
		stored, qu := 0, &stays.c.queues[0]
		check(t, kv.Each(qu.view.db, queueKey(keyPeer, 0), func(_, _ []byte) error { stored++; return nil }))
		if stored != want || len(qu.peers) != want {
			t.Fatalf("%d nodes in the view and %d in memory, want %d", stored, len(qu.peers), want)
		}
		w.now = w.now.Add(fencedPeerTTL * time.Millisecond)
	}
}
