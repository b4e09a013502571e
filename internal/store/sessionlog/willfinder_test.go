package sessionlog

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The oldest entries are in a queue that cannot be written, and must not use up the limit.
func TestUnavailableQueueBlocksNoSweep(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	clients := make([]string, worldQueues)
	for i := 0; slices.Contains(clients, ""); i++ {
		clients[QueueOf(fmt.Sprint(i), worldQueues)] = fmt.Sprint(i)
	}
	for q, client := range clients {
		n.connect(client, store.Change{Expiry: 10, Will: &store.Will{ID: 1, Topic: "t"}})
		w.settle()
		due := w.now.UnixMilli() + int64(q)
		n.change(store.Change{Kind: store.Detach, Client: client, Expiry: 10, ExpiresAt: due, WillAt: due})
		w.settle()
	}

	later := w.now.Add(time.Minute)
	for q, client := range clients {
		if expired, err := n.c.Expired(later, 1); err != nil || !slices.Equal(expired, []string{client}) {
			t.Errorf("got the sessions %q and %v, want %q", expired, err, client)
		}
		if wills, _, err := n.c.PendingWills(later, "", 1); err != nil || len(wills) != 1 || wills[0].Client != client {
			t.Errorf("got the wills %v and %v, want %q", wills, err, client)
		}
		n.unavailable[q] = store.ErrUnavailable
	}
}
