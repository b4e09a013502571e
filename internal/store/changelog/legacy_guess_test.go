package changelog

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// dropAll trims all records from the log.
func (w *world) dropAll() {
	n := 0
	for q := range w.log {
		n = max(n, len(w.log[q]))
	}
	n++
	for q := range w.log { // pad the queues so that they all start at the same offset
		w.log[q] = make([]Entry, n)
	}
	w.first = int64(n)
}

// skip advances n to the new start of the log, as if it had read the trimmed records.
func (w *world) skip(n *node) {
	w.t.Helper()
	for q := range worldQueues {
		if err := n.c.Read(q, nil, w.first, nil); err != nil {
			w.t.Fatal(err)
		}
	}
}

// startAfterTrim trims everything that the existing nodes have read, and starts a new node that has
// seen none of it.
func (w *world) startAfterTrim() *node {
	w.t.Helper()
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	w.tick()
	n := w.start(vfs.NewMem())
	w.tick()
	return n
}

// retryConnect tries to connect a client to n once per minute. It fails the test if the client is
// still refused after the given number of minutes.
func (w *world) retryConnect(n *node, client string, minutes int) *connectResult {
	w.t.Helper()
	for range minutes {
		for range 60 {
			w.tick()
		}
		a := n.connect(client, store.Change{Expiry: 1000})
		w.settle()
		if a.done && a.err == nil {
			return a
		}
		if !a.done || !errors.Is(a.err, store.ErrUnavailable) {
			w.t.Fatalf("connect %s: done %v, error %v", client, a.done, a.err)
		}
	}
	w.t.Fatalf("%s is still refused after %d minutes", client, minutes)
	return nil
}

// If no live node has read the trimmed records, their sessions are lost, and a client that keeps
// retrying is eventually served.
func TestTrimmedHistoryUnknownToAll(t *testing.T) {
	w := newLegacyWorld(t, 2)
	w.mustConnect(w.nodes[0], "c")
	for _, n := range w.nodes {
		n.stop(t)
	}
	w.dropAll()
	a, b := w.start(vfs.NewMem()), w.start(vfs.NewMem())
	if x := a.connect("c", store.Change{Expiry: 1000}); x.done {
		t.Fatalf("Connect completed before its outcome could be known: %+v", x)
	}
	w.settle()
	if x := w.retryConnect(a, "c", 1); x.old != nil {
		t.Errorf("unexpected session: %+v", x.old)
	}
	w.mustAgree("c")
	if x := b.connect("c", store.Change{Expiry: 1000}); x.done {
		t.Fatal("two nodes serve the client")
	}
	a.change(detach("c", 3))
	w.settle()
	w.mustAgree("c")
}

// A broker has trimmed a session before it was rewritten, although the remaining log is long. A
// node that starts there treats the client as new, and is corrected immediately.
func TestSessionIsNotNew(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	w.dropAll()
	w.skip(a)
	for range 2 * tombstoneTTL / 1000 {
		w.tick()
	}
	b := w.start(vfs.NewMem())
	w.tick()
	w.mustConnect(b, "c")
	if len(b.taken) != 1 {
		t.Fatalf("the connection was not closed; Taken calls: %v", b.taken)
	}
	b.change(detach("c", 0))
	w.settle()
	if s := w.mustConnect(b, "c"); s == nil || len(s.Subscriptions) != 1 || len(s.Cursor) != 1 || s.Cursor[0].Offset != 3 {
		t.Errorf("session = %+v", s)
	}
	w.mustAgree("c")
}

// appendState makes a node append a state record for key. If lost is true, the record names a base
// that is not in the log.
func (w *world) appendState(n *node, key string, lost bool) {
	w.t.Helper()
	h, err := n.c.headOf(key)
	check(w.t, err)
	if lost {
		// that offset now holds a heartbeat
		h.last, h.time = int64(len(w.log[n.c.queueOf(key)])-1), w.now.UnixMilli()
	}
	var e effects
	check(w.t, n.c.appendStateLocked(n.c.db, key, &h, &e))
	e.run(n.c)
}

// A state record whose base was truncated is rejected. This holds even on a node that has read no
// other record of the key, or has read only one state record at the start of the log.
func TestStateOnALostBase(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		w := newLegacyWorld(t, 1)
		a := w.nodes[0]
		w.mustConnect(a, "c")
		w.dropAll()
		w.skip(a)
		last := none
		if renewed {
			w.appendState(a, "c", false)
			last = w.first
		}
		for range 2 * tombstoneTTL / 1000 {
			w.tick()
		}
		w.appendState(a, "c", true)
		if got, err := w.start(vfs.NewMem()).c.headOf("c"); err != nil || got.last != last {
			t.Errorf("renewed %v: the state record was accepted: %+v, %v", renewed, got, err)
		}
		w.tick()
		w.mustAgree("c")
	}
}

// A record with a truncated base makes a node mistake a new key for one whose records were trimmed.
// Its state request is answered even though it has read all of the key's records.
func TestNewKeyMistakenForTrimmed(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.startAfterTrim()
	for range 2 * tombstoneTTL / 1000 {
		w.tick()
	}
	q := a.c.queueOf("c")
	lost := record{kind: kindChanges, node: a.c.local[q].nodeID, base: int64(len(w.log[q]) - 1), baseTime: w.now.UnixMilli(), key: "c"}
	w.append(q, lost.append(nil))
	w.settle()
	w.mustConnect(a, "c")
	a.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	w.mustAgree("c")
}

// A node that starts in a fully trimmed log requests states from the nodes that have read more, so
// both new and returning clients can connect to it immediately.
func TestTrimmedHistoryKnownToPeer(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	for _, client := range []string{"gone", "c"} {
		w.mustConnect(a, client)
		a.change(subscribe(client, "f")).settled(w).mustSucceed(t)
	}
	a.change(store.Change{Kind: store.Remove, Client: "gone"}).settled(w).mustSucceed(t)
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	b := w.start(vfs.NewMem())
	w.tick()
	for _, client := range []string{"new", "gone"} {
		if old := w.mustConnect(b, client); old != nil {
			t.Errorf("%s has an unexpected session: %+v", client, old)
		}
		w.mustAgree(client)
	}
	b.c.Announce("passing", "p")
	w.settle()
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if len(a.taken) != 1 || len(b.taken) != 0 || x.done {
		t.Fatalf("Taken calls on the owner: %v, on the new node: %v; connect result %+v", a.taken, b.taken, x)
	}
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	if !x.done || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 1 {
		t.Errorf("connect result: %+v", x)
	}
	w.mustAgree("c")
	if _, err := b.c.Share("s/f", 0); err != nil {
		t.Error(err)
	}
}

// A node that had read the trimmed records returns after being offline. If the other nodes had to
// treat a key as new, it does so too.
func TestReturningNodeDiscardsTrimmedHistory(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.change(subscribe("c", "f"))
	w.settle()
	w.dropAll()
	w.skip(a)
	a.stop(t)
	b := w.start(vfs.NewMem())
	w.retryConnect(b, "c", 1)
	returned := w.start(a.fs)
	w.settle()
	w.mustAgree("c")
	x := returned.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if x.done || len(b.taken) != 1 {
		t.Fatalf("connect result: %+v; Taken calls on the owner: %v", x, b.taken)
	}
	b.change(detach("c", 3))
	w.settle()
	if !x.done || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 0 {
		t.Fatalf("connect result: %+v", x)
	}
	w.mustAgree("c")
}

// A returning node also treats a key as new if it wrote to the key after the trim, and the other
// nodes read that record but could not validate it.
func TestReturningNodeDiscardsUnvalidatedHistory(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	w.dropAll()
	w.skip(a)
	w.tick()
	a.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	a.stop(t)
	b := w.start(vfs.NewMem())
	if x := w.retryConnect(b, "c", 1); x.old != nil {
		t.Errorf("unexpected session: %+v", x.old)
	}
	b.change(subscribe("c", "g")).settled(w).mustSucceed(t)
	w.start(a.fs)
	w.tick()
	w.mustAgree("c")
}

// A new node learns that a client is owned by a node whose last heartbeat was trimmed. It must
// fence that owner at the same record as all other nodes.
func TestFenceOwnerWithTrimmedHeartbeats(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, dying := w.nodes[0], w.nodes[1]
	w.mustConnect(dying, "c")
	dying.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	dying.stop(t)
	w.dropAll()
	w.skip(a)
	w.tick()
	b := w.start(vfs.NewMem())
	b.connect("c", store.Change{Expiry: 1000})
	b.c.Abandon("c")
	w.settle()
	for a.c.Stats().Fences.Load() == 0 {
		w.tick()
	}
	mustOwnNothing(t, a, "c")
	w.mustAgree("c")
}

// A record whose base was truncated has no effect on its key, even on a node that has not read the
// whole log.
func TestRecordWithTruncatedBase(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a := w.nodes[0]
	w.dropAll()
	for _, n := range w.nodes {
		w.skip(n)
	}
	w.tick()
	w.start(vfs.NewMem())
	for range 11 * 60 { // until the log is more than tombstoneTTL past the new node's origin
		w.tick()
	}
	lost := w.connectRecord(a, "c")
	var r record
	if err := r.parse(lost.record); err != nil {
		t.Fatal(err)
	}
	r.kind, r.base = kindChanges, 1<<40
	w.append(lost.q, r.append(nil))
	w.settle()
	w.mustConnect(a, "c")
	w.mustAgree("c")
}

// answerTooLate starts a node that requests the state of another node's session. The answer is
// stored after a change to that session and is therefore rejected. The new node cannot know that,
// and mistakes the answer for the key's last record.
func answerTooLate(t *testing.T) (w *world, owner, newcomer *node) {
	t.Helper()
	w = newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	b := w.startAfterTrim()
	a.delaying = true
	changed := a.change(subscribe("c", "f"))
	b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	a.release()
	t.Cleanup(func() { changed.mustSucceed(t) })
	return w, a, b
}

// A node whose answer was stored too late answers again without another request.
func TestAnswerComesTooLate(t *testing.T) {
	w, _, b := answerTooLate(t)
	b.delaying = true
	w.settle()
	w.mustAgree("c")
}

// A node serves a client using an answer that was stored too late. The node is then corrected, and
// the client's next connection gets the correct session.
func TestClientServedFromLateAnswer(t *testing.T) {
	w, a, b := answerTooLate(t)
	a.paused = true
	w.settle()
	a.paused = false
	w.settle()
	w.mustAgree("c")
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if len(a.taken) != 1 {
		t.Fatalf("Taken calls on the owner: %v, want one", a.taken)
	}
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	if !x.done || x.err != nil || x.old == nil || len(x.old.Subscriptions) != 1 {
		t.Errorf("connect result: %+v", x)
	}
	w.mustAgree("c")
}

// An earlier version announces no rules version in its heartbeats. While a node of that version is
// alive, all nodes validate records as it does.
func TestWrongGuessWithEarlierVersion(t *testing.T) {
	w, a, b := answerTooLate(t)
	q := a.c.queueOf("c")
	earlier := record{kind: kindHeartbeat, node: 4711, seq: 1, base: none, key: nodeKey(4711)}
	w.append(q, earlier.append(nil))
	a.paused = true
	w.settle()
	a.paused = false
	w.settle()
	veteran, err := a.c.headOf("c")
	check(t, err)
	prev, err := b.c.headOf("c")
	check(t, err)
	if prev.last == veteran.last || prev.uncertain {
		t.Fatalf("the new node did not use the old rules: it has %+v; the owner has %+v", prev, veteran)
	}
}

// The log starts with a session's state and the fence of its owner, whose last heartbeat was
// trimmed. A new node cannot validate the fence, so it requests the session's state.
func TestLogBeginsJustBeforeAFence(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, dying := w.nodes[0], w.nodes[1]
	w.mustConnect(dying, "c")
	dying.stop(t)
	for range 4 {
		w.tick()
	}
	w.dropAll()
	w.skip(a)
	w.appendState(a, "c", false)
	for a.c.Stats().Fences.Load() == 0 {
		w.tick()
	}
	w.start(vfs.NewMem())
	w.tick()
	w.mustAgree("c")
}

// A state request is stored after the last node that could answer it has left. The request must not
// recreate the key, so that the session survives when that node returns.
func TestUnansweredStateRequest(t *testing.T) {
	w := newLegacyWorld(t, 1)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	b := w.startAfterTrim()
	for range listenTime / time.Second {
		w.tick()
	}
	b.delaying = true
	a.change(detach("c", 3)).settled(w).mustSucceed(t)
	a.c.Leave()
	a.stop(t)
	b.release()
	w.settle()
	w.start(a.fs)
	w.tick()
	if w.mustConnect(b, "c") == nil {
		t.Error("the session was lost")
	}
	w.mustAgree("c")
}

// A node appends a session from its old view. The session's owner was fenced in the trimmed part of
// the log, and a node that has read the fence corrects the state.
func TestOldStateNamesAFencedOwner(t *testing.T) {
	w := newLegacyWorld(t, 2)
	a, left := w.nodes[0], w.nodes[1]
	q := a.c.queueOf("c")
	prev := head{owner: left.c.local[q].nodeID, principal: "p"}
	left.c.Leave()
	w.settle()
	left.stop(t)
	w.nodes = w.nodes[:1]
	b := w.startAfterTrim()
	for range 2 * tombstoneTTL / 1000 {
		w.tick()
	}
	body, err := stateOf(b.c.db, q, "c", &prev)
	check(t, err)
	old := record{kind: kindState, node: b.c.local[q].nodeID, base: none, baseTime: b.c.local[q].originTime, key: "c", body: body}
	w.append(q, old.append(nil))
	w.settle()
	mustOwnNothing(t, b, "c")
	w.mustAgree("c")
}
