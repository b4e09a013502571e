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

const (
	// admissionTimeout is how long a CONNECT waits for its turn. It is half of the default
	// connectTimeout.
	admissionTimeout = 5 * time.Second
	// waitingPerSlot limits the number of waiting CONNECTs, as a multiple of
	// Limits.PendingConnects.
	waitingPerSlot = 32
)

// needsStore reports whether the CONNACK for p has to wait for a write to the store. CONNECTs that
// need no write bypass admission control, so they are still served while the store is slow.
func needsStore(p *mqtt.Connect) bool { return !p.CleanStart || p.SessionExpiry != 0 || p.HasWill }

func (m *Manager) tooManyConnects() *mqtt.Error {
	return m.ExplainWait(&mqtt.Error{
		Code: mqtt.ServerBusy, Reason: "too many clients are connecting at once",
		LogFields: []any{"limit", m.opts.Limits.PendingConnects, "key", "maxPendingConnects"},
	})
}

// beginAdmitted waits for admission if necessary, and then calls beginSession.
func (c *Client) beginAdmitted(p *mqtt.Connect) *mqtt.Error {
	c.mu.Lock()
	c.connackState = connackPending
	c.mu.Unlock()
	if needsStore(p) {
		if c.m.diskSpeed() == store.DiskStalled {
			return c.m.storeTimedOut()
		}
		if !c.m.admission.Enter() {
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

func (m *Manager) gaveUp() *mqtt.Error {
	return m.ExplainWait(&mqtt.Error{Code: mqtt.ServerBusy, Reason: "the client closed the connection before CONNACK"})
}
