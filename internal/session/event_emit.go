package session

import (
	"time"
)

// emitConnected emits the Connected event. Only the reader goroutine calls it. connectedAt is the
// result of storeEventWill.
func (c *Client) emitConnected(clean, present bool, connectedAt int64) {
	if c.policy.event == nil {
		return
	}
	if connectedAt != 0 {
		c.mu.Lock()
		c.connectedAt = connectedAt
		c.mu.Unlock()
	}
	e := c.event(Connected)
	e.Clean, e.Present = clean, present
	c.policy.event(e)
}

// emitDisconnected emits the Disconnected event if the CONNECT was accepted. reason is used if
// neither the client nor the server gave one.
func (c *Client) emitDisconnected(reason string) {
	if c.connectedAt == 0 || c.policy.event == nil {
		return
	}
	e := c.event(Disconnected)
	c.mu.Lock()
	e.Expiry, e.Ending = c.expiry, c.ending
	c.mu.Unlock()
	if e.Ending.By == Network {
		e.Ending.Reason = reason
	}
	if c.m.opts.EventWills != nil { // only published events have totals
		e.Totals, e.HasTotals = c.finalTotals()
	}

	if !c.m.opts.AwaitEvents {
		if c.m.opts.EventWills != nil { // a single log keeps the two writes in order
			e.Then = c.discardEventWill
		}
		c.policy.event(e)
		return
	}
	e.Stored = make(chan struct{})
	c.policy.event(e)
	select {
	case <-e.Stored:
	case <-time.After(eventTimeout):
	}
	c.discardEventWill()
}

// eventTimeout limits the wait for Event.Stored. It is half of the default time that another node
// waits for a session's handoff.
const eventTimeout = 500 * time.Millisecond

// ackSize is the size of a PUBACK or PUBREC that reports success.
const ackSize = 4

// finalTotals returns the traffic of a connection whose session has ended, and false if the Conn
// does not count. The last acknowledgments (see halfclose.go) and the DISCONNECT of a shutdown
// follow the end of the session. They count in advance, because waiting for them would delay the
// client's will and its next connection.
func (c *Client) finalTotals() (Totals, bool) {
	conn, ok := c.conn.(CountingConn)
	if !ok {
		return Totals{}, false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	received, sent, open := conn.Bytes()
	if open && c.sendsLastAcks {
		sent += ackSize * int64(c.in.countPendingAcks())
	}
	if open && c.phase() == phaseDraining {
		if b := c.encodeDisconnectLocked(); !c.tooLarge(b) {
			sent += int64(len(b))
		}
	}
	return Totals{Received: c.in.count.Load(), Sent: c.out.writer.count, ReceivedBytes: received, SentBytes: sent}, true
}

func (c *Client) event(kind EventKind) *Event {
	return &Event{
		Kind: kind, Client: c.id, Principal: c.principal, Peer: c.peer, Version: c.version,
		At: c.m.opts.Clock.Wall().UnixMilli(), Connected: c.connectedAt, Expiry: c.expiry, SlowDisk: c.m.IsDiskSlow(),
	}
}
