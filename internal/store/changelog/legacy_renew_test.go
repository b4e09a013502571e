package changelog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that starts with an old view writes nothing of it again before it has read the log.
func TestRenewWaitsUntilTheQueueIsRead(t *testing.T) {
	w := newLegacyWorld(t, 1)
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
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	a.change(store.Change{Kind: store.Remove, Client: "c"}).is(w).must(t)
	w.run()
	a.c.SetRetention(a.c.olderThan(0))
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

// What is old is written again, once.
func TestRenew(t *testing.T) {
	w := newLegacyWorld(t, 3)
	w.owns(w.nodes[0], "c")
	w.owns(w.nodes[0], "d")
	w.nodes[0].change(detach("d", 3))
	w.settle()
	w.now = w.now.Add(40 * time.Hour)
	for range 3 {
		w.run()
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
		t.Errorf("%d records for two names", after-before)
	}
	// A node that reads only what was written again has the same.
	for q := range w.log {
		w.log[q] = append([]Entry(nil), w.log[q]...)
	}
	w.sameEverywhere("c")
	w.sameEverywhere("d")
	more := w.nodes[0].change(subscribe("c", "x"))
	w.settle()
	more.must(t)
}

// A name whose sessions begin anew again and again is written again as any: who has not read what stood before them cannot tell whether they count.
func TestRenewOfSessionsThatBeginAnew(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	for range 3 {
		w.now = w.now.Add(20 * time.Hour)
		a.change(detach("c", 3)).is(w).must(t)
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

// A group is in what is written again of names, and in a view that is built again.
func TestSharesState(t *testing.T) {
	w := newLegacyWorld(t, 2)
	ss := w.sharers(t, 2, 1)
	q := QueueOf(shareName(jobs), worldQueues)
	was := len(w.log[q])
	w.now = w.now.Add(48 * 3600e9)
	for _, n := range w.nodes {
		if _, err := n.c.Renew("", n.c.olderThan(3600e9)); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	if len(w.log[q]) == was {
		t.Fatal("it is not written again")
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
	w.sameEverywhere(shareName(jobs))
	if after := ss[1].part(t); after.Mine != before.Mine || after.Born != before.Born {
		t.Fatalf("it was %+v, is %+v", before, after)
	}
}

// A node that begins to read between a beat and its repetition judges the fence of the node as all others do.
func TestLogBeginsBeforeRepeatedBeat(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	w.owns(a, "c")
	q := a.c.queueOf("c")
	w.run()
	w.first = int64(len(w.log[q])) // the last beat that counts stands below
	if _, err := a.c.Renew("", a.c.olderThan(0)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		w.now = w.now.Add(time.Second)
		a.c.RepeatBeats()
	}
	a.stop(t)
	for range 8 { // the others take it for dead
		w.run()
	}
	w.start(vfs.NewMem())
	w.sameEverywhere("c")
}
