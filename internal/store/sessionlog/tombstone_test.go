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

// A node of version 0.3 can restart a deleted key with a state record. That is a fork only if the
// state revives the session, because the deletion is then lost.
func TestStateRestartsDeletedKey(t *testing.T) {
	for _, revives := range []bool{false, true} {
		t.Run(fmt.Sprint("revives=", revives), func(t *testing.T) {
			w := newWorld(t, 1)
			n := w.nodes[0]
			q := n.c.queueOf("c")
			readState := func() []byte {
				h, err := n.c.headOf("c")
				check(t, err)
				body, err := stateOf(n.c.queues[q].view.db, q, "c", &h)
				check(t, err)
				return body
			}
			w.mustConnect(n, "c")
			n.change(detach("c", 5))
			w.settle()
			state := readState()
			n.change(store.Change{Kind: store.Remove, Client: "c"})
			w.settle()
			if !revives {
				state = readState()
			}

			// The writer starts at the end of the log, so it knows neither the key nor the node n.
			const writer = 1000
			origin := int64(len(w.log[q]))
			w.append(q, (&record{kind: kindHeartbeat, node: writer, seq: 1, base: none, baseTime: origin}).append(nil))
			w.append(q, (&record{kind: kindState, node: writer, seq: 2, base: none, key: "c", body: state}).append(nil))
			w.settle()

			h, err := n.c.headOf("c")
			if err != nil || h.last != origin+1 || h.tombstone == revives {
				t.Fatalf("head = %+v, %v; want the state from offset %d", h, err, origin+1)
			}
			if forks := n.c.stats.Forks.Load(); (forks > 0) != revives {
				t.Errorf("%d forks", forks)
			}
		})
	}
}
