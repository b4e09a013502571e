package sessionlog

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A client that reconnects to another node finds its session as it left it.
func TestReconnectToAnotherNode(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	if old := w.mustConnect(a, "c"); old != nil {
		t.Fatalf("unexpected session: %+v", old)
	}
	sub, end := a.change(subscribe("c", "a/#")), a.change(detach("c", 5))
	w.settle()
	sub.mustSucceed(t)
	end.mustSucceed(t)
	old := w.mustConnect(b, "c")
	if old == nil || len(old.Subscriptions) != 1 || old.Cursor[0].Offset != 5 || old.UncleanDisconnect || old.SentUpTo[0].Offset != 5 {
		t.Fatalf("resumed session = %+v", old)
	}
	w.mustAgree("c")
}

// When a connected client moves to another node, the previous owner hands off the session, and its
// other changes are rejected.
func TestTakeover(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	sub := a.change(subscribe("c", "a/#"))
	w.settle()
	sub.mustSucceed(t)
	to := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if to.done || len(a.taken) != 1 {
		t.Fatalf("before the handoff: connect done %v; Taken calls on the previous owner: %v", to.done, a.taken)
	}
	late := a.change(subscribe("c", "late"))
	late.mustFail(t, store.ErrTakenOver)
	final := a.change(detach("c", 9))
	w.settle()
	final.mustSucceed(t)
	if !to.done || to.err != nil || to.old == nil || to.old.Cursor[0].Offset != 9 || to.old.UncleanDisconnect ||
		len(to.old.Subscriptions) != 1 {
		t.Fatalf("takeover result: %+v", to)
	}
	more := b.change(subscribe("c", "b"))
	w.settle()
	more.mustSucceed(t)
	w.mustAgree("c")
}

// If the previous owner does not answer in time, the takeover is forced, and the previous owner's
// later records are rejected.
func TestForcedTakeover(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.paused, a.delaying = true, true
	late := a.change(subscribe("c", "late"))
	to := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if to.done {
		t.Fatal("the new owner did not wait for the handoff")
	}
	w.tick()
	w.tick()
	if !to.done || to.err != nil || to.old == nil || !to.old.UncleanDisconnect {
		t.Fatalf("takeover result: %+v", to)
	}
	a.release()
	a.paused = false
	w.settle()
	late.mustFail(t, store.ErrTakenOver)
	if s, err := b.c.Load("c"); err != nil || len(s.Subscriptions) != 0 {
		t.Fatalf("session = %+v, %v; want no subscriptions", s, err)
	}
	end := a.change(detach("c", 1))
	end.mustSucceed(t)
	w.mustAgree("c")
}

// If two nodes request the same client ID at the same time, the later request ends up with it.
func TestConcurrentConnects(t *testing.T) {
	w := newWorld(t, 3)
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustConnect(a, "c")
	x := b.connect("c", store.Change{Expiry: 1000})
	y := c.connect("c", store.Change{Expiry: 1000})
	w.settle()
	final := a.change(detach("c", 3))
	w.settle()
	final.mustSucceed(t)
	w.tick()
	w.tick()
	if !x.done || !y.done {
		t.Fatalf("connects done: %v, %v; want both", x.done, y.done)
	}
	if y.err != nil || y.old == nil || y.old.Cursor[0].Offset != 3 {
		t.Fatalf("result of the later connect: %+v", y)
	}
	if x.err == nil && len(b.taken) != 1 {
		t.Fatal("the first node was not notified that it lost the client")
	}
	w.mustAgree("c")
}

// A client cannot take another principal's client ID, even through a different node.
func TestClientIDOfAnotherPrincipal(t *testing.T) {
	w := newWorld(t, 2)
	w.mustConnect(w.nodes[0], "c")
	x := w.nodes[1].connect("c", store.Change{Principal: "thief", Expiry: 9})
	w.settle()
	if !x.done || x.err == nil || len(w.nodes[0].taken) != 0 {
		t.Fatalf("the other principal's connect result: %+v; Taken calls on the owner: %v", x, w.nodes[0].taken)
	}
	w.nodes[0].c.Announce("d", "p")
	w.settle()
	w.nodes[1].c.Announce("d", "thief")
	w.settle()
	if len(w.nodes[0].taken) != 0 || len(w.nodes[1].taken) != 1 {
		t.Fatalf("Taken calls on the two nodes: %v and %v", w.nodes[0].taken, w.nodes[1].taken)
	}
}

// A session that ends with its connection also has a single owner, and leaves only a tombstone
// behind.
func TestAnnounced(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.c.Announce("c", "p")
	w.settle()
	b.c.Announce("c", "p")
	w.settle()
	if len(a.taken) != 1 {
		t.Fatalf("Taken calls: %v, want one", a.taken)
	}
	removed := a.change(store.Change{Kind: store.Remove, Client: "c"})
	removed.mustSucceed(t)
	removed = b.change(store.Change{Kind: store.Remove, Client: "c"})
	w.settle()
	removed.mustSucceed(t)
	h, err := a.c.headOf("c")
	if err != nil || !h.tombstone || len(a.c.chains)+len(b.c.chains) != 0 {
		t.Fatalf("after the removal: head %+v, %v; %d and %d chains", h, err, len(a.c.chains), len(b.c.chains))
	}
}

// A record that is stored twice is accepted only once, even if the duplicate arrives late.
func TestDuplicateRecord(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	a.delaying = true
	x := a.connect("c", store.Change{Expiry: 1000})
	twice := a.delayed
	a.release()
	w.settle()
	if !x.done || x.err != nil {
		t.Fatalf("%+v", x)
	}
	end := a.change(store.Change{Kind: store.Remove, Client: "c"})
	w.settle()
	end.mustSucceed(t)
	w.append(twice[0].q, twice[0].record)
	w.settle()
	h, err := a.c.headOf("c")
	if err != nil || !h.tombstone {
		t.Fatalf("%+v, %v", h, err)
	}
	// After the tombstone has expired, the duplicate is accepted, and the client ID is released
	// immediately.
	w.now = w.now.Add(time.Hour)
	w.append(twice[0].q, twice[0].record)
	w.settle()
	w.mustAgree("c")
	if h, err := a.c.headOf("c"); err != nil || h.owner != 0 {
		t.Fatalf("%+v, %v", h, err)
	}
}

// A dead node is fenced. Its sessions can then be resumed without a handoff, and they start to
// expire.
func TestFence(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.c.Announce("clean", "p")
	w.settle()
	a.closed = true
	for range 8 {
		w.tick()
	}
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if !x.done || x.err != nil || x.old == nil || !x.old.UncleanDisconnect {
		t.Fatalf("%+v", x)
	}
	if h, err := b.c.headOf("clean"); err != nil || !h.tombstone {
		t.Fatalf("%+v, %v", h, err)
	}
	a.closed = false // so that the cleanup closes it
}

// A fenced node finds out when it reads again. It calls Options.Taken for each of its clients and
// continues under a new ID.
func TestFencedNodeContinues(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	w.mustConnect(a, "c")
	a.paused, a.delaying = true, true
	before := a.change(subscribe("c", "late"))
	for range 8 {
		w.tick()
	}
	a.paused = false
	a.release()
	w.settle()
	if len(a.taken) != 1 {
		t.Fatalf("Taken calls: %v, want one", a.taken)
	}
	before.mustFail(t, store.ErrTakenOver)
	end := a.change(detach("c", 4))
	w.settle()
	end.mustSucceed(t)
	w.tick()
	if old := w.mustConnect(a, "c"); old == nil || len(old.Subscriptions) != 0 {
		t.Fatalf("%+v", old)
	}
	w.mustAgree("c")
}

// A node ends up with the same state as the others, whether it starts without a view or restarts
// with its existing one.
func TestFreshNode(t *testing.T) {
	w := newWorld(t, 2)
	w.mustConnect(w.nodes[0], "c")
	w.nodes[0].change(subscribe("c", "a/#"))
	w.settle()
	w.start(vfs.NewMem())
	w.settle()
	w.mustAgree("c")
	w.nodes[1].stop(t)
	again := w.start(w.nodes[1].fs)
	w.settle()
	w.mustAgree("c")
	if again.c.Sessions() != 1 || w.nodes[0].c.Sessions() != 1 {
		t.Errorf("the nodes have %d and %d sessions, want 1 each", again.c.Sessions(), w.nodes[0].c.Sessions())
	}
}

// Heartbeats carry the checkpoint of the sessions that are caught up, and it becomes their position
// when their owner dies.
func TestCheckpoint(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	p := a.change(store.Change{Kind: store.Progress, Client: "c", Follows: true, Cursor: []store.Position{{Queue: 7, Offset: 1}}})
	w.settle()
	p.mustSucceed(t)
	a.change(store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Queue: 7, Offset: 50}, {Queue: 8, Offset: 2}}}).mustSucceed(t)
	w.tick()
	a.change(store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Queue: 7, Offset: 60}, {Queue: 8, Offset: 2}}}).mustSucceed(t)
	w.tick()
	a.closed = true
	for range 8 {
		w.tick()
	}
	old := w.mustConnect(b, "c")
	if old == nil || len(old.Cursor) != 2 || old.Cursor[0].Offset != 60 || old.Cursor[1].Offset != 2 {
		t.Fatalf("%+v", old)
	}
	a.closed = false
}

// Records that a truncation has removed are restored by the nodes that had read them.
func TestLogTruncated(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	q := a.c.queueOf("c")
	lost := len(w.log[q])
	sub := a.change(subscribe("c", "a/#"))
	w.settle()
	sub.mustSucceed(t)
	w.log[q] = w.log[q][:lost]
	for _, n := range w.nodes {
		if err := n.c.Rebuild(q, 0, false); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	for _, n := range w.nodes {
		if err := n.c.Begin(q); err != nil {
			t.Fatal(err)
		}
	}
	w.tick()
	for _, n := range w.nodes {
		if s, err := n.c.Load("c"); err != nil || s == nil || len(s.Subscriptions) != 1 {
			t.Fatalf("%+v, %v", s, err)
		}
	}
	more := a.change(subscribe("c", "b"))
	w.settle()
	more.mustSucceed(t)
	end := a.change(detach("c", 3))
	w.settle()
	end.mustSucceed(t)
	w.mustConnect(b, "c")
	w.mustAgree("c")
}

// A client whose announced connection has ended may reconnect immediately, before any of its
// records have been read back.
func TestAnnouncedReconnectsImmediately(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	a.delaying = true
	a.c.Announce("c", "p")
	a.change(store.Change{Kind: store.Remove, Client: "c"})
	again := a.connect("c", store.Change{Expiry: 1000})
	a.release()
	w.settle()
	if !again.done || again.err != nil || again.old != nil {
		t.Fatalf("connect: done %v, error %v, session %+v", again.done, again.err, again.old)
	}
	a.change(subscribe("c", "f")).settled(w).mustSucceed(t)
	w.mustAgree("c")
}

// A client visits A, B and A before A has stored the end of the first connection.
func TestReconnectDuringHandoff(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.c.Announce("c", "p")
	w.settle()
	a.delaying = true
	a.c.Gone("c")
	w.pass(time.Millisecond)
	b.connectAndLeave("c")
	w.settle()
	w.pass(time.Millisecond)
	a.connectAndLeave("c")
	a.release()
	w.settle()

	if len(a.taken) != 0 {
		t.Errorf("Taken was called %d times for connections that had ended", len(a.taken))
	}
	mustOwnNothing(t, a, "c")
	mustOwnNothing(t, b, "c")
	w.mustConnect(a, "c")
}

// A connection gets the client ID and loses it in one batch of records. If it has made way for the
// next one in between, that one stays.
func TestLossOfAnEarlierConnection(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.paused = true
	a.c.Connect(&store.Change{Kind: store.Connect, Client: "c", Principal: "p", Clean: true}, func(*store.Session, error) {
		a.c.Gone("c")
		a.c.Announce("c", "p")
	})
	w.settle()
	b.c.Announce("c", "p")
	a.paused = false
	w.settle()

	if len(a.taken) != 0 || len(b.taken) != 1 {
		t.Errorf("the newest connection's node lost %v, and the other one %v", a.taken, b.taken)
	}
}

// Gone is no deletion, even if this node has not read the session that another node has stored.
func TestGoneWithoutOwnership(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(b, "c")
	b.change(detach("c", 3)).settled(w).mustSucceed(t)
	a.c.Gone("c")
	w.settle()

	if s, err := b.c.Load("c"); err != nil || s == nil {
		t.Errorf("session = %+v, %v", s, err)
	}
	mustOwnNothing(t, a, "c")
}

// The end of an announced connection is not refused, because nothing would repeat it.
func TestGoneBeyondMaxPending(t *testing.T) {
	w := newWorld(t, 1)
	a := w.nodes[0]
	a.c.opts.MaxPending = 1
	a.connectAndLeave("c")
	w.settle()
	mustOwnNothing(t, a, "c")
}

// A node of version 0.7 can be left with a client ID that no connection uses. The ID is free once
// that node has been restarted, as for an upgrade.
func TestRestartFreesUnusedClientID(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	a.c.Announce("c", "p")
	w.settle()
	a.c.Leave()
	a.stop(t)
	a = w.start(a.fs)
	w.settle()

	mustOwnNothing(t, b, "c")
	w.mustConnect(a, "c")
}

// settled settles the world and returns o.
func (o *changeResult) settled(w *world) *changeResult {
	w.settle()
	return o
}

// A session with an expiry interval of 0 ends when its node dies, so the next connection does not
// resume it [MQTT-3.1.2-23].
func TestSessionWithoutExpiryEndsWithItsNode(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.change(detach("c", 7)).settled(w).mustSucceed(t)
	resumed := a.connect("c", store.Change{}) // resumes the session with an expiry interval of 0
	w.settle()
	if resumed.err != nil || resumed.old == nil {
		t.Fatalf("connect: error %v, session %+v", resumed.err, resumed.old)
	}
	a.paused = true // the node dies
	next := b.connect("c", store.Change{Expiry: 1000})
	for range 3 {
		w.tick()
	}
	if !next.done || next.err != nil || next.old != nil {
		t.Errorf("connect: done %v, error %v, session %+v", next.done, next.err, next.old)
	}
}

// A session that ends with its connection is stored if it has a will. Another principal can neither
// disconnect its client nor make the will due, even through a node that has not read of it yet.
func TestCleanSessionOfAnotherPrincipal(t *testing.T) {
	for _, c := range []struct{ lags, announces bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			w := newWorld(t, 2)
			a, b := w.nodes[0], w.nodes[1]
			b.paused = c.lags
			w.connectWithWill(a, willOf(1, 0), 0)

			x := new(connectResult)
			if c.announces {
				b.c.Announce("c", "other")
			} else {
				x = b.connect("c", store.Change{Principal: "other", Expiry: 9})
			}
			b.paused = false
			for range 3 { // long enough for a forced takeover
				w.tick()
			}
			if refused := errors.Is(x.err, store.ErrPrincipal) || len(b.taken) == 1; !refused || len(a.taken) != 0 {
				t.Errorf("connect result: %+v; Taken calls on the two nodes: %v and %v", x, a.taken, b.taken)
			}
			if c.announces {
				end := b.change(store.Change{Kind: store.Remove, Client: "c"})
				w.settle()
				end.mustSucceed(t)
			}
			w.wantPending()
			if s, err := b.c.Load("c"); err != nil || s == nil || s.Principal != "p" || s.Will == nil {
				t.Fatalf("session = %+v, %v", s, err)
			}

			// The client ID is free as soon as the connection has ended.
			a.change(store.Change{Kind: store.Remove, Client: "c"})
			w.settle()
			x = b.connect("c", store.Change{Principal: "other", Expiry: 9})
			w.settle()
			if !x.done || x.err != nil {
				t.Errorf("connect result after the disconnect: %+v", x)
			}
		})
	}
}
