package admin

import (
	"hash/maphash"
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// foldKey is what the repeats of an event have in common. It omits everything that a client can
// vary at will, such as its port, its topics and the reason string of its DISCONNECT.
type foldKey struct {
	what, client, user, by, reason string
	code                           mqtt.ReasonCode
	host                           netip.Addr // only for an event without a stable client ID
}

func (e *Event) foldKey() foldKey {
	k := foldKey{what: e.What, client: e.Client, user: e.User, by: e.By, reason: e.Reason, code: e.ReasonCode}
	if e.By == ByClient {
		k.reason = ""
	}
	if e.Client == "" || e.churn {
		k.client, k.host = "", e.peer.Addr()
	}
	return k
}

var foldSeed = maphash.MakeSeed()

// foldHash returns a hash of the foldKey, which must no longer change. It is cached, because
// makeRoomLocked examines each event up to nine times, and all disconnects wait for it.
func (e *Event) foldHash() uint64 {
	if e.hash == 0 {
		e.hash = maphash.Comparable(foldSeed, e.foldKey())
	}
	return e.hash
}

// absorb adds the occurrences of an older event to e.
func (e *Event) absorb(older *Event) {
	e.Count += older.Count
	e.first = older.first
	if older.last.After(e.last) {
		e.last = older.last
	}
}

// foldStep is the number of new events after which a full ring is checked for repeats again. That
// many of the newest events are never folded, because the diagnostics need their details.
const foldStep = 2 * chunkSize

// makeRoomLocked folds the repeats in a full ring, so that a flapping client overwrites its own
// events instead of everyone else's. It runs once per foldStep events, and only copies the ring if
// that frees enough space. Repeats can therefore occupy at most about a fifth of a full ring.
func (ev *events) makeRoomLocked(r *eventRing) {
	r.sinceFold++
	if r == &ev.actions || r.length < r.capacity || r.sinceFold < foldStep {
		return
	}
	r.sinceFold = 0

	// A map of whole keys would take a megabyte, which a reconnect storm allocates again and again.
	newest := make(map[uint64]*Event, r.length)
	for i := r.length - 1; i >= foldStep; i-- {
		newest[r.at(i).foldHash()] = r.at(i)
	}
	if r.length-foldStep-len(newest) < chunkSize {
		return
	}

	for i := foldStep; i < r.length; i++ {
		e := r.at(i)
		if to := newest[e.foldHash()]; e != to && to.foldKey() == e.foldKey() {
			to.absorb(e)
			ev.forgetLocked(e)
			e.Count = 0
		}
	}
	old := *r
	*r = eventRing{capacity: old.capacity, overflowed: true}
	for i := old.length - 1; i >= 0; i-- {
		if e := old.at(i); e.Count > 0 {
			*r.add() = *e
		}
	}
}

// forgetLocked removes an event that leaves its ring from the index of repeats.
func (ev *events) forgetLocked(e *Event) {
	if ev.repeated[e.key] == e.ID {
		delete(ev.repeated, e.key)
	}
}
