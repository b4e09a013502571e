package session

import (
	"time"
)

// connected tells whoever wants to know that CONNECT was accepted. The reading goroutine's.
func (c *Client) connected(clean, present bool) {
	if c.m.opts.Event == nil {
		return
	}
	e := c.event(Connected)
	e.Clean, e.Present = clean, present
	c.m.opts.Event(e)
}

// disconnected tells whoever was told of connected that the connection has ended: for reason, when nobody gave another one.
func (c *Client) disconnected(reason string) {
	if c.since == 0 || c.m.opts.Event == nil {
		return
	}
	e := c.event(Disconnected)
	c.mu.Lock()
	e.Expiry, e.Ending = c.expiry, c.ending
	c.mu.Unlock()
	if e.Ending.By == Network {
		e.Ending.Reason = reason
	}
	if !c.m.opts.AwaitEvents {
		c.m.opts.Event(e)
		return
	}
	e.Stored = make(chan struct{})
	c.m.opts.Event(e)
	select {
	case <-e.Stored:
	case <-time.After(eventTimeout):
	}
}

// eventTimeout is half of the default time that another node waits for a session's handoff.
const eventTimeout = 500 * time.Millisecond

func (c *Client) event(kind EventKind) *Event {
	return &Event{
		Kind: kind, Client: c.id, Principal: c.principal, Peer: c.peer, Version: c.version,
		At: c.m.opts.Wall().UnixMilli(), Connected: c.since, Expiry: c.expiry,
	}
}
