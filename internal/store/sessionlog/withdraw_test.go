package sessionlog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// advance runs the world for the given number of seconds.
func (w *world) advance(seconds int) {
	for end := w.now.Add(time.Duration(seconds) * time.Second); w.now.Before(end); {
		w.tick()
	}
}

// The will of a CONNECT that was refused because the log was slow is never published, whatever the
// client does next [MQTT-3.1.2-8].
func TestNoWillOfAnAbandonedConnect(t *testing.T) {
	for name, then := range map[string]func(a, b *node){
		"nothing":                       func(_, _ *node) {},
		"retry on the same node":        func(a, _ *node) { a.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)}) },
		"retry on another node":         func(_, b *node) { b.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)}) },
		"clean session on another node": func(_, b *node) { b.c.Announce("c", "p") },
	} {
		for _, expiry := range []uint32{0, 1000} {
			t.Run(name, func(t *testing.T) {
				w := newWorld(t, 2)
				a, b := w.nodes[0], w.nodes[1]
				a.paused = true
				a.connect("c", store.Change{Expiry: expiry, Will: willOf(1, 0)})
				a.c.Abandon("c")
				w.settle()
				then(a, b)
				w.settle()
				a.paused = false
				w.advance(7)
				w.wantPending()
			})
		}
	}
}

// If an abandoned CONNECT has canceled a delayed will, that will is restored and published.
func TestAbandonedConnectRestoresTheEarlierWill(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	w.connectWithWill(a, willOf(1, 5), 1000)
	end := detach("c", 1)
	end.WillAt = w.now.Add(5 * time.Second).UnixMilli()
	a.change(end).settled(w).mustSucceed(t)
	a.paused = true
	a.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)})
	a.c.Abandon("c")
	a.paused = false
	w.settle()
	w.wantPending()
	w.advance(6)
	w.wantPending(1)
}

// After a node crashes, a client that reconnects within WillGrace of the node's last heartbeat
// cancels its will, whether or not the node has been fenced yet.
func TestWillGraceAfterACrash(t *testing.T) {
	for _, c := range []struct {
		name         string
		grace, after int // seconds
		returns      bool
		want         []uint64
	}{
		{"back before the fence", 12, 1, true, nil},
		{"back after the fence", 12, 9, true, nil},
		{"not due yet", 12, 9, false, nil},
		{"not back in time", 12, 14, false, []uint64{1}},
		{"back too late", 12, 14, true, []uint64{1}},
		{"back too late, before the fence", 2, 3, true, []uint64{1}},
		{"no grace", 0, 1, true, []uint64{1}},
	} {
		for _, expiry := range []uint32{0, 1000} {
			t.Run(c.name, func(t *testing.T) {
				w := newWorld(t, 2)
				a, b := w.nodes[0], w.nodes[1]
				b.c.opts.WillGrace = time.Duration(c.grace) * time.Second
				w.advance(c.grace) // a node that has just started would extend the grace period
				w.connectWithWill(a, willOf(1, 0), expiry)
				a.stop(t)
				w.advance(c.after)
				if expired, err := b.c.Expired(w.now, 10); err != nil || (len(expired) > 0 && c.want == nil) {
					t.Errorf("the session expired during the grace period, which would make its will due (error: %v)", err)
				}
				if c.returns {
					b.connect("c", store.Change{Expiry: expiry, Will: willOf(2, 0)})
					w.advance(3)
				}
				w.wantPending(c.want...)
			})
		}
	}
}

// The client has given up and moved on. Its new node need not wait for the handoff timeout.
func TestAbandonedConnectIsHandedOff(t *testing.T) {
	for _, will := range []*store.Will{nil, willOf(1, 0)} {
		w := newWorld(t, 2)
		a, b := w.nodes[0], w.nodes[1]
		a.paused = true
		a.connect("c", store.Change{Expiry: 1000, Will: will})
		a.c.Abandon("c")
		w.settle()
		got := b.connect("c", store.Change{Expiry: 1000})
		w.settle()

		a.paused = false
		w.settle()
		if !got.done || got.err != nil {
			t.Errorf("with the will %v, got %+v", will, got)
		}
		w.wantPending()
	}
}

// The earlier connection ends with a DISCONNECT during the takeover, and leaves no will to restore.
func TestAbandonedConnectRestoresNoWillAfterADisconnect(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.connectWithWill(a, willOf(1, 5), 1000)
	b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if !b.c.Abandon("c") || a.c.Abandon("c") || b.c.Abandon("unknown") {
		t.Error("Abandon must succeed only for a waiting CONNECT")
	}
	a.change(detach("c", 1)).settled(w).mustSucceed(t)
	w.advance(7)
	w.wantPending()
}

// Only the will's own user can cancel it. A new node allows the full grace period.
func TestWhoMayUseTheWillGrace(t *testing.T) {
	for _, c := range []struct {
		principal string
		after     int // seconds since the start of the new node
		want      []uint64
	}{{"p", 0, nil}, {"p", 9, nil}, {"thief", 9, []uint64{1}}} {
		w := newWorld(t, 1)
		w.connectWithWill(w.nodes[0], willOf(1, 0), 0)
		w.nodes[0].stop(t)
		w.pass(time.Hour)

		n := w.start(vfs.NewMem())
		n.c.opts.WillGrace = 12 * time.Second
		w.advance(c.after)
		got := n.connect("c", store.Change{Principal: c.principal, Expiry: 1000})
		w.advance(7)
		if !got.done || got.err != nil {
			t.Errorf("%+v: got %+v", c, got)
		}
		w.wantPending(c.want...)
	}
}

// The log loses the client ID while the will of its abandoned CONNECT is being withdrawn. Nothing
// is left to withdraw, and the client can connect again.
func TestWithdrawalEndsIfTheKeyIsLost(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	q := n.c.queueOf("c")
	n.connect("c", store.Change{Expiry: 1000, Will: willOf(1, 0)})
	n.c.Abandon("c")
	n.delaying = true
	w.settle()

	n.delaying, n.delayed, w.log[q] = false, nil, nil
	check(t, n.c.Rebuild(q, 0, true))
	check(t, n.c.Begin(q))
	w.advance(2)
	if s := w.mustConnect(n, "c"); s != nil {
		t.Errorf("unexpected session: %+v", s)
	}
	w.wantPending()
}
