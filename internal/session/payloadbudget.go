package session

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A connection keeps a reference to a large payload until the client has read it. Live subscribers
// share the publisher's copy, but every read from the log yields a new copy. The payload budget
// lets sessions share those copies too, and bounds the memory that slow clients keep in use.

// minBudgetedPayload is the size from which a payload counts against the payload budget. It is
// roughly the number of bytes that a connection may still queue when the server's own budget for
// queued packets is exhausted. Smaller messages count only against the server's budget, so they
// never wait behind large ones.
const minBudgetedPayload = 4 << 10

// payloadBudget tracks the large payloads that were read from the log and have not been written to
// their connections yet.
type payloadBudget struct {
	mu      sync.Mutex // a leaf lock, taken after link.mu
	used    int64
	small   int64 // the part of used in payloads that fit into a page
	held    map[store.Position]*heldPayload
	waiting []*link // in order of arrival, except for reverse
	needs   map[*link]payloadNeed

	reversedAt time.Time // see reverse
}

type heldPayload struct {
	bytes   []byte
	holders int
}

// payloadNeed is what a client waits for. at is set only if it waits for a particular payload.
type payloadNeed struct {
	size int64
	at   store.Position
}

func (b *payloadBudget) hold(c *link, at store.Position, payload []byte, force bool) (shared []byte, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h, size := b.held[at], int64(len(payload))
	if h == nil {
		// One large payload can take the whole budget, so small ones may always use a quarter.
		limit, isSmall := c.env.opts.Limits.CatchUpBytes, size <= cursor.PageBytes
		fits := b.used == 0 || b.used+size <= limit || (isSmall && b.small+size <= limit/4)
		if !force && !fits {
			b.waitLocked(c, payloadNeed{size, at})
			return nil, false
		}
		h = &heldPayload{bytes: payload}
		b.held[at] = h
		b.used += size
		if isSmall {
			b.small += size
		} else {
			b.wakeSharersLocked(at)
		}
	}
	h.holders++
	return h.bytes, true
}

// wakeSharersLocked schedules the clients that wait for a payload which is now held, because they
// need no room of their own. A fleet would otherwise get a firmware image one device at a time.
func (b *payloadBudget) wakeSharersLocked(at store.Position) {
	b.waiting = slices.DeleteFunc(b.waiting, func(c *link) bool {
		if need := b.needs[c]; need.size <= cursor.PageBytes || need.at != at {
			return false
		}
		b.wakeLocked(c)
		return true
	})
}

// wakeLocked schedules a client that the caller removes from b.waiting.
func (b *payloadBudget) wakeLocked(c *link) {
	delete(b.needs, c)
	c.schedule()
}

// release undoes one call of hold for each position.
func (b *payloadBudget) release(held []store.Position) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, at := range held {
		h := b.held[at]
		h.holders--
		if h.holders == 0 {
			delete(b.held, at)
			size := int64(len(h.bytes))
			b.used -= size
			if size <= cursor.PageBytes {
				b.small -= size
			}
		}
	}
}

func (b *payloadBudget) isWaiting(c *link) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, waits := b.needs[c]
	return waits
}

// hasWaiterBesides reports whether a connected client other than c is waiting for room.
func (b *payloadBudget) hasWaiterBesides(c *link) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.waiting, func(w *link) bool { return w != c && w.isLive() })
}

// reverse turns the queue around, because a client has gone without reading its payloads. Those
// that have waited as long may not be reading either, and each would hold the budget until its own
// timeout. Serving both ends lets a newcomer pass them all, and does not starve the oldest.
// Clients that go within a second count as one, or their reversals would cancel out.
func (b *payloadBudget) reverse() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.reversedAt) > time.Second {
		b.reversedAt = time.Now()
		slices.Reverse(b.waiting)
	}
}

func (b *payloadBudget) waitLocked(c *link, need payloadNeed) {
	if _, waits := b.needs[c]; !waits {
		b.waiting = append(b.waiting, c)
		c.env.stats.BudgetWaits.Add(1)
	}
	b.needs[c] = need
}

// isOverdrawn reports whether payloads that were held by force have doubled the budget. If so, c
// waits for room.
func (b *payloadBudget) isOverdrawn(c *link) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	overdrawn := len(b.held) > 1 && b.used > 2*c.env.opts.Limits.CatchUpBytes
	if overdrawn {
		need := b.needs[c]
		need.size = max(need.size, cursor.PageBytes)
		b.waitLocked(c, need)
	}
	return overdrawn
}

// wakePayloadWaiters schedules as many waiting clients as the budget has room for. It reserves
// nothing for them, and they may disconnect without using the room. Manager.tick therefore calls it
// too.
func (e *env) wakePayloadWaiters() {
	b := &e.payloads
	b.mu.Lock()
	defer b.mu.Unlock()
	for planned := b.used; len(b.waiting) > 0; {
		c := b.waiting[0]
		if size := b.needs[c].size; c.isLive() {
			if planned > 0 && planned+size > e.opts.Limits.CatchUpBytes {
				return
			}
			planned += size
		}
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		b.wakeLocked(c)
	}
}
