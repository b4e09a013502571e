package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// noteTakeover is told that the client id of c goes from one connection to another: other is where one of them comes from.
func (m *Manager) noteTakeover(c *Client, other any) {
	if m.takeovers.Record(c.id, m.opts.Now()) {
		m.log.Warn("client id is used by two connections", "client", c.id, "address", c.peer.Addr, "other", other,
			"hint", "give each device a client id of its own")
	}
}

// giveWay ends the connection since its client has connected again [MQTT-3.1.4-3]. One whose CONNECT is still being handled is ended when that was
// answered: clients that share an id would hear nothing otherwise. It reports whether there was something to end.
func (c *Client) giveWay() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.phase() {
	case phaseLive:
		c.takeOverLocked(connectedAgain)
	case phaseConnecting:
		c.setPhaseLocked(phaseSuperseded)
	default:
		return false
	}
	return true
}

// takeOverLocked ends the connection because its client has connected again [MQTT-3.1.4-3]. If the
// client is throttled, the messages that it has already sent are first handled at full speed.
func (c *Client) takeOverLocked(reason string) {
	if !c.in.isThrottled() {
		c.endLocked(mqtt.SessionTakenOver, reason)
	} else if c.phase() == phaseLive {
		c.setPhaseLocked(phaseFlushing)
		time.AfterFunc(flushTime, func() { c.end(mqtt.SessionTakenOver, reason) })
	}
}

// claim makes c the one owner of its client id in this process, ending the connection that was it before [MQTT-3.1.4-3]. Not nil: it is not.
func (m *Manager) claim(c *Client) *mqtt.Error {
	deadline := time.NewTimer(m.opts.Limits.HandoverTimeout)
	defer deadline.Stop()
	for {
		m.mu.Lock()
		old := m.clients[c.id]
		closing := m.closing
		if old == nil && !closing {
			m.clients[c.id] = c
		}
		m.mu.Unlock()
		switch {
		case closing:
			return &mqtt.Error{Code: mqtt.ServerUnavailable, Reason: stopping}
		case old == nil:
			return nil
		case old.holding() >= holdsOwnership && old.principal != c.principal:
			return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: somebodyElses, Facts: []any{"other", old.peer.Addr, "owner", old.principal}}
		}
		again := time.After(time.Minute)
		if old.principal == c.principal {
			if old.giveWay() {
				m.noteTakeover(c, old.peer.Addr)
			}
		} else {
			again = time.After(10 * time.Millisecond) // it may turn out to be the owner, or not
		}
		select {
		case <-old.whenGone():
		case <-again:
		case <-deadline.C:
			return &mqtt.Error{Code: mqtt.ServerBusy, Reason: "an older connection of the client does not end", Facts: []any{"other", old.peer.Addr}}
		}
	}
}
