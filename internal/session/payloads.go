package session

import (
	"bytes"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A connection refers to a large payload until the client has read it. Live subscribers share the
// publisher's copy, but every read from the log yields a new one. The payload budget makes sessions
// share those too, and bounds the memory that slow clients keep in use.

// minBudgetedPayload is about what a connection may queue when the server's own budget for queued
// packets is used up. Smaller messages are left to that budget, so they never wait behind large ones.
const minBudgetedPayload = 4 << 10

// payloadBudget has the large payloads that were read from the log and are not written yet.
type payloadBudget struct {
	mu      sync.Mutex // a leaf below Client.mu
	used    int64
	held    map[store.Position]*heldPayload
	waiting []*Client // in order of arrival
	needs   map[*Client]int64
}

type heldPayload struct {
	bytes   []byte
	holders int
}

// holdPayloadLocked replaces the payload of rec by the shared copy and charges it to the budget. If the
// budget is used up it returns false, and the client is scheduled when there may be room. With force
// it exceeds the budget instead. releasePayloadsLocked must follow.
func (c *Client) holdPayloadLocked(rec *store.Record, force bool) bool {
	if len(rec.Payload) < minBudgetedPayload || rec.Offset < 0 || c.ended {
		return true
	}
	shared, ok := c.m.payloads.hold(c, rec, force)
	if !ok {
		return false
	}
	c.out.payloads = append(c.out.payloads, rec.Position)
	// A retained message can outlive a log that was replaced, and then share its position with another.
	if bytes.Equal(shared, rec.Payload) {
		rec.Payload = shared
	}
	return true
}

func (b *payloadBudget) hold(c *Client, rec *store.Record, force bool) (shared []byte, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h, size := b.held[rec.Position], int64(len(rec.Payload))
	if h == nil {
		if !force && b.used > 0 && b.used+size > c.m.opts.Limits.CatchUpBytes {
			if _, waits := b.needs[c]; !waits {
				b.waiting = append(b.waiting, c)
				c.m.stats.BudgetWaits.Add(1)
			}
			b.needs[c] = size
			return nil, false
		}
		h = &heldPayload{bytes: rec.Payload}
		b.held[rec.Position] = h
		b.used += size
	}
	h.holders++
	return h.bytes, true
}

// releasePayloadsLocked releases the client's payloads if its connection has written most of them. If
// not, Drained or a completion schedules the task, which tries again.
func (c *Client) releasePayloadsLocked() {
	if len(c.out.payloads) == 0 || !c.ended && (len(c.out.records) > 0 || c.out.begins > 0 || c.conn.Full()) {
		return
	}
	b := &c.m.payloads
	b.mu.Lock()
	for _, at := range c.out.payloads {
		h := b.held[at]
		if h.holders--; h.holders == 0 {
			delete(b.held, at)
			b.used -= int64(len(h.bytes))
		}
	}
	b.mu.Unlock()
	c.out.payloads = nil
	c.m.wakePayloadWaiters()
}

// wakePayloadWaiters schedules as many waiting clients as there is room for. It reserves nothing, so
// the ticker calls it too, in case they have disconnected.
func (m *Manager) wakePayloadWaiters() {
	b := &m.payloads
	b.mu.Lock()
	defer b.mu.Unlock()
	for planned := b.used; len(b.waiting) > 0; {
		c := b.waiting[0]
		if size := b.needs[c]; c.live.Load() {
			if planned > 0 && planned+size > m.opts.Limits.CatchUpBytes {
				return
			}
			planned += size
		}
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		delete(b.needs, c)
		m.work.schedule(c)
	}
}

// CatchUpBytes returns how much of Limits.CatchUpBytes is in use.
func (m *Manager) CatchUpBytes() int64 {
	m.payloads.mu.Lock()
	defer m.payloads.mu.Unlock()
	return m.payloads.used
}
