package changelog

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// passes lets n seconds pass.
func (w *world) passes(seconds int) {
	for end := w.now.Add(time.Duration(seconds) * time.Second); w.now.Before(end); {
		w.run()
	}
}

// A CONNECT that was refused because the log was slow has no will, whatever follows [MQTT-3.1.2-8].
func TestNoWillOfAnAbandonedConnect(t *testing.T) {
	for name, then := range map[string]func(a, b *node){
		"nothing":                     func(_, _ *node) {},
		"a retry at the same node":    func(a, _ *node) { a.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)}) },
		"a retry at another node":     func(_, b *node) { b.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)}) },
		"a clean one at another node": func(_, b *node) { b.c.Announce("c", "p") },
	} {
		for _, expiry := range []uint32{0, 1000} {
			t.Run(name, func(t *testing.T) {
				w := newWorld(t, 2)
				a, b := w.nodes[0], w.nodes[1]
				a.deaf = true
				a.connect("c", store.Change{Expiry: expiry, Will: willOf(1, 0)})
				a.c.Abandon("c")
				w.settle()
				then(a, b)
				w.settle()
				a.deaf = false
				w.passes(7)
				w.wantOwed()
			})
		}
	}
}

// The delayed will that an abandoned CONNECT cancelled is published after all.
func TestAbandonedConnectRestoresTheEarlierWill(t *testing.T) {
	w := newWorld(t, 2)
	a := w.nodes[0]
	w.withWill(a, willOf(1, 5), 1000)
	end := detach("c", 1)
	end.WillAt = w.now.Add(5 * time.Second).UnixMilli()
	a.change(end).is(w).must(t)
	a.deaf = true
	a.connect("c", store.Change{Expiry: 1000, Will: willOf(2, 0)})
	a.c.Abandon("c")
	a.deaf = false
	w.settle()
	w.wantOwed()
	w.passes(6)
	w.wantOwed(1)
}

// After a crash, a client that returns within WillGrace of its node's last heartbeat has no will,
// whether the node has been fenced yet or not.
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
				w.passes(c.grace) // a node that has just started waits for longer
				w.withWill(a, willOf(1, 0), expiry)
				a.stop(t)
				w.passes(c.after)
				if expired, err := b.c.Expired(w.now, 10); err != nil || len(expired) > 0 && c.want == nil {
					t.Errorf("the session expires, which makes its will due: %v", err)
				}
				if c.returns {
					b.connect("c", store.Change{Expiry: expiry, Will: willOf(2, 0)})
					w.passes(3)
				}
				w.wantOwed(c.want...)
			})
		}
	}
}
