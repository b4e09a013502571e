package sessions

import (
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxWaiters limits the number of connections that may wait for one message. Several can be waiting
// if a client keeps reconnecting while the message's broker is unavailable.
const maxWaiters = 8

// receipts holds the QoS 2 messages of persistent sessions that are in flight or whose outcome is
// unknown. For each client, their number is bounded by Receive Maximum, even if the client has
// since disconnected.
type receipts struct {
	k       *Keeper
	mu      sync.Mutex
	clients map[string]map[uint16]*receipt
}

func (rs *receipts) init(k *Keeper) { rs.k, rs.clients = k, map[string]map[uint16]*receipt{} }

// enter returns the receipt for a message, and adds w as a waiter. It returns nil if the message is
// already in flight, in which case w waits for that attempt. pending is true if an earlier attempt
// had an unknown outcome.
func (rs *receipts) enter(m *store.Message, w waiter) (r *receipt, pending bool, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r = rs.clients[m.Client][m.PacketID]
	switch sum := sumOf(m); {
	case r == nil:
		r = &receipt{set: rs, client: m.Client, id: m.PacketID, durable: store.Receipt{Sum: sum}}
		rs.putLocked(r)
	case r.stored && r.durable.Sum == sum:
		return r, false, nil
	case r.stored: // The client has released the previous message and is reusing its packet ID.
		r = &receipt{set: rs, client: m.Client, id: m.PacketID, durable: store.Receipt{Sum: sum}}
		rs.putLocked(r)
	// The previous message failed, and the client is reusing its packet ID.
	case !r.inFlight && r.durable.Sum != sum:
		r.durable = store.Receipt{Sum: sum}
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

// sumOf returns the hash of a message's topic and payload for store.Receipt.Sum.
func sumOf(m *store.Message) uint64 {
	var h xxhash.Digest
	h.Reset()
	_, _ = h.WriteString(m.Topic) // Writing to a hash never fails.
	_, _ = h.Write([]byte{0})
	_, _ = h.Write(m.Payload)
	return h.Sum64()
}

func (rs *receipts) putLocked(r *receipt) {
	if rs.clients[r.client] == nil {
		rs.clients[r.client] = map[uint16]*receipt{}
	}
	rs.clients[r.client][r.id] = r
}

// removeLocked removes r if it is still the current receipt for its packet ID.
func (rs *receipts) removeLocked(r *receipt) {
	if ids := rs.clients[r.client]; ids[r.id] == r {
		delete(ids, r.id)
		if len(ids) == 0 {
			delete(rs.clients, r.client)
		}
	}
}

// markStored records that r's message is stored at the given position.
func (rs *receipts) markStored(r *receipt, at store.Position) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.stored, r.at = true, at
}

// leave ends r's current send attempt and returns its waiters. If keep is true, r remains as a
// pending receipt. If the message was stored, the receipt is removed later, once the Receipted
// record is durable.
func (rs *receipts) leave(r *receipt, keep bool) []waiter {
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
func (rs *receipts) noteLoading(client string) {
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

// HasOpenReceipt implements store.Receipts.
func (k *Keeper) HasOpenReceipt(client string, id uint16) bool {
	rs := &k.receipts
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.clients[client][id]
	return r != nil && !r.inFlight && !r.stored
}

var _ store.Receipts = (*Keeper)(nil)

// noteRelease records that a client has released a packet ID with PUBREL.
func (rs *receipts) noteRelease(client string, id uint16) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.clients[client][id]; r != nil && (r.stored || !r.inFlight) {
		rs.removeLocked(r)
	}
}

// setPending replaces a client's pending receipts with those from its freshly loaded session.
// Receipts that are in flight or stored are kept, because this node knows more about them than the
// session does.
func (rs *receipts) setPending(client string, receipts []store.Receipt) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.clients[client] {
		if !r.inFlight && !r.stored {
			rs.removeLocked(r)
		}
	}
	for _, known := range receipts {
		if rs.clients[client][known.PacketID] == nil {
			rs.putLocked(&receipt{set: rs, client: client, id: known.PacketID, durable: known})
		}
	}
}

// forgetClient discards the receipts of a client whose session has ended, restarted or moved to
// another node, because its packet IDs may now refer to different messages.
func (rs *receipts) forgetClient(client string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.clients[client] {
		r.sessionEnded = true
	}
	delete(rs.clients, client)
}

func (rs *receipts) hasSessionEnded(r *receipt) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return r.sessionEnded
}
