package sessionlog

import (
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A group has members in every queue. No member may be lost when the queues are read concurrently.
func TestConcurrentQueueReads(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	for i := range 150 {
		client := fmt.Sprintf("c%d", i)
		w.mustConnect(n, client)
		filter := fmt.Sprintf("$share/g%d/t", i%3)
		n.change(subscribe(client, filter))
		w.settle()
		if i%5 == 0 {
			n.change(store.Change{Kind: store.Unsubscribe, Client: client, Subscription: store.Subscription{Filter: filter}})
			w.settle()
		}
	}
	want, err := n.c.Groups()
	if err != nil {
		t.Fatal(err)
	}
	late := w.open(vfs.NewMem())
	var all sync.WaitGroup
	for q := range worldQueues {
		all.Go(func() {
			const batchSize = 50 // records per transaction
			for next, _ := late.c.Next(q); next < int64(len(w.log[q])); next, _ = late.c.Next(q) {
				end := min(next+batchSize, int64(len(w.log[q])))
				if err := late.c.Read(q, w.log[q][next:end], end, nil); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	got, err := late.c.Groups()
	if err != nil {
		t.Fatal(err)
	}
	for i := range got {
		// these depend on which member was read first
		got[i].Founded, got[i].Cursor, got[i].Since = want[i].Founded, want[i].Cursor, want[i].Since
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("groups %+v\nwant %+v", got, want)
	}
	for _, g := range want {
		for _, client := range g.Members {
			n.change(store.Change{Kind: store.Unsubscribe, Client: client, Subscription: store.Subscription{Filter: g.Filter}})
		}
	}
	w.settle()
	// if the member counts are correct, removing the last member deletes the group
	for _, n := range w.nodes {
		if got, err := n.c.Groups(); err != nil || len(got) != 0 {
			t.Errorf("%d groups remain, error %v", len(got), err)
		}
	}
}
