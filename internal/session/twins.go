package session

import (
	"maps"
	"sync"
	"time"
)

// twins notices that two connections use one client id: each ends the other's, and comes back.
type twins struct {
	mu   sync.Mutex
	last map[string]time.Time // by client id, when it went from one connection to another
}

const (
	twinsWithin = time.Minute // a client that has lost its connection comes back once
	mostTwins   = 10_000      // client ids that are remembered; beyond, those are forgotten that are the problem of nobody yet
)

// overtaken notes that id goes to another connection, and reports whether it did so before within a minute.
func (t *twins) overtaken(id string, now time.Time) (again bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, known := t.last[id]
	if len(t.last) >= mostTwins {
		maps.DeleteFunc(t.last, func(_ string, at time.Time) bool { return now.Sub(at) >= twinsWithin })
	}
	if t.last == nil || len(t.last) >= mostTwins {
		t.last = map[string]time.Time{}
	}
	t.last[id] = now
	return known && now.Sub(at) < twinsWithin
}

// noteTakeover is told that the client id of c goes from one connection to another: other is where one of them comes from.
func (m *Manager) noteTakeover(c *Client, other any) {
	if m.twins.overtaken(c.id, m.opts.Now()) {
		m.log.Warn("client id is used by two connections", "client", c.id, "address", c.peer.Addr, "other", other,
			"hint", "give each device a client id of its own")
	}
}

// giveWay ends the connection since its client has connected again [MQTT-3.1.4-3]. One whose CONNECT is still being handled is ended when that was
// answered: clients that share an id would hear nothing otherwise. It reports whether there was something to end.
func (c *Client) giveWay() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ended || c.overtaken || c.in.flushing.Load():
		return false
	case c.live.Load():
		c.takeOverLocked(connectedAgain)
	default:
		c.overtaken = true
	}
	return true
}

const connectedAgain = "the client connected again"
