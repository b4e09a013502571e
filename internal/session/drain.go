package session

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

const (
	// endsWritten is how long clients of a server that stops are kept while the ends of their sessions are written. Another node does not wait longer for them either.
	endsWritten = time.Second
	// drainStep is the time between two groups of clients that are sent away.
	drainStep = 100 * time.Millisecond
)

// Disconnect sends every client away because the server stops, spread over the time over; new ones are refused. When ctx ends, the rest goes at once. It returns when all were told.
func (m *Manager) Disconnect(ctx context.Context, over time.Duration) {
	left := m.refuseMore()
	tick := time.NewTicker(drainStep)
	defer tick.Stop()
	for groups := int(over / drainStep); groups > 1 && len(left) > 0; groups-- {
		n := (len(left) + groups - 1) / groups
		m.sendAway(ctx, left[:n])
		left = left[n:]
		select {
		case <-tick.C:
		case <-ctx.Done():
			groups = 0
		}
	}
	m.sendAway(ctx, left)
}

// refuseMore has later clients refused, and lists those that are there.
func (m *Manager) refuseMore() []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closing = true
	m.wills.BeginShutdown()
	all := make([]*Client, 0, len(m.clients))
	for _, c := range m.clients {
		all = append(all, c)
	}
	return all
}

// sendAway ends connections. First it has the ends of the sessions written, for endsWritten at most, and only then tells the clients: the next node that they come to knows by
// then where their sessions stand.
func (m *Manager) sendAway(ctx context.Context, clients []*Client) {
	ctx, cancel := context.WithTimeout(ctx, endsWritten)
	defer cancel()
	for _, c := range clients {
		c.stopReading()
	}
	for _, c := range clients {
		select {
		case <-c.whenGone():
		case <-ctx.Done():
		}
		c.sayStopping()
	}
}

// stopReading ends the session's part in the connection because the server stops. Closed writes that, and sayStopping has to follow.
func (c *Client) stopReading() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isLive() {
		c.endLocked(mqtt.ServerShuttingDown, stopping)
		return
	}
	c.ending = Ending{ByServer, mqtt.ServerShuttingDown, stopping}
	c.stopLocked(phaseDraining)
	c.conn.StopReading()
}

// sayStopping tells the client that the server stops, and closes the connection.
func (c *Client) sayStopping() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase() == phaseDraining {
		c.setPhaseLocked(phaseEnded)
		c.closeConnLocked(true)
	}
}
