package sessionlog

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// stopWithWill ends the connection of client "c" as a graceful shutdown does.
func (w *world) stopWithWill(n *node) {
	w.t.Helper()
	end := detach("c", 1)
	end.Stops, end.WillAt = true, w.now.UnixMilli()
	n.change(end).settled(w).mustSucceed(w.t)
}

func TestHeldWill(t *testing.T) {
	for name, c := range map[string]struct {
		end             func(w *world, n *node)
		isHeld, stopped bool
	}{
		"connected": {end: func(*world, *node) {}},
		"crashed":   {end: (*world).kill, isHeld: true},
		"stopped":   {end: (*world).stopWithWill, isHeld: true, stopped: true},
		"disconnected by the client": {end: func(w *world, n *node) {
			end := detach("c", 1)
			end.WillAt = w.now.UnixMilli()
			n.change(end).settled(w).mustSucceed(w.t)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			lostAt := w.now.UnixMilli()
			w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
			c.end(w, w.nodes[0])

			held, err := w.nodes[1].c.HeldWill("c")
			if err != nil || (held != nil) != c.isHeld {
				t.Fatalf("got %+v, %v", held, err)
			}
			if c.isHeld && (held.Will.ID != 1 || held.Principal != "p" || held.Stopped != c.stopped || held.LostAt != lostAt) {
				t.Errorf("got %+v, want a will that was lost at %d", held, lostAt)
			}
		})
	}
}

// A client that returns after its node's shutdown cancels its will. Another user must not.
func TestWillAfterAShutdown(t *testing.T) {
	for principal, want := range map[string][]uint64{"p": nil, "thief": {1}} {
		t.Run(principal, func(t *testing.T) {
			w := newWorld(t, 2)
			w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
			w.stopWithWill(w.nodes[0])
			w.nodes[1].connect("c", store.Change{Principal: principal, Expiry: 1000})
			w.advance(6)
			w.wantPending(want...)
		})
	}
}

// The responsible node may not publish wills at all, so the others follow after a while.
func TestAnyNodeMayClaimAnOverdueWill(t *testing.T) {
	for _, isOnline := range []bool{false, true} {
		w := newWorld(t, 2)
		w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
		end := detach("c", 1)
		end.WillAt = store.Immediately
		w.nodes[0].change(end).settled(w).mustSucceed(t)
		grace := claimGrace
		if isOnline {
			w.mustConnect(w.nodes[1], "c")
			grace = ownerGrace
		}

		count := func() int { return len(w.nodes[0].pendingWills()) + len(w.nodes[1].pendingWills()) }
		w.pass(grace - time.Millisecond)
		early := count()
		w.pass(time.Millisecond)
		if late := count(); early != 1 || late != 2 {
			t.Errorf("online: %t; %d nodes list the will at first, and %d later", isOnline, early, late)
		}
	}
}

// The node to which a client is returning may be about to withdraw the will, or to publish it
// before the CONNACK.
func TestWillIsLeftToAPendingConnect(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.connectWithWill(n, willOf(1, 0), 1000)
	end := detach("c", 1)
	end.WillAt = store.Immediately
	n.change(end).settled(w).mustSucceed(t)

	n.connect("c", store.Change{Expiry: 1000})
	for _, isPending := range []bool{true, false} {
		earlier, err := n.c.EarlierWills("c")
		if listed := n.pendingWills(); err != nil || len(earlier) != 1 || earlier[0].Busy != isPending || (listed == nil) != isPending {
			t.Errorf("pending: %t; got %+v and %v, %v", isPending, earlier, listed, err)
		}
		w.settle()
	}
}

func TestWillStatusOfAnotherWill(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(n, "without")
	w.connectWithWill(n, willOf(1, 0), 1000)
	for _, c := range []struct {
		client string
		id     uint64
		exists bool
	}{{"c", 1, true}, {"c", 2, false}, {"without", 1, false}, {"unknown", 1, false}} {
		if _, mine, ok, err := n.c.WillStatus(c.client, c.id); ok != c.exists || mine || err != nil {
			t.Errorf("%+v: got %t, %t, %v", c, mine, ok, err)
		}
	}
}

// A delayed message is claimed like a will, but only its partition's owner may publish it.
func TestClaimedDelayedMessage(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	d := &store.Delayed{Publisher: "c", Due: w.now.UnixMilli(), Message: store.Message{Topic: "t", Payload: []byte("later")}}
	key, err := n.c.NewDelayedKey(d)
	check(t, err)
	n.change(*view.DelayedChange(key, d)).settled(w).mustSucceed(t)
	claimed := new(changeResult)
	n.c.ClaimWill(key, store.DelayedWillID, Claim{}, Claim{Since: 5}, claimed)
	claimed.settled(w).mustSucceed(t)
	if wills := n.pendingWills(); wills != nil {
		t.Errorf("it is listed as the will %v", wills)
	}

	for _, outage := range []error{nil, store.ErrUnavailable} {
		n.unavailable[n.c.queueOf("c")] = outage
		var got []store.Delayed
		check(t, n.c.EachDelayed(store.DelayedQuery{}, func(d *store.Delayed) bool { got = append(got, *d); return true }))
		if len(got) != 1 || got[0].Spent || string(got[0].Message.Payload) != "later" || got[0].Unavailable != (outage != nil) {
			t.Errorf("with the outage %v, got %+v", outage, got)
		}
	}
}

// A takeover decides about the latest will, and does not make an earlier one wait again.
func TestTakeoverDoesNotDelayAnEarlierWill(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.connectWithWill(a, willOf(1, 0), 1000)
	end := detach("c", 1)
	end.WillAt = store.Immediately
	a.change(end).settled(w).mustSucceed(t)
	w.connectWithWill(a, willOf(2, 0), 1000)

	w.pass(ownerGrace)
	b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	a.change(end).settled(w).mustSucceed(t)
	if got := a.pendingWills(); !slices.Equal(got, []uint64{1}) {
		t.Errorf("the node that is not responsible lists the wills %v, want only the overdue one", got)
	}
}

// The ID 0 also means that no will has been moved out of the session.
func TestWillWithoutAnIDIsStored(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(n, "c")
	n.change(store.Change{Kind: store.Connect, Client: "c", Principal: "p", Expiry: 1000, Will: willOf(0, 0)}).settled(w).mustSucceed(t)
	if s, err := n.c.Load("c"); err != nil || s == nil || s.Will == nil {
		t.Errorf("got %+v, %v", s, err)
	}
}

// Two owners of a partition would publish its delayed messages out of order, and none not at all.
func TestEachPartitionHasOneOwner(t *testing.T) {
	w := newWorld(t, 3)
	expect := func(when string, nodes ...*node) {
		t.Helper()
		for partition := range store.DelayedLanes {
			owners := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !n.c.OwnsPartition(partition) })
			if len(owners) != 1 {
				t.Errorf("%s: partition %d has %d owners", when, partition, len(owners))
			}
		}
	}
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	expect("at first", a, b, c)

	w.appendHeartbeat(0, 5, 0)
	w.settle()
	expect("beside version 0.2", a, b, c)

	a.unavailable[0], b.unavailable[0] = store.ErrUnavailable, store.ErrUnavailable
	w.append(1, c.c.OwnFence(1))
	w.settle()
	expect("after a fence that the first queue has missed", a, b)
}
