package sessionlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// connectAndLeave simulates a whole connection with a clean session and no will, from CONNECT to
// disconnect.
func (n *node) connectAndLeave(client string) {
	n.c.Announce(client, "p")
	n.c.Gone(client)
}

// A node that lags in reading must not take a client back from its new node on behalf of a
// connection that has already ended.
func TestEndedConnectionDoesNotAffectTheNext(t *testing.T) {
	w := newWorld(t, 2)
	slow, quick := w.nodes[0], w.nodes[1]
	slow.paused = true
	quick.connectAndLeave("c")
	w.settle()
	// rejected, because this node has not read the records of the earlier connection
	slow.connectAndLeave("c")
	w.mustConnect(quick, "c")
	slow.paused = false
	w.settle()
	if s, err := quick.c.Load("c"); err != nil || s == nil || len(quick.taken) != 0 || len(slow.c.chains) != 0 {
		t.Errorf("session = %+v, %v; the client's node lost %v; the slow node has %d chains", s, err, quick.taken, len(slow.c.chains))
	}
	w.mustAgree("c")
}

// A node whose writes are delayed must not take a client back on behalf of an ended connection if
// there is no session to clear.
func TestEndedConnectionIsWrittenLate(t *testing.T) {
	w := newWorld(t, 2)
	slow, quick := w.nodes[0], w.nodes[1]
	slow.delaying = true
	slow.connectAndLeave("c")
	quick.c.Announce("c", "p")
	w.settle()
	slow.release()
	w.settle()
	if len(quick.taken) != 0 || len(slow.c.chains) != 0 {
		t.Errorf("the client's node lost %v; the slow node has %d chains", quick.taken, len(slow.c.chains))
	}
}

// A clean start discards the earlier session, even if its node learns of that session only after
// the connection has ended [MQTT-3.1.2-4].
func TestEndedConnectionClearsEarlierSession(t *testing.T) {
	w := newWorld(t, 2)
	slow, quick := w.nodes[0], w.nodes[1]
	slow.paused = true
	w.mustConnect(quick, "c")
	w.pass(time.Millisecond)
	slow.connectAndLeave("c")
	slow.paused = false
	w.settle()
	if s, err := quick.c.Load("c"); err != nil || s != nil || len(quick.taken) != 1 {
		t.Errorf("session = %+v, %v; its node lost %v", s, err, quick.taken)
	}
}

// A node tells an older session from a newer one although its clock differs from the broker's.
func TestRivalWithAnotherClock(t *testing.T) {
	const hop = 5 * time.Millisecond
	for _, skew := range []time.Duration{-time.Hour, -time.Second, 0, time.Second, time.Hour} {
		for _, isNewer := range []bool{false, true} {
			t.Run(fmt.Sprintf("skew=%v,newer=%v", skew, isNewer), func(t *testing.T) {
				w := newWorld(t, 2)
				slow, quick := w.nodes[0], w.nodes[1]
				slow.c.opts.Clock = func() time.Time { return w.now.Add(skew) }
				slow.delaying, slow.paused = true, true
				if isNewer {
					slow.c.Announce("c", "p")
					w.pass(hop)
					w.mustConnect(quick, "c")
				} else {
					w.mustConnect(quick, "c")
					w.pass(hop)
					slow.c.Announce("c", "p")
				}
				w.pass(time.Second)
				slow.release()
				slow.paused = false
				w.settle()

				s, err := quick.c.Load("c")
				if err != nil || (s != nil) != isNewer || (len(slow.taken) == 1) != isNewer || (len(quick.taken) == 1) == isNewer {
					t.Errorf("session = %+v, %v; the slow node lost %v, and the other one %v", s, err, slow.taken, quick.taken)
				}
			})
		}
	}
}

// Of two open connections that were both announced, the one whose first record came later stays.
func TestOrderOfAnnouncedConnections(t *testing.T) {
	t.Run("both writes are slow", func(t *testing.T) {
		w := newWorld(t, 2)
		older, newer := w.nodes[0], w.nodes[1]
		older.delaying, newer.delaying = true, true
		older.c.Announce("c", "p")
		w.pass(time.Millisecond)
		newer.c.Announce("c", "p")
		w.pass(time.Second)
		older.release()
		newer.release()
		w.settle()
		if len(older.taken) != 1 || len(newer.taken) != 0 {
			t.Errorf("the older connection's node lost %v, and the other one %v", older.taken, newer.taken)
		}
	})

	t.Run("the older one has to retry", func(t *testing.T) {
		w := newWorld(t, 2)
		older, newer := w.nodes[0], w.nodes[1]
		older.paused = true
		newer.connectAndLeave("c")
		w.settle()
		w.pass(time.Millisecond)
		older.c.Announce("c", "p")
		w.pass(time.Millisecond)
		newer.c.Announce("c", "p")
		older.paused = false
		w.settle()
		if len(older.taken) != 1 || len(newer.taken) != 0 {
			t.Errorf("the older connection's node lost %v, and the other one %v", older.taken, newer.taken)
		}
	})
}

// A node that reads its queue again misses the other node's record, and still spares its session.
func TestRivalWhileRereading(t *testing.T) {
	w := newWorld(t, 2)
	slow, quick := w.nodes[0], w.nodes[1]
	q := slow.c.queueOf("c")
	check(t, slow.c.Rebuild(q, 0, false))
	slow.connectAndLeave("c")
	w.pass(time.Millisecond)
	w.mustConnect(quick, "c")
	check(t, slow.c.Begin(q))
	w.settle()

	if s, err := quick.c.Load("c"); err != nil || s == nil || len(quick.taken) != 0 || len(slow.c.chains) != 0 {
		t.Errorf("session = %+v, %v; the client's node lost %v; the slow node has %d chains", s, err, quick.taken, len(slow.c.chains))
	}
}

// The node finds its own accepted record while it rereads the queue. The work that was waiting for
// that record must not be based on the records that another node has written since.
func TestRivalAfterOwnRecordWhileRereading(t *testing.T) {
	for name, next := range map[string]func(slow *node){
		"a clean session": func(slow *node) { slow.connectAndLeave("c") },
		"a deletion":      func(slow *node) { slow.change(store.Change{Kind: store.Remove, Client: "c"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			slow, quick := w.nodes[0], w.nodes[1]
			w.mustConnect(slow, "c")
			slow.paused = true
			end := slow.change(detach("c", 1))
			next(slow)
			w.settle()
			w.pass(time.Second)
			w.mustConnect(quick, "c")
			quick.change(detach("c", 2)).settled(w).mustSucceed(t)

			q := slow.c.queueOf("c")
			check(t, slow.c.Rebuild(q, 0, false))
			slow.paused = false
			w.settle()
			check(t, slow.c.Begin(q))
			end.settled(w).mustSucceed(t)
			if s, err := quick.c.Load("c"); err != nil || s == nil {
				t.Errorf("the newer session is %+v, %v", s, err)
			}
		})
	}
}
