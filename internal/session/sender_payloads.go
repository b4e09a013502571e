package session

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// holdPayloadLocked replaces the payload of rec by the shared copy and charges it to the budget. If the
// budget is used up it returns false, and the client is scheduled when there may be room. With force
// it exceeds the budget instead. releasePayloadsLocked must follow.
func (out *sender) holdPayloadLocked(rec *store.Record, force bool) bool {
	if len(rec.Payload) < minBudgetedPayload || rec.Offset < 0 || out.hasEnded() {
		return true
	}
	shared, ok := out.env.payloads.hold(out.link, rec, force)
	if !ok {
		return false
	}
	out.payloads = append(out.payloads, rec.Position)
	// A retained message can outlive a log that was replaced, and then share its position with another.
	if bytes.Equal(shared, rec.Payload) {
		rec.Payload = shared
	}
	return true
}

// releasePayloadsLocked releases the client's payloads if its connection has written most of them. If
// not, Drained or a completion schedules the task, which tries again.
func (out *sender) releasePayloadsLocked() {
	if len(out.payloads) == 0 || !out.hasEnded() && (len(out.records) > 0 || out.begins > 0 || out.conn.Full()) {
		return
	}
	b := &out.env.payloads
	b.mu.Lock()
	for _, at := range out.payloads {
		h := b.held[at]
		if h.holders--; h.holders == 0 {
			delete(b.held, at)
			b.used -= int64(len(h.bytes))
		}
	}
	b.mu.Unlock()
	out.payloads = nil
	out.env.wakePayloadWaiters()
}
