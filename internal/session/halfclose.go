package session

import "time"

// A script or a small device may write all of its packets, with or without a DISCONNECT, and only
// then read the responses. Its session ends immediately, so that wills and takeovers do not wait.
// Only the socket stays open, until the store has completed the requests.

// lastAcksTimeout limits how long the socket stays open.
const lastAcksTimeout = 5 * time.Second

// InputEnded must be called when the client has shut down its sending side. If it returns true,
// acknowledgments are pending, and the Client closes the connection after it has sent them.
func (c *Client) InputEnded() (acksPending bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.beginLastAcksLocked()
}

func (c *Client) beginLastAcksLocked() bool {
	if !c.isLive() || c.consumer() != nil || !c.in.hasPendingAcksLocked() {
		return false
	}
	c.stopLocked(phaseEnded)
	c.sendsLastAcks = true
	c.conn.StopReading()
	time.AfterFunc(lastAcksTimeout, c.lastAcksExpired)
	return true
}

func (c *Client) lastAcksExpired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sendsLastAcks && c.m.extendsTimeouts() {
		time.AfterFunc(lastAcksTimeout, c.lastAcksExpired)
		return
	}
	c.conn.Close()
}

// mayAckLocked reports whether acknowledgments are still sent.
func (l *link) mayAckLocked() bool { return !l.hasEnded() || l.sendsLastAcks }

func (in *receiver) hasPendingAcksLocked() bool {
	qos2 := in.qos2.get()
	return in.qos1.Len()+qos2.acks.Len()+int(in.otherAcks) > 0
}

// closeAfterLastAckLocked must be called after an acknowledgment has stopped being pending.
func (in *receiver) closeAfterLastAckLocked() {
	if in.sendsLastAcks && !in.hasPendingAcksLocked() {
		in.stopLastAcksLocked()
	}
}

func (l *link) stopLastAcksLocked() {
	if l.sendsLastAcks {
		l.sendsLastAcks = false
		l.flushOutputLocked()
		l.conn.Close()
	}
}
