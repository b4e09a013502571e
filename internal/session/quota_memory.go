package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file counts the estimated memory of a client against its user. See docs/design/isolation.md.

// The share compares these estimates with memory that is really free, so a margin on top of them
// would come out of the user's 80%.
const (
	idleConnectionSize = 1792
	tlsSize            = 6 << 10 // in addition
	chargeUnit         = 64      // of Client.charged, which has only 32 bits
)

// connectionSize estimates the bytes of a connection without subscriptions. w may be nil.
func (c *Client) connectionSize(w *store.Will) int64 {
	size := idleConnectionSize + len(c.id)
	if c.peer.TLS != nil {
		size += tlsSize
	}
	if w != nil {
		size += len(w.Topic) + len(w.Payload) + len(w.Forward)
	}
	return int64(size)
}

// sizeLocked estimates the bytes of the client's topic aliases and unreleased QoS 2 messages.
func (in *receiver) sizeLocked() int64 {
	const perAlias, perResumed = 16, 10
	extra, qos2 := in.extra.get(), in.qos2.get()
	aliases := extra.aliasBytes*9/8 + perAlias*len(extra.aliases) // the allocator rounds up
	return int64(aliases + qos2.received.Size() + perResumed*len(qos2.resumed))
}

// chargeMemory sets the number of bytes that the client counts against its user.
func (c *Client) chargeMemory(size int64) {
	units := size / chargeUnit
	c.policy.memory.Charge(c.principal, c.id, int64(c.charged.Swap(uint32(units)))*chargeUnit, units*chargeUnit)
}

// recountMemoryLocked implements linkOwner. Closed releases the memory, so nothing may be charged
// once the connection has ended.
func (c *Client) recountMemoryLocked() {
	if c.isLive() {
		c.chargeMemory(c.connectionSize(c.will) + c.subs.size() + c.subs.heldSize() + c.in.sizeLocked())
	}
}

// admitMemory charges the connection with its will w, and the session that it resumes. A user's
// first connection always fits, so that it can receive, and unsubscribe.
func (c *Client) admitMemory(p *mqtt.Connect, stored *store.Session, w *store.Will) *mqtt.Error {
	size := c.connectionSize(w)
	if stored != nil && !p.CleanStart && !c.m.isExpired(stored) {
		for sub := range stored.Filters() {
			size += subscriptionSize(sub.Filter)
		}
		for _, e := range stored.Ended().All() {
			size += subscriptionSize(e.Filter)
		}
	}

	// Concurrent CONNECTs must not all count as the first one.
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	growth := (size/chargeUnit - int64(c.charged.Load())) * chargeUnit
	if err := c.policy.memory.CheckConnection(c.principal, growth); err != nil {
		return c.shortOfMemory(mqtt.ServerBusy, err)
	}
	c.chargeMemory(size)
	return nil
}

// shortOfMemory returns a refusal. cause is nil unless the user has used up its share.
func (c *Client) shortOfMemory(code mqtt.ReasonCode, cause error, fields ...any) *mqtt.Error {
	e := &mqtt.Error{Code: code, Reason: "the broker is short of memory", LogFields: append(fields, "key", "memoryLimit")}
	return limit.Explain(e, c.policy.memory.LargestUser(), cause, "raise memoryLimit")
}
