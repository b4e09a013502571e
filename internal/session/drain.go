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

	nodeDraining = "this node is being drained; connect to another one"
)

// Disconnect disconnects all clients for a shutdown, spread over the given duration, and refuses
// new ones. If ctx is done, the remaining clients are disconnected immediately. It returns once all
// clients have been notified.
func (m *Manager) Disconnect(ctx context.Context, over time.Duration) {
	clients := m.beginShutdown()
	over = min(over, time.Duration(len(clients))*drainStep) // a few clients do not delay a shutdown
	left := spread(ctx, clients, over, func(batch []*Client) { m.disconnectBatch(ctx, batch, shuttingDown) })
	m.disconnectBatch(ctx, left, shuttingDown)
}

// DisconnectSurplus disconnects all but keep of the current devices as a shutdown would, spread
// over the given duration. New clients are still accepted. If ctx is done, the remaining ones stay.
func (m *Manager) DisconnectSurplus(ctx context.Context, keep int, over time.Duration) {
	devices := m.listDevices()
	spread(ctx, devices[:max(len(devices)-keep, 0)], over, func(batch []*Client) {
		// Other devices may have left by themselves in the meantime.
		batch = batch[:min(len(batch), max(m.Connected()-keep, 0))]
		m.disconnectBatch(context.WithoutCancel(ctx), batch, nodeDraining)
	})
}

// CountDevices returns the number of connected clients that are not consumers.
func (m *Manager) CountDevices() int { return len(m.listDevices()) }

// listDevices returns the persistent sessions first, because they miss nothing while they move.
func (m *Manager) listDevices() []*Client {
	var persistent, clean []*Client
	for _, c := range m.allClients() {
		c.mu.Lock()
		switch {
		case !c.isLive() || c.consumer() != nil:
		case c.expiry != 0:
			persistent = append(persistent, c)
		default:
			clean = append(clean, c)
		}
		c.mu.Unlock()
	}
	return append(persistent, clean...)
}

// spread passes the clients to disconnect at an even rate, beginning at once. It returns the ones
// that are left when ctx is done.
func spread(ctx context.Context, clients []*Client, over time.Duration, disconnect func(batch []*Client)) []*Client {
	tick := time.NewTicker(drainStep)
	defer tick.Stop()

	total, steps := int64(len(clients)), max(int64(over/drainStep), 1)
	var done int64
	for step := int64(1); ctx.Err() == nil; step++ {
		due := (total*step + steps - 1) / steps
		disconnect(clients[done:due])
		done = due
		if done == total {
			break
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return clients[done:]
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
func (m *Manager) disconnectBatch(ctx context.Context, clients []*Client, reason string) {
	ctx, cancel := context.WithTimeout(ctx, drainWriteTimeout)
	defer cancel()
	for _, c := range clients {
		c.stopReading(reason)
	}
	for _, c := range clients {
		select {
		case <-c.whenGone():
		case <-ctx.Done():
		}
		c.sendShutdown()
	}
}

// stopReading stops packet handling and deliveries for a shutdown or a drain. This causes
// Closed to store the session. sendShutdown must be called afterwards.
func (c *Client) stopReading(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isLive() {
		c.endLocked(mqtt.ServerShuttingDown, reason)
		return
	}
	c.ending = Ending{ByServer, mqtt.ServerShuttingDown, reason}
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
