package sessionlog

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func willOf(id uint64, delay uint32) *store.Will {
	return &store.Will{ID: id, Topic: "w", Payload: []byte("gone"), QoS: 1, Delay: delay}
}

// connectWithWill connects the client "c" to n with a will.
func (w *world) connectWithWill(n *node, will *store.Will, expiry uint32) {
	w.t.Helper()
	a := n.connect("c", store.Change{Expiry: expiry, Will: will})
	w.settle()
	if !a.done || a.err != nil {
		w.t.Fatalf("connect: done %v, error %v", a.done, a.err)
	}
}

// pendingWills returns the IDs of the wills that the node should publish.
func (n *node) pendingWills() (ids []uint64) {
	n.w.t.Helper()
	list, next, err := n.c.PendingWills(n.w.now, "", 10)
	if err != nil || next != "" {
		n.w.t.Fatal(next, err)
	}
	for _, o := range list {
		ids = append(ids, o.Will.ID)
	}
	return ids
}

// wantPending checks that the running nodes together list exactly the given wills for publishing.
// Several nodes may list a will once its grace period has passed.
func (w *world) wantPending(want ...uint64) {
	w.t.Helper()
	var got []uint64
	for _, n := range w.nodes {
		if !n.closed && !n.paused {
			got = append(got, n.pendingWills()...)
		}
	}
	slices.Sort(got)
	got = slices.Compact(got)
	if !slices.Equal(got, want) {
		w.t.Errorf("pending wills = %v, want %v", got, want)
	}
	w.mustAgree("c")
}

// claim makes a node claim a will of client "c", replacing the claim that it currently sees, and
// reports whether it succeeded.
func (n *node) claim(id uint64, claim Claim) (mine bool) {
	n.w.t.Helper()
	before, _, _, err := n.c.WillStatus("c", id)
	if err != nil {
		n.w.t.Fatal(err)
	}
	o := new(changeResult)
	n.c.ClaimWill("c", id, before, claim, o)
	n.w.settle()
	o.mustSucceed(n.w.t)
	_, mine, _, err = n.c.WillStatus("c", id)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return mine
}

func (n *node) markSent(id uint64) {
	n.w.t.Helper()
	o := new(changeResult)
	n.c.WillSent("c", id, o)
	n.w.settle()
	o.mustSucceed(n.w.t)
}

// kill stops a node and waits until the others have fenced it.
func (w *world) kill(n *node) {
	w.t.Helper()
	n.stop(w.t)
	for range 9 {
		w.tick()
	}
}

// The wills of a dead node are due once their delay has elapsed after its fence. Only one node can
// claim a will, and the will is removed when that node marks it as sent.
func TestWillsOfADeadNode(t *testing.T) {
	for _, expiry := range []uint32{0, 1000} {
		for _, delay := range []uint32{0, 20} {
			t.Run(fmt.Sprint("expiry ", expiry, ", delay ", delay), func(t *testing.T) {
				w := newWorld(t, 3)
				w.connectWithWill(w.nodes[0], willOf(1, delay), expiry)
				w.wantPending()
				w.kill(w.nodes[0])
				if delay > 0 && expiry > 0 {
					w.wantPending()
					w.now = w.now.Add(20 * time.Second)
				}
				w.wantPending(1)
				b, c := w.nodes[1], w.nodes[2]
				if !b.claim(1, Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}) {
					t.Fatal("the claim failed")
				}
				if got := c.pendingWills(); got != nil {
					t.Errorf("another node lists the claimed wills %v", got)
				}
				if c.claim(1, Claim{Since: 6}) {
					t.Error("two nodes claimed the will")
				}
				w.wantPending(1)
				b.markSent(1)
				w.wantPending()
			})
		}
	}
}

// If two nodes claim a will at the same time, exactly one succeeds.
func TestConcurrentWillClaims(t *testing.T) {
	w := newWorld(t, 3)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	b, c := w.nodes[1], w.nodes[2]
	for i, n := range []*node{b, c} {
		n.c.ClaimWill("c", 1, Claim{}, Claim{Since: int64(5 + i)}, new(changeResult))
	}
	w.settle()
	_, one, _, _ := b.c.WillStatus("c", 1)
	claim, two, _, _ := c.c.WillStatus("c", 1)
	if one == two || claim.Since != 5 {
		t.Errorf("claimed by b: %v, by c: %v; the claim is %+v", one, two, claim)
	}
}

// When a will's claimant dies, another node can take over the claim, but only if it names the old
// claim and so knows where to look for the message.
func TestWillClaimedByADeadNode(t *testing.T) {
	w := newWorld(t, 4)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	b, c := w.nodes[1], w.nodes[2]
	first := Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}
	b.claim(1, first)
	w.kill(b)
	w.wantPending(1)
	c.c.ClaimWill("c", 1, Claim{}, Claim{Since: 6}, new(changeResult))
	w.settle()
	if got, mine, ok, err := c.c.WillStatus("c", 1); got != first || mine || !ok || err != nil {
		t.Fatalf("a claim that ignored the previous one had an effect: %+v, %v, %v, %v", got, mine, ok, err)
	}
	if !c.claim(1, Claim{Since: 6}) {
		t.Error("the claim failed")
	}
	o := new(changeResult)
	c.c.ReleaseWill("c", 1, Claim{Since: 6}, o)
	w.settle()
	o.mustSucceed(t)
	if got, mine, ok, _ := w.nodes[3].c.WillStatus("c", 1); got != (Claim{}) || mine || !ok {
		t.Errorf("after the release: %+v, %v, %v", got, mine, ok)
	}
}

// A fenced node must not release a claim that another node has taken over, because that node may
// have sent the will before dying.
func TestLateReleaseOfAWill(t *testing.T) {
	w := newWorld(t, 4)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	slow, next := w.nodes[1], w.nodes[2]
	claim := Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}
	slow.claim(1, claim)
	slow.paused = true
	for range 10 {
		w.tick()
	}
	if !next.claim(1, claim) {
		t.Fatal("the claim was not taken over")
	}
	w.kill(next)
	slow.c.ReleaseWill("c", 1, claim, nil)
	slow.paused = false
	w.settle()
	if got, _, ok, err := w.nodes[3].c.WillStatus("c", 1); got != claim || !ok || err != nil {
		t.Errorf("the claim is %+v, %v, %v", got, ok, err)
	}
}

// A client that resumes its session within the will delay cancels the will. A client that
// reconnects later or with a clean start does not.
func TestWillWhenTheClientIsBack(t *testing.T) {
	for _, c := range []struct {
		name  string
		delay uint32
		away  time.Duration
		clean bool
		want  bool
	}{
		{"in time", 10, 9 * time.Second, false, false},
		{"in time, clean", 10, 9 * time.Second, true, true},
		{"late", 10, 11 * time.Second, false, true},
	} {
		for _, dying := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, ", node died: ", dying), func(t *testing.T) {
				w := newWorld(t, 2)
				a, b := w.nodes[0], w.nodes[1]
				w.connectWithWill(a, willOf(1, c.delay), 1000)
				if dying {
					w.kill(a)
					fenced, err := b.c.Load("c")
					if err != nil {
						t.Fatal(err)
					}
					w.now = time.UnixMilli(fenced.WillAt).Add(-time.Duration(c.delay) * time.Second)
				} else {
					end := detach("c", 1)
					end.WillAt = w.now.Add(10 * time.Second).UnixMilli()
					a.change(end)
					w.settle()
				}
				w.now = w.now.Add(c.away)
				b.connect("c", store.Change{Expiry: 1000, Clean: c.clean, Will: willOf(2, 0)})
				w.settle()
				if c.want {
					w.wantPending(1)
				} else {
					w.wantPending()
				}
				if s, err := b.c.Load("c"); err != nil || s.Will == nil || s.Will.ID != 2 {
					t.Errorf("session = %+v, %v", s, err)
				}
			})
		}
	}
}

// A claimed will is published even if its client reconnects, and the new connection keeps its own
// will.
func TestWillClaimedBeforeTheClientIsBack(t *testing.T) {
	w := newWorld(t, 3)
	w.connectWithWill(w.nodes[0], willOf(1, 5), 1000)
	w.kill(w.nodes[0])
	w.now = w.now.Add(5 * time.Second)
	b, c := w.nodes[1], w.nodes[2]
	b.claim(1, Claim{Since: 5})
	w.connectWithWill(c, willOf(2, 0), 1000)
	w.wantPending(1)
	b.markSent(1)
	w.wantPending()
	if s, err := c.c.Load("c"); err != nil || s.Will == nil || s.Will.ID != 2 {
		t.Errorf("session = %+v, %v", s, err)
	}
}

// In a takeover, the will is due if the previous owner reports it as due or does not answer. A
// delayed will is due only if the session also ends.
func TestWillAtTakeover(t *testing.T) {
	handOff := func(kind store.ChangeKind, at int64) func(*world, *node) {
		return func(w *world, n *node) {
			end := detach("c", 1)
			end.Kind, end.WillAt = kind, at
			n.change(end)
		}
	}
	silent := func(w *world, _ *node) {
		w.tick()
		w.tick()
	}
	for _, c := range []struct {
		name   string
		delay  uint32
		expiry uint32
		clean  bool
		then   func(*world, *node)
		want   bool
	}{
		{"previous owner reports the will as due", 0, 1000, false, handOff(store.Detach, store.Immediately), true},
		{"client had sent DISCONNECT", 0, 1000, false, handOff(store.Detach, 0), false},
		{"resumed within the delay", 9, 1000, false, handOff(store.Detach, 1<<50), false},
		{"no answer", 0, 1000, false, silent, true},
		{"no answer, resumed within the delay", 9, 1000, false, silent, false},
		{"clean start", 9, 1000, true, handOff(store.Detach, 1<<50), true},
		{"clean start after DISCONNECT", 9, 1000, true, handOff(store.Detach, 0), false},
		{"clean start, no answer", 9, 1000, true, silent, true},
		{"ends with its connection", 9, 0, false, handOff(store.Remove, store.Immediately), true},
		{"ends with its connection, after DISCONNECT", 9, 0, false, handOff(store.Remove, 0), false},
		{"ends with its connection, no answer", 9, 0, true, silent, true},
	} {
		for _, announced := range []bool{false, true} {
			if announced && !c.clean {
				continue
			}
			t.Run(fmt.Sprint(c.name, ", announced ", announced), func(t *testing.T) {
				w := newWorld(t, 2)
				a, b := w.nodes[0], w.nodes[1]
				w.connectWithWill(a, willOf(1, c.delay), c.expiry)
				a.paused = true
				to := &connectResult{}
				if announced {
					b.c.Announce("c", "p")
				} else {
					to = b.connect("c", store.Change{Expiry: 1000, Clean: c.clean, Will: willOf(2, 0)})
				}
				w.settle()
				if got := b.pendingWills(); got != nil {
					t.Errorf("wills %v are pending before the handoff", got)
				}
				c.then(w, a)
				a.paused = false
				w.settle()
				if c.want {
					w.wantPending(1)
				} else {
					w.wantPending()
				}
				if !announced && (!to.done || to.err != nil) {
					t.Errorf("connect result: %+v", to)
				}
				if resumes := !c.clean && c.expiry > 0; resumes != (to.old != nil) {
					t.Errorf("session = %+v", to.old)
				}
				if old := to.old; old != nil && len(old.Cursor) > 0 && old.Cursor[0].Offset != 1 {
					t.Errorf("session = %+v", to.old)
				}
			})
		}
	}
}

// The previous owner's final record must not change a session that has started since.
func TestFinalOfAnotherSession(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.connectWithWill(a, willOf(1, 0), 1000)
	to := b.connect("c", store.Change{Expiry: 1000, Clean: true})
	w.settle()
	a.change(detach("c", 77))
	w.settle()
	if s, err := b.c.Load("c"); !to.done || to.err != nil || err != nil || len(s.Cursor) != 0 || s.UncleanDisconnect || s.SentUpTo != nil {
		t.Errorf("connect result: %+v; session = %+v, %v", to, s, err)
	}
}

// Removing a session makes its will due if the connection has already ended, but not if the client
// is still connected.
func TestWillOfASessionThatIsRemoved(t *testing.T) {
	for _, disconnected := range []bool{true, false} {
		w := newWorld(t, 2)
		a, b := w.nodes[0], w.nodes[1]
		w.connectWithWill(a, willOf(1, 100), 1000)
		n := a
		if disconnected {
			end := detach("c", 1)
			end.WillAt = w.now.Add(100 * time.Second).UnixMilli()
			a.change(end)
			w.settle()
			n = b
		}
		n.change(store.Change{Kind: store.Remove, Client: "c"})
		w.settle()
		if disconnected {
			w.wantPending(1)
			b.claim(1, Claim{Since: 1})
			b.markSent(1)
		}
		w.wantPending()
		if h, err := b.c.headOf("c"); err != nil || !h.tombstone {
			t.Errorf("head = %+v, %v; want a tombstone", h, err)
		}
	}
}

// When a CONNECT fails after its record was accepted, the earlier will is restored to the session,
// unless it had already become pending. Either way it is published once.
func TestPendingWillIsNotRestored(t *testing.T) {
	for _, late := range []bool{false, true} {
		w := newWorld(t, 2)
		a, b := w.nodes[0], w.nodes[1]
		w.connectWithWill(a, willOf(1, 10), 1000)
		end := detach("c", 1)
		end.WillAt = w.now.Add(10 * time.Second).UnixMilli()
		a.change(end)
		w.settle()
		if late {
			w.now = w.now.Add(11 * time.Second)
		}
		w.mustConnect(b, "c")
		b.change(store.Change{Kind: store.Connect, Client: "c", Principal: "p", Expiry: 1000, Will: willOf(1, 10)})
		end.WillAt = w.now.Add(5 * time.Second).UnixMilli()
		b.change(end)
		w.settle()
		w.now = w.now.Add(10 * time.Second)
		w.wantPending(1)
		b.claim(1, Claim{Since: 1})
		b.markSent(1)
		w.wantPending()
	}
}

// Pending wills and their claims survive a state record and a restart.
func TestPendingWillsAreKept(t *testing.T) {
	w := newWorld(t, 3)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	b := w.nodes[1]
	claim := Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}
	b.claim(1, claim)
	w.now = w.now.Add(time.Minute)
	for _, n := range w.nodes[1:] {
		if err := n.c.rewriteKeys(); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	if got, mine, ok, err := b.c.WillStatus("c", 1); got != claim || !mine || !ok || err != nil {
		t.Errorf("after the state record: %+v, %v, %v, %v", got, mine, ok, err)
	}
	w.mustAgree("c")
	c := w.nodes[2]
	c.stop(t)
	restarted := w.start(c.fs)
	if got, mine, ok, err := restarted.c.WillStatus("c", 1); got != claim || mine || !ok || err != nil {
		t.Errorf("after a restart: %+v, %v, %v, %v", got, mine, ok, err)
	}
	w.kill(b)
	if got := restarted.pendingWills(); !slices.Equal(got, []uint64{1}) {
		t.Errorf("pending wills after a restart = %v, want [1]", got)
	}
}

// When a client has too many pending wills, the oldest are dropped and counted.
func TestTooManyWills(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	for id := range uint64(maxPendingWills + 2) {
		w.connectWithWill(n, willOf(id+1, 0), 1000)
		end := detach("c", 1)
		end.WillAt = store.Immediately
		n.change(end)
		w.settle()
	}
	if got := n.pendingWills(); len(got) != maxPendingWills || got[0] != 3 || n.c.Stats().WillsDropped.Load() != 2 {
		t.Errorf("pending wills = %v, dropped %d", got, n.c.Stats().WillsDropped.Load())
	}
}

// If a node claims a will in its very first record and then dies, another node publishes the will.
func TestWillClaimedBeforeFirstHeartbeat(t *testing.T) {
	w := newWorld(t, 3)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	late := w.start(vfs.NewMem())
	if !late.claim(1, Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}) {
		t.Fatal("the claim failed")
	}
	w.wantPending(1)
	w.kill(late)
	w.wantPending(1)
	if !w.nodes[1].claim(1, Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}) {
		t.Error("no other node could take over the claim")
	}
}

// A will is still published if its claimant died so long ago that it has been removed from the node
// table.
func TestWillClaimedByForgottenNode(t *testing.T) {
	w := newWorld(t, 3)
	w.connectWithWill(w.nodes[0], willOf(1, 0), 1000)
	w.kill(w.nodes[0])
	b, c := w.nodes[1], w.nodes[2]
	claim := Claim{At: store.Position{Queue: 9, Offset: 7}, Since: 5}
	b.claim(1, claim)
	w.kill(b)
	c.stop(t)
	w.now = w.now.Add(25 * time.Hour)
	restarted := w.start(c.fs)
	w.tick()
	w.wantPending(1)
	if !restarted.claim(1, claim) {
		t.Error("the claim failed")
	}
	w.start(vfs.NewMem()) // this node reads the whole history
	w.wantPending(1)
}
