package changelog

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that starts with an old view writes nothing of it again before it has read the log.
func TestRenewWaitsUntilTheQueueIsRead(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	a.change(detach("c", 3)).is(w).must(t)
	a.stop(t)
	w.run()
	back := w.open(a.fs)
	back.held = true
	due := back.c.olderThan(0)
	due[back.c.queueOf("c")].Dropped = w.now.UnixMilli()
	_, err := back.c.Renew("", due)
	check(t, err)
	if len(back.back) != 0 {
		t.Errorf("it has appended %d records", len(back.back))
	}
}

// A name is over when states are written again, and its client comes back. The new session outlives the dropped records, and all views.
func TestNameIsInUseAgainAfterRenew(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	a.change(store.Change{Kind: store.Remove, Client: "c"}).is(w).must(t)
	w.run()
	_, err := a.c.Renew("", a.c.olderThan(0))
	check(t, err)
	w.dropAll()
	w.skip(a)
	w.owns(a, "c")
	a.change(subscribe("c", "f")).is(w).must(t)
	a.stop(t)
	if s, err := w.start(vfs.NewMem()).c.Load("c"); err != nil || s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("the session is %+v, %v", s, err)
	}
}
