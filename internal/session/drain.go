package session

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// drainWriteTimeout is how long a shutdown keeps clients connected while their sessions are
	// being stored. Waiting longer would not help, because another node stops waiting for a
	// session's handoff by then.
	drainWriteTimeout = time.Second
	// drainStep is the interval between two batches of disconnects.
	drainStep = 100 * time.Millisecond
)

// Disconnect disconnects all clients for a shutdown, spread over the given duration, and refuses
// new ones. If ctx is done, the remaining clients are disconnected immediately. It returns once all
// clients have been notified.
func (m *Manager) Disconnect(ctx context.Context, over time.Duration) {
	left := m.beginShutdown()
	tick := time.NewTicker(drainStep)
	defer tick.Stop()
	for groups := int(over / drainStep); groups > 1 && len(left) > 0; groups-- {
		n := (len(left) + groups - 1) / groups
		m.disconnectBatch(ctx, left[:n])
		left = left[n:]
		select {
		case <-tick.C:
		case <-ctx.Done():
			groups = 0
		}
	}
	m.disconnectBatch(ctx, left)
}

// setImpaired is the store.Events.Impaired callback. The clients are treated as in a shutdown, so
// their wills wait for Options.WillGrace.
func (m *Manager) setImpaired(cause store.Impairment) {
	var clients []*Client
	m.mu.Lock()
	m.impaired = cause
	if cause != store.NotImpaired {
		clients = m.allClientsLocked()
	}
	m.mu.Unlock()
	for _, c := range clients {
		c.end(mqtt.ServerShuttingDown, impairedFault(cause).Reason)
	}
}

// impairedFault returns the error with which an impaired node refuses a client.
func impairedFault(cause store.Impairment) *mqtt.Error {
	if cause == store.WrongClock {
		return &mqtt.Error{Code: mqtt.ServerUnavailable, Reason: wrongClock}
	}
	return &mqtt.Error{Code: mqtt.ServerUnavailable, Reason: nodeImpaired}
}

// beginShutdown makes the Manager refuse new clients, and returns the existing ones.
func (m *Manager) beginShutdown() []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closing = true
	m.wills.BeginShutdown()
	return m.allClientsLocked()
}

// disconnectBatch disconnects a batch of clients. Before notifying them, it waits up to
// drainWriteTimeout for their sessions to be stored, so that the node they reconnect to knows their
// progress.
func (m *Manager) disconnectBatch(ctx context.Context, clients []*Client) {
	ctx, cancel := context.WithTimeout(ctx, drainWriteTimeout)
	defer cancel()
	for _, c := range clients {
		c.stopReading()
	}
	for _, c := range clients {
		select {
		case <-c.whenGone():
		case <-ctx.Done():
		}
		c.sendShutdown()
	}
}

// stopReading stops packet handling and deliveries because the node is shutting down. This causes
// Closed to store the session. sendShutdown must be called afterwards.
func (c *Client) stopReading() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isLive() {
		c.endLocked(mqtt.ServerShuttingDown, shuttingDown)
		return
	}
	c.ending = Ending{ByServer, mqtt.ServerShuttingDown, shuttingDown}
	c.stopLocked(phaseDraining)
	c.conn.StopReading()
}

// sendShutdown notifies a draining client of the shutdown and closes the connection.
func (c *Client) sendShutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase() == phaseDraining {
		c.setPhaseLocked(phaseEnded)
		c.closeConnLocked(true)
	}
}
