package session

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Closed must be called once the connection has ended. It stores the state that has to outlive the
// connection and releases everything else. It may block on the store.
func (c *Client) Closed(reason string) {
	c.m.connections.Release(c.limitKey())
	c.mu.Lock()
	c.stopLocked(phaseEnded)
	c.chargeMemory(0)
	c.mu.Unlock()
	c.cancelAllHeld()
	if c.holding() == holdsNothing {
		c.markGone()
		return
	}
	if c.login.expiresAt != 0 {
		c.m.expiries.remove(c)
	}
	if c.listed {
		c.m.listed.remove(c)
	}
	if c.login.recheck() != nil {
		c.m.rechecks.remove(c)
	}
	c.m.log.Debug("client disconnected", "client", c.id, "peer", c.peer.Addr, "reason", reason)
	c.emitDisconnected(reason)
	c.out.qos2.awaitRecords()
	c.unroute()
	willAt, inGrace := c.willAtEnd()
	c.settleWithdrawnWill()
	c.in.awaitWillTopic() // without changeMu, which the checkpoint of all sessions needs
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	if c.unresumed == nil {
		c.out.retireEnded()
	}
	ch := c.lastChange(willAt, inGrace)
	if ch == nil {
		if c.holding() >= holdsOwnership {
			c.m.opts.Store.Gone(c.id)
		}
		c.m.forget(c)
		return
	}
	c.m.opts.Store.Change(ch, detached{c, ch}, 0)
	if c.m.opts.SavePositions != nil && ch.Kind == store.Detach && ch.Expiry != 0 && c.unresumed == nil {
		c.savePositions(ch)
	}
}

// savePositions passes the session's final positions, which are in ch, to Options.SavePositions.
func (c *Client) savePositions(ch *store.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var filters []string
	for _, s := range c.subs.all {
		if s.share == "" {
			filters = append(filters, s.Filter)
		}
	}
	var open []store.Position
	for _, e := range c.out.window.InOrder() {
		if e.Group == "" && !e.Released { // after PUBREL, the client is known to have the message
			open = append(open, e.At)
		}
	}
	open = slices.Compact(open) // the copies of a message follow each other
	c.m.opts.SavePositions(c.id, filters, ch.Cursor, open)
}

// detached is the store.Completion for the last session change of a connection. It publishes the
// will if the will is due immediately, and then releases the client ID.
type detached struct {
	c      *Client
	change *store.Change
}

// retry stores a Detach that was refused for the time being. The client keeps its ID until then,
// because checkpoints would otherwise advance its session past messages that it never received.
func (d detached) retry(attempt uint64) {
	select {
	case <-d.c.m.stop:
		d.c.m.stopped.Wait() // for the last checkpoint
		d.Appended(attempt, store.Position{}, store.ErrClosed)
	default:
		d.c.m.opts.Store.Change(d.change, d, attempt)
	}
}

// Appended implements store.Completion.
func (d detached) Appended(attempt uint64, _ store.Position, err error) {
	switch {
	case err == nil, errors.Is(err, store.ErrTakenOver): // another node now owns the session
	case errors.Is(err, store.ErrClosed): // RocketMQ did not respond before shutdown
		d.c.m.log.Info("shut down before the end of a connection was stored", "client", d.c.id)
	case d.change.Expiry != 0 && (errors.Is(err, store.ErrFull) || errors.Is(err, store.ErrUnavailable)):
		if attempt == 0 {
			d.c.m.log.Error("failed to store the end of a connection", "client", d.c.id, "err", err, "hint", "the broker keeps trying")
		}
		time.AfterFunc(d.c.m.opts.Limits.ProgressInterval, func() { d.retry(attempt + 1) })
		return
	default:
		d.c.m.log.Error("failed to store the end of a connection", "client", d.c.id, "err", err,
			"hint", "unacknowledged messages will be resent after a restart")
	}
	if d.change.WillAt == store.Immediately {
		d.c.publishWill()
	}
	d.c.m.forget(d.c)
}

// unroute removes all subscriptions from the router, and returns unacknowledged messages of shared
// subscriptions to their groups.
func (c *Client) unroute() {
	// safe without the lock, because the reader goroutine has finished
	for _, s := range c.subs.all {
		if s.share == "" {
			c.unrouteFrom(s)
		}
	}
	c.member.leaveGroups()
	for _, s := range c.subs.all {
		c.m.opts.Store.Unwatch(s.Filter)
	}
}

// lastChange returns the change that records the end of the connection, or nil if there is nothing
// to store. willAt and inGrace are the results of willAtEnd.
func (c *Client) lastChange(willAt int64, inGrace bool) *store.Change {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.unresumed != nil:
		return c.m.restoringDetach(c.unresumed)
	case c.expiry == 0 && willAt == store.Immediately:
		return &store.Change{Kind: store.Remove, Client: c.id, WillAt: willAt}
	// even a session with an expiry interval of 0 is kept until its will is published
	case c.expiry != 0 || willAt != 0:
		c.out.progress.leaveCheckpointsLocked()
		ch := c.out.progress.buildChangeLocked()
		ch.Kind = store.Detach
		ch.Expiry = c.expiry
		ch.WillAt, ch.Stops = willAt, inGrace
		ch.SentUpTo, ch.SentEarly = c.out.resend.sentUpToLocked(ch.Cursor), c.out.early.p.Positions(ch.Cursor)
		ch.ExpiresAt = c.m.expiresAt(c.expiry)
		// keep the session until willAt, because its expiry would make the will due early
		if inGrace && ch.ExpiresAt != 0 {
			ch.ExpiresAt = max(ch.ExpiresAt, willAt)
		}
		return ch
	case c.holding() >= holdsWill:
		return &store.Change{Kind: store.Remove, Client: c.id}
	}
	return nil
}

const neverExpires = 0xFFFFFFFF

// whenGone returns a channel that is closed once the end of the connection has been stored.
func (c *Client) whenGone() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone == nil {
		c.gone = make(chan struct{})
	}
	return c.gone
}

var closedChannel = func() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

func (c *Client) markGone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone != nil {
		close(c.gone)
	}
	c.gone = closedChannel
}

// forget releases the client ID that c has claimed, and wakes the callers of whenGone.
func (m *Manager) forget(c *Client) {
	m.active.remove(c)
	m.mu.Lock()
	if m.clients[c.id] == c {
		delete(m.clients, c.id)
	}
	m.mu.Unlock()
	c.markGone()
}
