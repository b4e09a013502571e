package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Timeouts exist to get rid of clients that make no progress. While the disk is slow, it is the
// node that makes none, so the timeouts of waiting clients are extended: a refused client would
// only come back and cause the same writes again. Once the disk has stalled, CONNECTs are refused.

// connackState says what the connect timeout means for a connection.
type connackState uint8

const (
	connackNotDue   connackState = iota // the client has not authenticated
	connackPending                      // only the store delays the CONNACK
	connackTimedOut                     // ConnectExpired has refused the client
)

func (e *env) diskSpeed() store.DiskSpeed {
	if e.opts.DiskSpeed == nil {
		return store.DiskNormal
	}
	return e.opts.DiskSpeed()
}

// IsDiskSlow reports whether the disk may be why clients fall behind, give up or reconnect.
func (e *env) IsDiskSlow() bool { return e.diskSpeed() != store.DiskNormal }

// extendsTimeouts reports whether a wait for the store continues after its timeout.
func (e *env) extendsTimeouts() bool { return e.diskSpeed() == store.DiskSlow }

// ExplainWait returns the fault of a CONNECT that has waited too long. If the disk is slow, that
// replaces the given reason, which is only a symptom.
func (e *env) ExplainWait(fault *mqtt.Error) *mqtt.Error {
	if !e.IsDiskSlow() {
		return fault
	}
	return &mqtt.Error{Code: fault.Code, Reason: "the broker's disk is too slow", LogFields: []any{"hint", health.SlowDisk.Hint}}
}

// storeTimedOut returns the fault of a CONNECT whose time is up.
func (e *env) storeTimedOut() *mqtt.Error {
	return e.ExplainWait(&mqtt.Error{Code: mqtt.ServerUnavailable, Reason: "timed out waiting for the store"})
}

// ConnectExpired handles the connect timeout of a client that has done its part, and reports
// whether this is such a client. It either lets the client keep waiting, or refuses it.
func (c *Client) ConnectExpired() (handled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.connackState
	if was == connackNotDue || was == connackTimedOut || c.phase() >= phaseLive || c.m.extendsTimeouts() {
		return was != connackNotDue
	}
	// The phase stays as it is, because the reader must finish the CONNECT as if the network had
	// failed. See the end of prepareSession.
	c.connackState = connackTimedOut
	fault := c.m.storeTimedOut()
	c.report(msgRefused, fault)
	c.sendRefusalLocked(fault)
	return true
}

// checkTimeout returns an error if ConnectExpired has refused the client.
func (c *Client) checkTimeout() *mqtt.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.connackState == connackTimedOut {
		return c.m.storeTimedOut()
	}
	return nil
}

// AwaitsDisk reports whether a slow disk is withholding a packet from the client. A simple client
// sends nothing, not even PINGREQ, until that packet arrives.
func (c *Client) AwaitsDisk() bool {
	if !c.m.IsDiskSlow() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.in.hasPendingAcksLocked()
}
