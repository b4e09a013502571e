package sessionlog

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// tickWithClocks is like tick for a single reader. Every record seems to come from a node whose
// clock is ahead by the given duration.
func (w *world) tickWithClocks(reader *node, ahead time.Duration) {
	reader.paused = true
	w.tick()
	reader.c.Tick()
	for q := range w.log {
		for i := range w.log[q] {
			w.log[q][i].Born = w.log[q][i].Time + ahead.Milliseconds()
		}
	}
	reader.paused = false
	w.settle()
}

// A node leaves the cluster if the other clocks outvote its own, so only live nodes may count.
func TestClocks(t *testing.T) {
	w := newWorld(t, 2)
	n, other := w.nodes[0], w.nodes[1]
	expect := func(when string, after time.Time, current bool, brokers int, nodes map[uint64]time.Time) {
		t.Helper()
		got := n.c.Clocks(after)
		hasBrokers := slices.EqualFunc(got.Brokers, slices.Repeat([]time.Time{w.now}, brokers), time.Time.Equal)
		if got.Current != current || !hasBrokers || !maps.EqualFunc(got.Nodes, nodes, time.Time.Equal) {
			t.Errorf("%s: got %+v at %v", when, got, w.now)
		}
	}
	expect("without born times", time.Time{}, true, worldQueues, nil)

	w.tickWithClocks(n, time.Hour)
	w.pass(time.Second)
	ahead := map[uint64]time.Time{other.c.Self(): w.now.Add(time.Hour)}
	expect("with born times", time.Time{}, true, worldQueues, ahead)
	expect("before the next heartbeat", w.now, false, worldQueues, ahead)

	other.c.Leave()
	other.stop(t)
	w.settle()
	expect("after the other node has left", time.Time{}, true, worldQueues, nil)

	w.pass(n.c.opts.FenceAfter)
	expect("without recent heartbeats", time.Time{}, false, 0, nil)

	n.c.Tick()
	w.pass(maxRoundTrip)
	w.settle()
	if n.c.Clocks(time.Time{}).Current {
		t.Error("a late heartbeat has made the clocks current")
	}
}

// A node that cannot read its own heartbeats cannot tell that another node is silent.
func TestDeafNodeFencesNobody(t *testing.T) {
	w := newWorld(t, 2)
	deaf := w.nodes[0]
	for range 10 {
		w.pass(time.Second)
		deaf.c.Tick()
	}
	if fences := deaf.c.Stats().Fences.Load(); fences != 0 || deaf.c.IsCurrent() {
		t.Errorf("%d fences; current: %t", fences, deaf.c.IsCurrent())
	}
}

// After an outage of the broker, the other nodes may need longer to return than this one.
func TestOutageDelaysFences(t *testing.T) {
	const skew = 5
	w := newWorld(t, 2)
	n := w.nodes[0]
	w.nodes[1].paused = true
	for q := range worldQueues {
		n.c.NoteOutage(q, skew*time.Second)
	}

	w.advance(int(n.c.opts.FenceAfter.Seconds()) + skew - 1)
	early := n.c.Stats().Fences.Load()
	w.tick()
	if fences := n.c.Stats().Fences.Load(); early != 0 || fences != worldQueues {
		t.Errorf("%d fences within the extra time, and %d after it", early, fences)
	}
}

// Only a node's new heartbeats carry its status, and only to the other nodes.
func TestPeerStatus(t *testing.T) {
	w := newWorld(t, 3)
	n, other := w.nodes[0], w.nodes[1]
	n.c.opts.Status = func() []byte { return []byte("own") }
	other.c.opts.Status = func() []byte { return []byte("other") }
	var got []string
	n.c.opts.PeerStatus = func(process, _ uint64, status []byte) {
		if process != other.c.Self() {
			t.Errorf("got a status from process %d", process)
		}
		got = append(got, string(status))
	}

	before := len(w.log[0])
	w.tick()
	for _, en := range w.log[0][before:] {
		w.append(0, en.Data)
	}
	w.settle()
	check(t, n.c.Rebuild(0, 0, false))
	w.settle()
	if !slices.Equal(got, slices.Repeat([]string{"other"}, worldQueues)) {
		t.Errorf("got %q, want one status for each queue", got)
	}
}

// A dead node's sessions expire from the time of its fence, which comes from the broker's clock.
func TestSlowBrokerClockExpiresNothingEarly(t *testing.T) {
	const expiry = 100
	w := newWorld(t, 2)
	n := w.nodes[1]
	n.c.opts.Clock = func() time.Time { return w.now.Add(time.Hour) }
	lostAt := n.c.opts.Clock().UnixMilli()
	w.connectWithWill(w.nodes[0], willOf(1, expiry), expiry)
	w.kill(w.nodes[0])
	if held, err := n.c.HeldWill("c"); err != nil || held == nil || held.LostAt != lostAt {
		t.Errorf("got %+v, %v; want a will that was lost at %d", held, err, lostAt)
	}

	for want := range 2 {
		if expired, err := n.c.Expired(n.c.opts.Clock(), 10); err != nil || len(expired) != want {
			t.Errorf("got %q, %v; want %d expired sessions", expired, err, want)
		}
		w.pass(expiry * time.Second)
	}
}
