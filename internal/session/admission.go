package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A fleet that connects at once must not put all of its CONNECTs into the store at once. They would
// all take longer than their timeouts, and all the work would go to clients that are then refused.
// So a bounded number of CONNECTs use the store at a time, and the others wait in order of arrival,
// which costs nothing. A CONNECT whose client has left in the meantime is dropped.

const (
	// admissionTimeout is how long a CONNECT waits for its turn: half of the default
	// connectTimeout.
	admissionTimeout = 5 * time.Second
	// waitingPerSlot bounds the CONNECTs that wait, as a multiple of Limits.PendingConnects.
	waitingPerSlot = 32
)

// needsStore reports whether CONNACK has to wait for a write. Other CONNECTs bypass admission, so
// they are still served while the store is slow.
func needsStore(p *mqtt.Connect) bool { return !p.CleanStart || p.SessionExpiry != 0 || p.HasWill }

func (m *Manager) tooManyConnects() *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.ServerBusy, Reason: "too many clients are connecting at once",
		Facts: []any{"limit", m.opts.Limits.PendingConnects, "key", "maxPendingConnects"},
	}
}

// beginAdmitted is beginSession, after waiting for the client's turn.
func (c *Client) beginAdmitted(p *mqtt.Connect) *mqtt.Error {
	if needsStore(p) {
		if !c.m.admission.Enter() {
			return c.m.tooManyConnects()
		}
		defer c.m.admission.Leave()
	}
	if c.hasGivenUp() {
		return gaveUp()
	}
	return c.beginSession(p)
}

func gaveUp() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.ServerBusy, Reason: "the client closed the connection before CONNACK"}
}
