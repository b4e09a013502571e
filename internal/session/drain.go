package session

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// drainWriteTimeout is how long a shutdown or a drain keeps clients connected while their
	// sessions are being stored. Waiting longer would not help, because another node stops waiting
	// for a session's handoff by then.
	drainWriteTimeout = time.Second
	// DrainStep is the interval between two batches of disconnects.
	DrainStep = 100 * time.Millisecond

	nodeDraining = "this node is being drained; connect to another one"
)

// Disconnect disconnects all clients for a shutdown, spread over the given duration, and refuses
// new ones. If ctx is done, the remaining clients are disconnected immediately. It returns once all
// clients have been notified.
func (m *Manager) Disconnect(ctx context.Context, over time.Duration) {
	clients := m.beginShutdown()
	over = min(over, time.Duration(len(clients))*DrainStep) // a few clients do not delay a shutdown
	plan := newBatches(clients, over)

	tick := time.NewTicker(DrainStep)
	defer tick.Stop()
	for ctx.Err() == nil {
		batch := plan.next()
		m.disconnected.Store(len(plan.left) == 0)
		m.disconnectBatch(ctx, batch, shuttingDown)
		if len(plan.left) == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	m.disconnectBatch(ctx, plan.left, shuttingDown)
}

// batches divides clients evenly among the steps of a period, beginning with the first step. It
// counts steps instead of reading the clock, so a delay does not make the next batch larger.
type batches struct {
	left               []*Client
	total, step, steps int64
}

func newBatches(clients []*Client, over time.Duration) batches {
	return batches{left: clients, total: int64(len(clients)), steps: max(int64(over/DrainStep), 1)}
}

// next removes and returns the clients of the next step, which may be none.
func (b *batches) next() []*Client {
	b.step = min(b.step+1, b.steps)
	due := (b.total*b.step + b.steps - 1) / b.steps
	size := due - (b.total - int64(len(b.left)))

	batch := slices.Clone(b.left[:size])
	clear(b.left[:size]) // a drained node must not keep its former clients in memory
	b.left = b.left[size:]
	return batch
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
	m.counting.stop()
	m.wills.BeginShutdown()
	return m.allClientsLocked()
}

// disconnectBatch disconnects a batch of clients. Before notifying them, it waits up to
// drainWriteTimeout for their sessions to be stored, so that the node they reconnect to knows their
// progress.
func (m *Manager) disconnectBatch(ctx context.Context, clients []*Client, reason string) {
	ctx, cancel := context.WithTimeout(ctx, drainWriteTimeout)
	defer cancel()
	// In this order, the store finds each session in the block that it has just read.
	slices.SortFunc(clients, func(a, b *Client) int { return strings.Compare(a.id, b.id) })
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
