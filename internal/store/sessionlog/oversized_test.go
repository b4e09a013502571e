package sessionlog

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const smallLimit = 32 << 10

// subscribeMany gives a connected client a session of several times smallLimit.
func (w *world) subscribeMany(n *node, client string) {
	w.t.Helper()
	var results []*changeResult
	for i := range 20 {
		results = append(results, n.change(subscribe(client, fmt.Sprint(i, strings.Repeat("f", 10_000)))))
	}
	for _, r := range results {
		r.settled(w).mustSucceed(w.t)
	}
}

// Only the change that cannot be written fails. Batches and snapshots are split until they fit.
func TestOversizedChangesFailAlone(t *testing.T) {
	w := startWorld(&world{t: t, maxRecord: smallLimit}, 1)
	a := w.nodes[0]
	refused := a.connect("c", store.Change{Expiry: 1000, Will: &store.Will{ID: 1, Topic: "t", Payload: make([]byte, smallLimit)}})
	w.settle()
	if !errors.Is(refused.err, store.ErrTooLarge) {
		t.Errorf("a CONNECT with a large will: %v", refused.err)
	}
	w.mustConnect(a, "c")
	a.change(subscribe("c", strings.Repeat("f", smallLimit))).settled(w).mustFail(t, store.ErrTooLarge)

	a.c.local[a.c.queueOf("c")].batchBytes = maxRecord
	w.subscribeMany(a, "c")
	a.c.local[a.c.queueOf("c")].batchBytes = maxRecord
	w.takeSnapshots(a)

	end := detach("c", 1)
	for q := range store.Queue(smallLimit) {
		end.Cursor = append(end.Cursor, store.Position{Queue: 100 + q})
	}
	a.change(end).settled(w).mustFail(t, store.ErrTooLarge)
	if s, err := a.c.Load("c"); err != nil || s.ConnectedElsewhere || len(s.Subscriptions) != 20 {
		t.Errorf("the session was not released with all of its subscriptions (error %v)", err)
	}
}

// A session that is too large to be restored is given up and counted. Its client can connect.
func TestOversizedSessionDoesNotBlockRepair(t *testing.T) {
	w := startWorld(&world{t: t, maxRecord: smallLimit}, 1)
	a := w.nodes[0]
	w.mustConnect(a, "large")
	w.subscribeMany(a, "large")
	w.mustConnect(a, "small")
	a.change(detach("large", 1))
	a.change(detach("small", 1)).settled(w).mustSucceed(t)
	w.log = make([][]Entry, worldQueues)
	for q := range worldQueues {
		check(t, a.c.Rebuild(q, 0, false))
		check(t, a.c.Begin(q))
	}
	for range 3 {
		w.tick()
	}
	if w.mustConnect(a, "large") != nil || w.mustConnect(a, "small") == nil || a.c.stats.Refused.Load() != 1 {
		t.Errorf("want only the small session, and one refusal instead of %d", a.c.stats.Refused.Load())
	}
}

// The end of a connection is accepted even if other changes are refused.
func TestEndOfConnectionIsAlwaysAdmitted(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.c.opts.MaxPending = 1
	a.change(subscribe("c", "f")).mustFail(t, store.ErrUnavailable)
	a.change(detach("c", 1)).settled(w).mustSucceed(t)
}
