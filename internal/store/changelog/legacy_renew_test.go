package changelog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that starts with an old view rewrites nothing until it has read the log.
func TestRenewWaitsUntilTheQueueIsRead(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	a.stop(t)
	w.tick()
	restarted := w.open(a.fs)
	restarted.delaying = true
	retention := restarted.c.olderThan(0)
	retention[restarted.c.queueOf("c")].Dropped = w.now.UnixMilli()
	_, err := restarted.c.Renew("", retention)
	check(t, err)
	if len(restarted.delayed) != 0 {
		t.Errorf("the node appended %d records, want 0", len(restarted.delayed))
	}
}

// A key is a tombstone when Renew runs, and its client returns afterwards. The new session must
// survive both the trimming of the old records and the loss of all views.
func TestKeyRevivedAfterRenew(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(store.Change{Kind: store.Remove, Client: "c"}).settled(w).mustSucceed(t)
	w.tick()
	a.c.SetRetention(a.c.olderThan(0))
	_, err := a.c.Renew("", a.c.olderThan(0))
	check(t, err)
	w.dropAll()
	w.skip(a)
	w.mustConnect(a, "c")
	a.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	a.stop(t)
	if s, err := w.start(vfs.NewMem()).c.Load("c"); err != nil || s == nil || len(s.Subscriptions) != 1 {
		t.Errorf("session = %+v, %v", s, err)
	}
}

// Each old key is rewritten exactly once.
func TestRenew(t *testing.T) {
	w := newLegacyWorld(t, 3)
	w.mustConnect(w.nodes[0], "c")
	w.mustConnect(w.nodes[0], "d")
	w.nodes[0].change(detach("d", 3))
	w.settle()
	w.now = w.now.Add(40 * time.Hour)
	for range 3 {
		w.tick()
	}
	before := w.nodes[0].c.stats.Appended.Load() + w.nodes[1].c.stats.Appended.Load() + w.nodes[2].c.stats.Appended.Load()
	for range 2 {
		for _, n := range w.nodes {
			if next, err := n.c.Renew("", n.c.olderThan(36*time.Hour)); err != nil || next != "" {
				t.Fatalf("%q, %v", next, err)
			}
		}
		w.settle()
	}
	after := w.nodes[0].c.stats.Appended.Load() + w.nodes[1].c.stats.Appended.Load() + w.nodes[2].c.stats.Appended.Load()
	if after-before != 2 {
		t.Errorf("got %d records for two keys", after-before)
	}
	// The nodes still agree after the rewrite.
	for q := range w.log {
		w.log[q] = append([]Entry(nil), w.log[q]...)
	}
	w.mustAgree("c")
	w.mustAgree("d")
	more := w.nodes[0].change(subscribe("c", "x"))
	w.settle()
	more.mustSucceed(t)
}

// A key whose session is repeatedly replaced by clean starts is rewritten like any other, because a
// node that has missed the earlier records cannot validate those connect records.
func TestRenewAfterCleanStarts(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	for range 3 {
		w.now = w.now.Add(20 * time.Hour)
		a.change(detach("c", 3)).settled(w).mustSucceed(t)
		a.connect("c", store.Change{Expiry: 1000, Clean: true})
		w.settle()
	}
	before := a.c.stats.Appended.Load()
	if _, err := a.c.Renew("", a.c.olderThan(36*time.Hour)); err != nil {
		t.Fatal(err)
	}
	if n := a.c.stats.Appended.Load() - before; n != 1 {
		t.Errorf("%d records", n)
	}
}

// A group is rewritten like any other key, and survives a rebuild of the view.
func TestSharesState(t *testing.T) {
	w := newLegacyWorld(t, 2)
	ss := w.sharers(t, 2, 1)
	q := QueueOf(shareName(jobs), worldQueues)
	prev := len(w.log[q])
	w.now = w.now.Add(48 * 3600e9)
	for _, n := range w.nodes {
		if _, err := n.c.Renew("", n.c.olderThan(3600e9)); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	if len(w.log[q]) == prev {
		t.Fatal("the group was not rewritten")
	}
	n := w.nodes[1]
	before := ss[1].part(t)
	if err := n.c.Rebuild(q, 0, false); err != nil {
		t.Fatal(err)
	}
	w.settle()
	if err := n.c.Begin(q); err != nil {
		t.Fatal(err)
	}
	w.settle()
	w.mustAgree(shareName(jobs))
	if after := ss[1].part(t); after.Mine != before.Mine || after.Generation != before.Generation {
		t.Fatalf("the group changed from %+v to %+v", before, after)
	}
}

// A node starts reading between a heartbeat and its repetition. When the heartbeat's writer is
// fenced, this node validates the fence in the same way as all other nodes.
func TestLogBeginsBeforeRepeatedHeartbeat(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	q := a.c.queueOf("c")
	w.tick()
	w.first = int64(len(w.log[q])) // trims the last accepted heartbeat
	if _, err := a.c.Renew("", a.c.olderThan(0)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		w.now = w.now.Add(time.Second)
		a.c.RepeatHeartbeats()
	}
	a.stop(t)
	for range 8 { // the other node fences it
		w.tick()
	}
	w.start(vfs.NewMem())
	w.mustAgree("c")
}
