package sessions

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxWaiters limits the number of connections that may wait for one message. Several can be waiting
// if a client keeps reconnecting while the message's broker is unavailable.
const maxWaiters = 8

// intents holds the QoS 2 messages of persistent sessions that are in flight or whose outcome is
// unknown. For each client, their number is bounded by Receive Maximum, even if the client has
// since disconnected.
type intents struct {
	k       *Keeper
	mu      sync.Mutex
	clients map[string]map[uint16]*intent
}

func (rs *intents) init(k *Keeper) { rs.k, rs.clients = k, map[string]map[uint16]*intent{} }

// enter returns the intent for a message, and adds w as a waiter. It returns nil if the message is
// already in flight, in which case w waits for that attempt. pending is true if an earlier attempt
// had an unknown outcome.
func (rs *intents) enter(m *store.Message, w waiter) (r *intent, pending bool, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r = rs.clients[m.Client][m.PacketID]
	switch sum := sumOf(m); {
	case r == nil:
		r = &intent{set: rs, client: m.Client, id: m.PacketID, durable: store.Intent{Sum: sum}}
		rs.putLocked(r)
	case r.stored && r.durable.Sum == sum:
		return r, false, nil
	case r.stored: // The client has released the previous message and is reusing its packet ID.
		r = &intent{set: rs, client: m.Client, id: m.PacketID, durable: store.Intent{Sum: sum}}
		rs.putLocked(r)
	// The previous message failed, and the client is reusing its packet ID.
	case !r.inFlight && r.durable.Sum != sum:
		r.durable = store.Intent{Sum: sum}
	case !r.inFlight:
		pending = true
	case len(r.waiters) >= maxWaiters:
		return nil, false, fmt.Errorf("%w: message %d of %.200q is still in flight", store.ErrUnavailable, m.PacketID, m.Client)
	default:
		r.waiters = append(r.waiters, w)
		return nil, false, nil
	}
	r.topic, r.inFlight, r.waiters = m.Topic, true, append(r.waiters, w)
	return r, pending, nil
}

// sumOf returns the hash of a message's topic and payload for store.Intent.Sum.
func sumOf(m *store.Message) uint64 {
	var h xxhash.Digest
	h.Reset()
	_, _ = h.WriteString(m.Topic) // Writing to a hash never fails.
	_, _ = h.Write([]byte{0})
	_, _ = h.Write(m.Payload)
	return h.Sum64()
}

func (rs *intents) putLocked(r *intent) {
	if rs.clients[r.client] == nil {
		rs.clients[r.client] = map[uint16]*intent{}
	}
	rs.clients[r.client][r.id] = r
}

// removeLocked removes r if it is still the current intent for its packet ID.
func (rs *intents) removeLocked(r *intent) {
	if ids := rs.clients[r.client]; ids[r.id] == r {
		delete(ids, r.id)
		if len(ids) == 0 {
			delete(rs.clients, r.client)
		}
	}
}

// markStored records that r's message is stored at the given position.
func (rs *intents) markStored(r *intent, at store.Position) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.stored, r.at = true, at
}

// leave ends r's current send attempt and returns its waiters. If keep is true, r remains as a
// pending intent. If the message was stored, the intent is removed later, once the Fulfilled
// record is durable.
func (rs *intents) leave(r *intent, keep bool) []waiter {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !keep && !r.stored {
		rs.removeLocked(r)
	}
	w := r.waiters
	r.waiters, r.inFlight = nil, false
	return w
}

// noteLoading must be called before a client's session is loaded.
func (rs *intents) noteLoading(client string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.clients[client] {
		switch {
		case r.stored && r.logged:
			rs.removeLocked(r) // The loaded session will list the packet ID as received.
		case r.stored || r.inFlight:
			r.loaded = true
		}
	}
}

// HasOpenIntent implements store.Intents.
func (k *Keeper) HasOpenIntent(client string, id uint16) bool {
	rs := &k.intents
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.clients[client][id]
	return r != nil && !r.inFlight && !r.stored
}

// IntentIDs implements store.Intents.
func (k *Keeper) IntentIDs(client string) []uint16 {
	rs := &k.intents
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Keys(rs.clients[client]))
}

var _ store.Intents = (*Keeper)(nil)

// noteRelease records that a packet ID is free for another message. Its previous message can still
// be in flight if the session has changed its user.
func (rs *intents) noteRelease(client string, id uint16) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.clients[client][id]; r != nil {
		r.sessionEnded = r.sessionEnded || (r.inFlight && !r.stored)
		rs.removeLocked(r)
	}
}

// setPending replaces a client's pending intents with those from its freshly loaded session.
// Intents that are in flight or stored are kept, because this node knows more about them than the
// session does.
func (rs *intents) setPending(client string, intents []store.Intent) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.clients[client] {
		if !r.inFlight && !r.stored {
			rs.removeLocked(r)
		}
	}
	for _, known := range intents {
		if rs.clients[client][known.PacketID] == nil {
			rs.putLocked(&intent{set: rs, client: client, id: known.PacketID, durable: known})
		}
	}
}

// forgetClient discards the intents of a client whose session has ended, restarted or moved to
// another node, because its packet IDs may now refer to different messages.
func (rs *intents) forgetClient(client string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.clients[client] {
		r.sessionEnded = true
	}
	delete(rs.clients, client)
}

func (rs *intents) hasSessionEnded(r *intent) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return r.sessionEnded
}
