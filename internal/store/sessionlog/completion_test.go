package sessionlog

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// requests returns one request of each kind for the offline client "c", each of which reports to a
// completion.
func requests() map[string]func(n *node) *changeResult {
	return map[string]func(n *node) *changeResult{
		"change":   func(n *node) *changeResult { return n.change(subscribe("c", "f")) },
		"deletion": func(n *node) *changeResult { return n.change(store.Change{Kind: store.Remove, Client: "c"}) },
		"progress": func(n *node) *changeResult {
			return n.change(store.Change{Kind: store.Progress, Client: "c", Cursor: at7(1)})
		},
		"report": func(n *node) *changeResult { return (&sharer{n: n, members: 1}).report(nil) },
		"will": func(n *node) *changeResult {
			o := new(changeResult)
			n.c.WillSent("c", 1, o)
			return o
		},
	}
}

// A caller that never gets its result would wait forever.
func TestEveryRequestIsAnswered(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(n, "c")
	n.change(detach("c", 1)).settled(w).mustSucceed(t)
	expect := func(when string, results map[string]*changeResult, want error) {
		t.Helper()
		for name, o := range results {
			if !o.done || !errors.Is(o.err, want) {
				t.Errorf("%s %s: done %v, error %v; want %v", name, when, o.done, o.err, want)
			}
		}
	}
	submit := func() map[string]*changeResult {
		results := map[string]*changeResult{}
		for name, request := range requests() {
			results[name] = request(n)
		}
		return results
	}

	limit := n.c.opts.MaxPending
	n.c.opts.MaxPending = 1
	expect("beyond MaxPending", submit(), store.ErrUnavailable)
	if refused := n.c.Stats().Refused.Load(); refused != int64(len(requests())) {
		t.Errorf("%d refusals were counted", refused)
	}
	n.c.opts.MaxPending = limit

	pending, waiting := submit(), n.connect("d", store.Change{Expiry: 1000})
	if second := n.connect("d", store.Change{Expiry: 1000}); !errors.Is(second.err, store.ErrUnavailable) || waiting.done {
		t.Errorf("a second CONNECT got %+v, and the first one %+v", second, waiting)
	}
	n.stop(t)
	expect("during Close", pending, store.ErrClosed)
	expect("after Close", submit(), store.ErrClosed)
	if late := n.connect("c", store.Change{}); !errors.Is(waiting.err, store.ErrClosed) || !errors.Is(late.err, store.ErrClosed) {
		t.Errorf("a CONNECT got %v during Close, and %v afterward", waiting.err, late.err)
	}
}

func TestUnusableRequestsAreRefused(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	huge := &store.Will{ID: 1, Topic: "t", Payload: make([]byte, maxChange)}
	if got := n.connect("c", store.Change{Will: huge}); !errors.Is(got.err, store.ErrTooLarge) {
		t.Errorf("a CONNECT beyond RocketMQ's limit: %+v", got)
	}
	n.change(store.Change{Kind: store.Connect, Client: "c", Will: huge}).mustFail(t, store.ErrTooLarge)
	if o := n.change(store.Change{Kind: store.Send2, Client: "c"}); !o.done || o.err == nil {
		t.Errorf("a malformed change: %+v", o)
	}

	claim := new(changeResult)
	n.c.ClaimWill("unknown", 1, Claim{}, Claim{}, claim)
	claim.settled(w).mustFail(t, store.ErrUnavailable)
}

// A repeated record is refused twice. The second refusal finds nothing in flight.
func TestRecordIsRefusedTwice(t *testing.T) {
	w := startWorld(&world{t: t, maxRecord: smallLimit}, 1)
	n := w.nodes[0]
	w.mustConnect(n, "c")
	large := n.change(subscribe("c", strings.Repeat("f", smallLimit)))
	n.oversized = slices.Repeat(n.oversized, 2)
	large.settled(w).mustFail(t, store.ErrTooLarge)
	n.change(subscribe("c", "f")).settled(w).mustSucceed(t)
}

// The reports wait behind the first one, and then share a record that RocketMQ refuses.
func TestOversizedReportsAreAnswered(t *testing.T) {
	w := startWorld(&world{t: t, maxRecord: smallLimit}, 1)
	group := &sharer{n: w.nodes[0], members: 1}
	for offset := range int64(smallLimit / 8) {
		group.outstanding = append(group.outstanding, at(7, 1000+offset))
	}
	results := []*changeResult{group.report(nil), group.report(nil), group.report(nil), group.report(nil), group.report(nil)}
	w.settle()
	for i, o := range results {
		if !o.done {
			t.Errorf("report %d has no result", i)
		}
	}
	group.report(nil).settled(w).mustSucceed(t)
}

func TestOversizedRecordDuringHandoff(t *testing.T) {
	takeOver := func(t *testing.T) (w *world, old *node, got *connectResult) {
		w = startWorld(&world{t: t, maxRecord: smallLimit}, 2)
		w.mustConnect(w.nodes[0], "c")
		return w, w.nodes[0], w.nodes[1].connect("c", store.Change{Expiry: 1000})
	}

	t.Run("an earlier change does not end it", func(t *testing.T) {
		w, old, got := takeOver(t)
		large := old.change(subscribe("c", strings.Repeat("f", smallLimit)))
		refused := old.oversized
		old.oversized = nil
		w.settle()
		old.oversized = refused
		large.settled(w).mustFail(t, store.ErrTooLarge)

		old.change(detach("c", 3)).settled(w).mustSucceed(t)
		if got.old == nil || got.old.UncleanDisconnect || !slices.Equal(got.old.Cursor, at7(3)) {
			t.Errorf("the new owner got %+v", got.old)
		}
	})

	t.Run("the final record is given up", func(t *testing.T) {
		w, old, got := takeOver(t)
		w.settle()
		end := detach("c", 1)
		for q := range store.Queue(smallLimit / 2) {
			end.Cursor = append(end.Cursor, store.Position{Queue: 100 + q})
		}
		old.change(end).settled(w).mustSucceed(t)
		w.advance(2)
		if got.old == nil || got.err != nil {
			t.Errorf("the new owner got %+v", got)
		}
	})
}

// Superseded makes a node give up a client's unfinished publishes, so it must be called only if
// another node acts for a newer connection.
func TestSuperseded(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(w *world, here, other *node)
		want bool
	}{
		"a CONNECT there":              {func(w *world, _, other *node) { w.mustConnect(other, "c") }, true},
		"a will that is handled there": {func(_ *world, _, other *node) { other.c.WillSent("c", 1, nil) }, true},
		"a CONNECT there that beats a waiting one here": {func(_ *world, here, other *node) {
			other.connect("c", store.Change{Expiry: 1000})
			here.connect("c", store.Change{Expiry: 1000})
		}, true},
		"a CONNECT there that is older than an announced one here": {func(w *world, here, other *node) {
			other.connect("c", store.Change{Expiry: 1000})
			w.pass(time.Second)
			here.c.Announce("c", "p")
		}, false},
		"a CONNECT here":              {func(w *world, here, _ *node) { w.mustConnect(here, "c") }, false},
		"a will that is handled here": {func(_ *world, here, _ *node) { here.c.WillSent("c", 1, nil) }, false},
		"a refused CONNECT there":     {func(_ *world, _, other *node) { other.c.Announce("c", "thief") }, false},
		"a change there":              {func(_ *world, _, other *node) { other.change(subscribe("c", "f")) }, false},
		"an earlier will of a client that is here": {func(w *world, here, other *node) {
			w.mustConnect(here, "c")
			other.c.WillSent("c", 1, nil)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			here := w.nodes[0]
			w.mustConnect(here, "c")
			here.change(detach("c", 1)).settled(w).mustSucceed(t)

			var calls []string
			here.c.opts.Superseded = func(client string) { calls = append(calls, client) }
			c.act(w, here, w.nodes[1])
			w.settle()
			if got := fmt.Sprint(calls); (got == "[c]") != c.want || len(calls) > 1 {
				t.Errorf("Superseded was called for %s", got)
			}
		})
	}
}

// A heartbeat shows only that the records before it are overdue. Lag counts from the first attempt.
func TestOnlyOvertakenRecordsAreRepeated(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	q := n.c.queueOf("c")
	w.pass(time.Second)
	n.c.Tick()
	n.delaying = true
	got := n.connect("c", store.Change{Expiry: 1000})
	w.settle()
	if len(n.delayed) != 1 {
		t.Errorf("%d copies were appended after an earlier heartbeat", len(n.delayed))
	}

	n.delaying, n.delayed = false, nil
	w.pass(time.Second)
	if lag := n.c.Lag(q); lag != time.Second {
		t.Errorf("the lag is %v while the record is lost", lag)
	}
	w.tick()
	if lag := n.c.Lag(q); !got.done || got.err != nil || lag != 0 {
		t.Errorf("after a later heartbeat, the lag is %v and the result %+v", lag, got)
	}
}

// Close overtakes a Read that has applied its records, but has not acted on them yet.
func TestNoCallbackAfterClose(t *testing.T) {
	w := newWorld(t, 2)
	n, other := w.nodes[0], w.nodes[1]
	q := n.c.queueOf("c")
	n.paused = true
	other.c.opts.Status = func() []byte { return []byte("status") }
	w.mustConnect(other, "c")
	w.tick()

	closed := make(chan error, 1)
	n.c.opts.Superseded = func(string) { t.Error("Superseded was called") }
	n.c.opts.PeerStatus = func(uint64, uint64, []byte) {
		go func() { closed <- n.c.Close() }()
		for !n.c.isClosed() {
			runtime.Gosched()
		}
	}
	next, _ := n.c.Next(q)
	check(t, n.c.Read(q, w.log[q][next:], int64(len(w.log[q])), nil))
	check(t, testutil.Receive(t, closed))
}
