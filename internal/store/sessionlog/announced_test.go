package sessionlog

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// connectAndLeave simulates a whole connection with a clean session and no will, from CONNECT to
// disconnect.
func (n *node) connectAndLeave(client string) {
	n.c.Announce(client, "p")
	n.change(store.Change{Kind: store.Remove, Client: client})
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
	slow.connectAndLeave("c")
	slow.paused = false
	w.settle()
	if s, err := quick.c.Load("c"); err != nil || s != nil || len(quick.taken) != 1 {
		t.Errorf("session = %+v, %v; its node lost %v", s, err, quick.taken)
	}
}
