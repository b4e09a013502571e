package session

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// holdPayloadLocked replaces the payload of rec with the shared copy and charges it to the payload
// budget. If the budget is exhausted, it returns false, and the client is scheduled when there may
// be room. With force, it charges the payload even if that exceeds the budget.
// releasePayloadsLocked must be called afterwards.
func (out *sender) holdPayloadLocked(rec *store.Record, force bool) bool {
	isExempt := len(rec.Payload) < minBudgetedPayload || !out.policy.budgetsPayloads
	if isExempt || out.hasEnded() {
		return true
	}

	at := budgetPositionOf(rec)
	shared, ok := out.env.payloads.hold(out.link, at, rec.Payload, force)
	if !ok {
		return false
	}
	held := out.payloads.edit()
	*held = append(*held, at)

	// A retained message can outlive a log that was replaced, so a different message may have the
	// same position.
	if bytes.Equal(shared, rec.Payload) {
		rec.Payload = shared
	}
	return true
}

// budgetPositionOf returns the position that identifies the payload of rec in the budget. A
// retained QoS 0 message of the embedded store has no offset, so it gets a negative one from its
// content. Otherwise all such messages would count as one.
func budgetPositionOf(rec *store.Record) store.Position {
	if rec.Offset >= 0 {
		return rec.Position
	}
	return store.Position{Queue: rec.Queue, Offset: -1 - int64(xxhash.Sum64(rec.Payload)>>1)}
}

// releasePayloadsLocked returns the client's payloads to the budget if its connection has written
// most of them. Otherwise, Drained, an acknowledgment or a store.Completion tries again later.
func (out *sender) releasePayloadsLocked() {
	held := out.payloads.get()
	if len(held) == 0 {
		return
	}

	// A message that has not reached the connection yet keeps its payload in memory too.
	ended := out.hasEnded()
	isInUse := !ended && (out.qos2.awaitsStoreLocked() || out.order.holdsCopiesLocked() || out.conn.Full())
	if isInUse {
		return
	}

	if ended && out.conn.Full() { // the client has gone without reading them
		out.env.payloads.reverse()
	}
	out.env.payloads.release(held)
	*out.payloads.edit() = nil
	out.env.wakePayloadWaiters()
}

// DelaysOthers reports whether another client is waiting for the payload budget, of which this
// client holds a part. The server then gives it less time to read.
func (c *Client) DelaysOthers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.out.payloads.get()) > 0 && c.env.payloads.hasWaiterBesides(&c.link)
}
