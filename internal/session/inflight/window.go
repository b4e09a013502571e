// Package inflight tracks the messages in flight between the broker and one client. Window holds
// unacknowledged outgoing messages, AckRing holds the pending acknowledgments of incoming messages,
// and Incoming holds the received QoS 2 messages that are not released yet.
//
// None of the types are safe for concurrent use.
package inflight

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Entry is an unacknowledged message that was sent or is about to be sent.
type Entry struct {
	store.Inflight
	// Recorded is true if the entry is in the session log, so that checkpoints may advance past it.
	Recorded bool
	Sent     bool       // its PUBLISH has been sent on this connection
	Resumed  bool       // an earlier connection may have sent it
	Receipt  receipt.ID // not zero if the acknowledgment has to be recorded
	// Topic is a hash of the topic, or 0 if the session does not track the entry's order.
	Topic uint32
	order uint64 // sequence number, for InOrder
}

// Precedes reports whether e is on the topic of other, and was added before it, or is another
// copy of the same message.
func (e *Entry) Precedes(other *Entry) bool {
	return e.Topic != 0 && e.Topic == other.Topic && e.order <= other.order
}

// Window holds the messages in flight to a client, by packet ID. The limit passed to Add bounds its
// size. The zero value is empty, and memory is allocated for the first entry.
type Window struct {
	slots []Entry // indexed by PacketID & (len-1); PacketID 0 marks a free slot
	used  int
	last  uint16 // the most recently assigned packet ID
	order uint64
}

// Len returns the number of entries.
func (w *Window) Len() int { return w.used }

// Shrink frees the memory of an empty window. It does not reset the sequence of packet IDs.
func (w *Window) Shrink() {
	if w.used == 0 {
		w.slots = nil
	}
}

// Add inserts e under a new packet ID and returns that ID. It returns 0 if the number of entries
// has reached the given limit or 65,535. IDs are assigned sequentially, skipping those that are in
// use [MQTT-2.2.1-3].
func (w *Window) Add(e Entry, limit int) uint16 {
	if w.used >= min(limit, 65535) {
		return 0
	}
	e.PacketID = w.nextID()
	w.put(e)
	return e.PacketID
}

// AddCopy inserts a modified copy of an entry under a new packet ID, and returns that ID. The copy
// has the same place in the order. The window must have fewer than 65,535 entries.
func (w *Window) AddCopy(e Entry) uint16 {
	e.PacketID = w.nextID()
	w.insert(&e)
	return e.PacketID
}

func (w *Window) nextID() uint16 {
	if w.used >= len(w.slots) {
		w.grow(2 * len(w.slots))
	}
	for {
		w.last++
		if w.last != 0 && w.slots[w.index(w.last)].PacketID == 0 {
			return w.last
		}
	}
}

// Restore inserts e under its existing packet ID, as the newest entry. It ignores an ID that is 0
// or in use, which a damaged session may list.
func (w *Window) Restore(e Entry) {
	if e.PacketID == 0 || w.Get(e.PacketID) != nil {
		return
	}
	if len(w.slots) == 0 {
		w.grow(0)
	}
	for w.slots[w.index(e.PacketID)].PacketID != 0 {
		w.grow(2 * len(w.slots)) // at 65,536 slots, no two IDs collide
	}
	w.put(e)
	w.last = e.PacketID // any free ID would do, but continuing the sequence delays their reuse
}

// Get returns the entry with the given packet ID, or nil if there is none. The pointer is valid
// until the window changes.
func (w *Window) Get(id uint16) *Entry {
	if id == 0 || len(w.slots) == 0 {
		return nil
	}
	if e := &w.slots[w.index(id)]; e.PacketID == id {
		return e
	}
	return nil
}

// Remove deletes and returns the entry with the given packet ID.
func (w *Window) Remove(id uint16) (Entry, bool) {
	e := w.Get(id)
	if e == nil {
		return Entry{}, false
	}
	was := *e
	*e = Entry{}
	w.used--
	if invariant.Enabled {
		w.checkAfterChange(id)
	}
	return was, true
}

// InOrder returns a copy of the entries in the order in which they were added.
func (w *Window) InOrder() []Entry {
	if w.used == 0 {
		return nil
	}
	all := make([]Entry, 0, w.used)
	for i := range w.slots {
		if w.slots[i].PacketID != 0 {
			all = append(all, w.slots[i])
		}
	}
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.Copy, b.Copy)) })
	return all
}

// All iterates over the entries in no particular order. The caller may modify them, except for
// their packet IDs.
func (w *Window) All() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for i := range w.slots {
			if w.used > 0 && w.slots[i].PacketID != 0 && !yield(&w.slots[i]) {
				return
			}
		}
	}
}

func (w *Window) put(e Entry) {
	w.order++
	e.order = w.order
	w.insert(&e)
}

func (w *Window) insert(e *Entry) {
	if invariant.Enabled {
		w.checkFreeSlot(e.PacketID)
	}
	w.slots[w.index(e.PacketID)] = *e
	w.used++
	if invariant.Enabled {
		w.checkAfterChange(e.PacketID)
	}
}

func (w *Window) index(id uint16) int { return int(id) & (len(w.slots) - 1) }

// grow resizes the table to the smallest power of two that is at least n and causes no collisions.
func (w *Window) grow(n int) {
	n = max(n, 1) // most devices never have more than one message in flight
	for n = 1 << bits.Len(uint(n-1)); ; n *= 2 {
		if slots, ok := spread(w.slots, n); ok {
			w.slots = slots
			return
		}
	}
}

func spread(from []Entry, n int) ([]Entry, bool) {
	to := make([]Entry, n)
	for i := range from {
		if from[i].PacketID == 0 {
			continue
		}
		slot := &to[int(from[i].PacketID)&(n-1)]
		if slot.PacketID != 0 {
			return nil, false
		}
		*slot = from[i]
	}
	return to, true
}
