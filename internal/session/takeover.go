package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// noteTakeover records a takeover of the client ID of c, and logs a warning if takeovers repeat.
// other identifies the other connection.
func (m *Manager) noteTakeover(c *Client, other any) {
	if !m.IsDiskSlow() && m.takeovers.Record(c.id, m.opts.Now()) {
		m.log.Warn("duplicate client ID", "client", c.id, "address", c.peer.Addr, "other", other,
			"hint", "give each device its own client ID")
	}
}

// supersede ends the connection because a new one has the same client ID [MQTT-3.1.4-3]. If this
// connection's CONNECT is still being handled, the connection ends right after CONNACK, because
// clients that share an ID might otherwise never get a response. supersede reports whether the call
// had any effect.
func (c *Client) supersede() bool {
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

// claim makes c the only owner of its client ID on this node, and ends any previous connection with
// that ID [MQTT-3.1.4-3]. A non-nil result refuses the CONNECT.
func (m *Manager) claim(c *Client) *mqtt.Error { return m.claimOver(c, connectedUserFault) }

// connectedUserFault refuses the client ID of another user's connection.
func connectedUserFault(other *Client) *mqtt.Error {
	return otherUsersIDFault(other.principal, ownerHint, "other", other.peer.Addr)
}

// claimOver is like claim, but also ends another user's connection if mayReplace returns nil.
func (m *Manager) claimOver(c *Client, mayReplace func(other *Client) *mqtt.Error) *mqtt.Error {
	deadline := time.NewTimer(c.connectTime().Left)
	defer deadline.Stop()

	// Several connections may wait for the same ID, and only one gets it. The others start again.
	for {
		old, fault := m.tryClaim(c)
		if old == nil {
			return fault
		}

		// Another user's CONNECT may still fail and free the ID. Nothing signals that it has
		// succeeded instead, so that takes polling.
		recheck := time.Minute
		switch {
		case old.principal == c.principal:
			if old.supersede() {
				m.noteTakeover(c, old.peer.Addr)
			}
		case old.hasEnded(): // only its end has yet to be stored
		case old.holding() >= holdsOwnership:
			if fault := mayReplace(old); fault != nil {
				return fault
			}
			old.supersede()
		default:
			recheck = 10 * time.Millisecond
		}

		select {
		case <-old.whenGone():
		case <-time.After(recheck):
		case <-deadline.C:
			// The old connection is gone only once its end is durable, which a slow disk delays.
			if m.extendsTimeouts() {
				deadline.Reset(time.Second)
				continue
			}
			return m.noTurn(&mqtt.Error{
				Reason: "timed out waiting for the client's previous connection to end", LogFields: []any{"other", old.peer.Addr},
			})
		}
	}
}

// tryClaim registers c under its client ID. If that is not possible, it returns either the
// connection that has the ID, or the reason why the node accepts no clients.
func (m *Manager) tryClaim(c *Client) (old *Client, fault *mqtt.Error) {
	// A node that shuts down or becomes impaired disconnects the clients in m.clients. The check
	// and the registration share one critical section, so that c cannot slip in after that.
	m.mu.Lock()
	old = m.clients[c.id]
	closing, impaired := m.closing, m.impaired
	if old == nil && !closing && impaired == store.NotImpaired {
		m.clients[c.id] = c
	}
	m.mu.Unlock()

	switch {
	case closing:
		return nil, &mqtt.Error{Code: mqtt.ServerUnavailable, Reason: shuttingDown}
	case impaired != store.NotImpaired:
		return nil, impairedFault(impaired)
	}
	return old, nil
}
