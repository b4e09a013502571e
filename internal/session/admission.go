package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// When a whole fleet connects at the same time, passing all of its CONNECTs to the store would make
// every one of them time out, and the work would be wasted on clients that are then refused.
// Admission control therefore limits how many CONNECTs use the store concurrently. The others wait
// in order of arrival, which is cheap. A CONNECT is dropped if its client disconnects while
// waiting.
//
// There are more such queues, for example for password checks, and ConnectTime ends the waits in
// all of them.

// waitingPerSlot limits the number of waiting CONNECTs, as a multiple of Limits.PendingConnects.
const waitingPerSlot = 32

// ConnectTime is the connect timeout of a connection, and the part of it that remains.
type ConnectTime struct{ Total, Left time.Duration }

// ForQueues returns how much longer the CONNECT may wait for its turn. The last quarter of the
// timeout is for the work itself. In an overloaded queue, every CONNECT gets its turn at the last
// moment, so none would otherwise finish.
func (t ConnectTime) ForQueues() time.Duration { return t.Left - t.Total/4 }

// isTooShortForStore leaves room for a password check that has started at the last moment, and for
// a device whose handshake takes most of the timeout.
func (t ConnectTime) isTooShortForStore() bool { return t.Left < t.Total/20 }

func (l *link) connectTime() ConnectTime {
	if conn, ok := l.conn.(TimedConn); ok {
		return conn.ConnectTime()
	}
	const timeout = 10 * time.Second // for each wait of a consumer, which has no socket
	return ConnectTime{Total: timeout, Left: timeout}
}

// waitUntil returns when the CONNECT stops waiting for its turn.
func (l *link) waitUntil() time.Time { return time.Now().Add(l.connectTime().ForQueues()) }

// needsStore reports whether the CONNACK for p has to wait for a write to the store. CONNECTs that
// need no write bypass admission control, so they are still served while the store is slow.
func needsStore(p *mqtt.Connect) bool { return !p.CleanStart || p.SessionExpiry != 0 || p.HasWill }

// noTurn completes the fault of a CONNECT that has only waited for its turn.
func (e *env) noTurn(fault *mqtt.Error) *mqtt.Error {
	fault.Code = mqtt.ServerBusy
	return e.ExplainWait(fault)
}

func (m *Manager) tooManyConnects() *mqtt.Error {
	return m.noTurn(&mqtt.Error{
		Reason:    "too many clients are connecting at once",
		LogFields: []any{"limit", m.opts.Limits.PendingConnects, "key", "maxPendingConnects"},
	})
}

func (m *Manager) gaveUp() *mqtt.Error {
	return m.noTurn(&mqtt.Error{Reason: "the client closed the connection before CONNACK"})
}

// beginAdmitted waits for admission if necessary, and then calls beginSession.
func (c *Client) beginAdmitted(p *mqtt.Connect) *mqtt.Error {
	c.mu.Lock()
	c.connackState = connackPending
	c.mu.Unlock()
	c.awaitOtherUser()
	if needsStore(p) {
		if c.m.diskSpeed() == store.DiskStalled {
			return c.m.storeTimedOut()
		}
		if !c.m.admission.Enter(c.waitUntil()) {
			return c.m.tooManyConnects()
		}
		defer c.m.admission.Leave()
	}
	if c.hasGivenUp() {
		return c.m.gaveUp()
	}
	if fault := c.checkIDBeforeClaim(p); fault != nil {
		return fault
	}
	return c.beginSession(p)
}

// checkTimeForStore is called before a CONNECT first affects a session. One that timed out after
// that would have ended a connection or caused a will for nothing.
func (c *Client) checkTimeForStore() *mqtt.Error {
	if t := c.connectTime(); t.isTooShortForStore() && !c.m.extendsTimeouts() {
		return c.m.noTurn(&mqtt.Error{
			Reason: "too little time was left to start the session", LogFields: []any{"limit", t.Total, "key", "connectTimeout"},
		})
	}
	return nil
}
