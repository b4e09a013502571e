package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// shortWindow replaces the send window while memory is short. A fleet that does not acknowledge
// would otherwise take 64 KiB per device for its messages in flight.
const shortWindow = 16

// currentWindow returns how many QoS 1 and 2 messages may be in flight right now.
func (out *sender) currentWindow() int {
	if out.env.opts.Memory.Level() >= memory.Slow {
		return min(out.window.limit, shortWindow)
	}
	return out.window.limit
}

// ResumeDeliveries must be called when memory is no longer short. It lets the clients use their
// whole send windows again without waiting for an acknowledgment.
func (m *Manager) ResumeDeliveries() {
	for _, c := range m.ActiveClients() {
		c.mu.Lock()
		if c.out.countUnacknowledgedLocked() >= shortWindow { // the others would read in vain
			c.out.continueDeliveryLocked()
		}
		c.mu.Unlock()
	}
}

// retainedPageBytes returns how much a replay may read now, or 0 if it has to wait. In that case
// the client is scheduled later. The page stays in memory until the client has read it.
func (out *sender) retainedPageBytes() int {
	switch {
	case out.env.payloads.isOverdrawn(out.link):
		return 0
	case out.env.opts.Memory.Level() >= memory.Slow:
		return cursor.PageSize(shortWindow)
	}
	return cursor.PageBytes
}

// hasRoomFor is Options.HasRoomFor.
func (e *env) hasRoomFor(payload []byte, canWait bool) bool {
	return len(payload) < minBudgetedPayload || e.opts.HasRoomFor == nil || e.opts.HasRoomFor(payload, canWait)
}

// affordsLocked reports whether there is memory to send a message that could wait in the log. Once
// the server's budget for output is used up, a live payload is charged to the payload budget, like
// one from the log. See holdPayloadLocked for what the caller has to do.
func (out *sender) affordsLocked(rec *store.Record) bool {
	if out.env.hasRoomFor(rec.Payload, true) {
		return true
	}
	own := *rec // other clients are reading rec
	return out.holdPayloadLocked(&own, false)
}
