package changelog

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// dropAll drops all that stands in the log.
func (w *world) dropAll() {
	n := 0
	for q := range w.log {
		n = max(n, len(w.log[q]))
	}
	n++
	for q := range w.log { // they are filled up, so that all begin at the same offset
		w.log[q] = make([]Entry, n)
	}
	w.first = int64(n)
}

// skip: n has read all that was there.
func (w *world) skip(n *node) {
	w.t.Helper()
	for q := range worldQueues {
		if err := n.c.Read(q, nil, w.first, nil); err != nil {
			w.t.Fatal(err)
		}
	}
}

// startBehindAll drops all that the nodes have read, and starts a node that knows nothing of it.
func (w *world) startBehindAll() *node {
	w.t.Helper()
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	w.run()
	n := w.start(vfs.NewMem())
	w.run()
	return n
}

// tries has a client connect at n every minute, for at most so many; it fails when the client is not served then.
func (w *world) tries(n *node, client string, minutes int) *answer {
	w.t.Helper()
	for range minutes {
		for range 60 {
			w.run()
		}
		a := n.connect(client, store.Change{Expiry: 1000})
		w.settle()
		if a.told && a.err == nil {
			return a
		}
		if !a.told || !errors.Is(a.err, store.ErrAway) {
			w.t.Fatalf("%s: told %v, %v", client, a.told, a.err)
		}
	}
	w.t.Fatalf("%s is not served after %d minutes", client, minutes)
	return nil
}

// Nobody lives who knows what was dropped from the log. So it is lost, and whoever tries again and again comes to be served.
func TestNobodyKnowsWhatWasDropped(t *testing.T) {
	w := newLegacyWorld(t, 2)
	w.owns(w.nodes[0], "c")
	for _, n := range w.nodes {
		n.stop(t)
	}
	w.dropAll()
	a, b := w.start(vfs.NewMem()), w.start(vfs.NewMem())
	if x := a.connect("c", store.Change{Expiry: 1000}); x.told {
		t.Fatalf("it was answered before anybody can know: %+v", x)
	}
	w.settle()
	if x := w.tries(a, "c", 1); x.old != nil {
		t.Errorf("there is a session: %+v", x.old)
	}
	w.sameEverywhere("c")
	if x := b.connect("c", store.Change{Expiry: 1000}); x.told {
		t.Fatal("it is served twice")
	}
	a.change(detach("c", 3))
	w.settle()
	w.sameEverywhere("c")
}

// A broker has dropped a session that was not written again yet, though the log is long. A node that begins there takes the client for a new one, and learns better at once.
func TestSessionIsNotNew(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	a.change(subscribe("c", "f")).is(w).must(t)
	a.change(detach("c", 3)).is(w).must(t)
	w.dropAll()
	w.skip(a)
	for range 2 * graveTime / 1000 {
		w.run()
	}
	b := w.start(vfs.NewMem())
	w.run()
	w.owns(b, "c")
	if len(b.taken) != 1 {
		t.Fatalf("its connection goes on: %v", b.taken)
	}
	b.change(detach("c", 0))
	w.settle()
	if s := w.owns(b, "c"); s == nil || len(s.Subscriptions) != 1 || len(s.Cursor) != 1 || s.Cursor[0].Offset != 3 {
		t.Errorf("the session is %+v", s)
	}
	w.sameEverywhere("c")
}

// appendState has a node append the state of a name; with lost, on a base that the log does not have.
func (w *world) appendState(n *node, name string, lost bool) {
	w.t.Helper()
	h, err := n.c.headOf(name)
	check(w.t, err)
	if lost {
		h.last, h.time = int64(len(w.log[n.c.queueOf(name)])-1), w.now.UnixMilli() // a beat stands there now
	}
	var e effects
	check(w.t, n.c.appendStateLocked(n.c.db, name, &h, &e))
	e.run(n.c)
}

// A state whose base the log has lost is void, also for a node that has read nothing else of the name, or one state at the log's beginning.
func TestStateOnALostBase(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		w := newLegacyWorld(t, 1)
		a := w.nodes[0]
		w.owns(a, "c")
		w.dropAll()
		w.skip(a)
		last := none
		if renewed {
			w.appendState(a, "c", false)
			last = w.first
		}
		for range 2 * graveTime / 1000 {
			w.run()
		}
		w.appendState(a, "c", true)
		if got, err := w.start(vfs.NewMem()).c.headOf("c"); err != nil || got.last != last {
			t.Errorf("renewed %v: the state counts: %+v, %v", renewed, got, err)
		}
		w.run()
		w.sameEverywhere("c")
	}
}

// A record on a lost base makes a node take a new name for one whose records were dropped. It is answered, though it has read all records of the name.
func TestNewNameIsTakenForOld(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.startBehindAll()
	for range 2 * graveTime / 1000 {
		w.run()
	}
	q := a.c.queueOf("c")
	lost := record{kind: kindChanges, node: a.c.nodes[q], base: int64(len(w.log[q]) - 1), at: w.now.UnixMilli(), name: "c"}
	w.append(q, lost.append(nil))
	w.settle()
	w.owns(a, "c")
	a.change(subscribe("c", "f")).is(w).must(t)
	w.sameEverywhere("c")
}

// A node that begins where all that was older has been dropped asks those that know more: so clients come to it at once, those that have a session and those that are new.
func TestSomebodyKnowsWhatWasDropped(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	for _, client := range []string{"gone", "c"} {
		w.owns(a, client)
		a.change(subscribe(client, "f")).is(w).must(t)
	}
	a.change(store.Change{Kind: store.Remove, Client: "gone"}).is(w).must(t)
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	b := w.start(vfs.NewMem())
	w.run()
	for _, client := range []string{"new", "gone"} {
		if old := w.owns(b, client); old != nil {
			t.Errorf("%s has a session: %+v", client, old)
		}
		w.sameEverywhere(client)
	}
	b.c.Announce("passing", "p")
	w.settle()
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if len(a.taken) != 1 || len(b.taken) != 0 || x.told {
		t.Fatalf("taken from the owner: %v, from the node that begins: %v; told %+v", a.taken, b.taken, x)
	}
	a.change(detach("c", 3)).is(w).must(t)
	if !x.told || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 1 {
		t.Errorf("told %+v", x)
	}
	w.sameEverywhere("c")
	if _, err := b.c.Share("s/f", 0); err != nil {
		t.Error(err)
	}
}

// Who knew it, was away, and comes back, takes for new what the others had to.
func TestComesBackAndKnowsWhatWasDropped(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	a.change(subscribe("c", "f"))
	w.settle()
	w.dropAll()
	w.skip(a)
	a.stop(t)
	b := w.start(vfs.NewMem())
	w.tries(b, "c", 1)
	back := w.start(a.fs)
	w.settle()
	w.sameEverywhere("c")
	x := back.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if x.told || len(b.taken) != 1 {
		t.Fatalf("told %+v; the owner was told %v", x, b.taken)
	}
	b.change(detach("c", 3))
	w.settle()
	if !x.told || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 0 {
		t.Fatalf("told %+v", x)
	}
	w.sameEverywhere("c")
}

// So does who has written of it since. The others have read that, and could not judge it.
func TestComesBackAndKnowsWhatNobodyCouldJudge(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	w.dropAll()
	w.skip(a)
	w.run()
	a.change(subscribe("c", "f")).is(w).must(t)
	a.stop(t)
	b := w.start(vfs.NewMem())
	if x := w.tries(b, "c", 1); x.old != nil {
		t.Errorf("there is a session: %+v", x.old)
	}
	b.change(subscribe("c", "g")).is(w).must(t)
	w.start(a.fs)
	w.run()
	w.sameEverywhere("c")
}

// A node that begins hears that a client is at a node whose last beat was dropped. It takes that one for dead at the same record as all others.
func TestOwnerDiesWhoseBeatsWereDropped(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, dies := w.nodes[0], w.nodes[1]
	w.owns(dies, "c")
	dies.change(subscribe("c", "f")).is(w).must(t)
	dies.stop(t)
	w.dropAll()
	w.skip(a)
	w.run()
	b := w.start(vfs.NewMem())
	b.connect("c", store.Change{Expiry: 1000})
	b.c.Abandon("c")
	w.settle()
	for a.c.Stats().Fences.Load() == 0 {
		w.run()
	}
	mustOwnNothing(t, a, "c")
	w.sameEverywhere("c")
}

// A record that was built on one that the log has lost says nothing of its name, to a node that has not read all either.
func TestBuiltOnWhatWasLost(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	w.run()
	w.start(vfs.NewMem())
	for range 11 * 60 { // until it is not at the begin any more
		w.run()
	}
	lost := w.record(a, "c")
	var r record
	if err := r.parse(lost.record); err != nil {
		t.Fatal(err)
	}
	r.kind, r.base = kindChanges, 1<<40
	w.append(lost.q, r.append(nil))
	w.settle()
	w.owns(a, "c")
	w.sameEverywhere("c")
}

// answerTooLate has a node begin that asks for the session of another one. The answer comes behind a change of that session, and so it does not count; the node that has begun cannot know, and takes it for the last record.
func answerTooLate(t *testing.T) (w *world, owner, begins *node) {
	t.Helper()
	w = newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	b := w.startBehindAll()
	a.held = true
	changed := a.change(subscribe("c", "f"))
	b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	a.release()
	t.Cleanup(func() { changed.must(t) })
	return w, a, b
}

// Whoever gave an answer that came too late gives it again, without being asked.
func TestAnswerComesTooLate(t *testing.T) {
	w, _, b := answerTooLate(t)
	b.held = true
	w.settle()
	w.sameEverywhere("c")
}

// A client is served on an answer that came too late. The node learns better, and whoever comes again has the session as it is.
func TestServedOnAnswerThatCameTooLate(t *testing.T) {
	w, a, b := answerTooLate(t)
	a.deaf = true
	w.settle()
	a.deaf = false
	w.settle()
	w.sameEverywhere("c")
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if len(a.taken) != 1 {
		t.Fatalf("taken from the owner: %v", a.taken)
	}
	a.change(detach("c", 3)).is(w).must(t)
	if !x.told || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 1 {
		t.Errorf("told %+v", x)
	}
	w.sameEverywhere("c")
}

// While a node of an earlier version lives, whose beats say nothing of rules, all judge as it does.
func TestMistakenBesideAnEarlierVersion(t *testing.T) {
	w, a, b := answerTooLate(t)
	q := a.c.queueOf("c")
	earlier := record{kind: kindBeat, node: 4711, seq: 1, base: none, name: nodeName(4711)}
	w.append(q, earlier.append(nil))
	a.deaf = true
	w.settle()
	a.deaf = false
	w.settle()
	knows, err := a.c.headOf("c")
	check(t, err)
	was, err := b.c.headOf("c")
	check(t, err)
	if was.last == knows.last || was.old {
		t.Fatalf("it is not judged as before: %+v; who knows has %+v", was, knows)
	}
}

// The log begins with the state of a session and the fence of its owner, whose last beat was dropped. A new node cannot judge the fence, so it asks for the session.
func TestLogBeginsJustBeforeAFence(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, dies := w.nodes[0], w.nodes[1]
	w.owns(dies, "c")
	dies.stop(t)
	for range 4 {
		w.run()
	}
	w.dropAll()
	w.skip(a)
	w.appendState(a, "c", false)
	for a.c.Stats().Fences.Load() == 0 {
		w.run()
	}
	w.start(vfs.NewMem())
	w.run()
	w.sameEverywhere("c")
}

// A question comes when the last node that could answer has left. It does not begin the name anew, so that node comes back with the session.
func TestQuestionThatNobodyAnswers(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.owns(a, "c")
	b := w.startBehindAll()
	for range listenTime / time.Second {
		w.run()
	}
	b.held = true
	a.change(detach("c", 3)).is(w).must(t)
	a.c.Leave()
	a.stop(t)
	b.release()
	w.settle()
	w.start(a.fs)
	w.run()
	if w.owns(b, "c") == nil {
		t.Error("there is no session")
	}
	w.sameEverywhere("c")
}

// A node appends a session from its old view, whose owner was fenced in a part of the log that is dropped. A node that has read the fence tells it.
func TestOldStateNamesAFencedOwner(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, left := w.nodes[0], w.nodes[1]
	q := a.c.queueOf("c")
	was := head{owner: left.c.nodes[q], principal: "p"}
	left.c.Leave()
	w.settle()
	left.stop(t)
	w.nodes = w.nodes[:1]
	b := w.startBehindAll()
	for range 2 * graveTime / 1000 {
		w.run()
	}
	body, err := stateOf(b.c.db, q, "c", &was)
	check(t, err)
	old := record{kind: kindState, node: b.c.nodes[q], base: none, at: b.c.begins[q], name: "c", body: body}
	w.append(q, old.append(nil))
	w.settle()
	mustOwnNothing(t, b, "c")
	w.sameEverywhere("c")
}
