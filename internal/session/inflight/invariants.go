package inflight

import "github.com/rocketmqtt/rocketmqtt/internal/base/invariant"

// The checks in this file run only in tests; see package invariant.

// checkFreeSlot is called before an entry is inserted. Overwriting another entry would lose its
// message, and a packet ID must be nonzero and unused [MQTT-2.2.1-3].
func (w *Window) checkFreeSlot(id uint16) {
	if other := w.slots[w.index(id)].PacketID; id == 0 || other != 0 {
		invariant.Violated("packet ID %d is assigned, and its slot holds packet ID %d", id, other)
	}
}

// checkAfterChange is called after the entry with the given packet ID was inserted or removed. It
// scans a large table only once per round of its slots, which takes constant time on average.
func (w *Window) checkAfterChange(id uint16) {
	const smallTable = 16
	if len(w.slots) <= smallTable || w.index(id) == 0 {
		w.CheckInvariants()
	}
}

// CheckInvariants panics unless Len agrees with the entries, and Get finds each of them. No two
// entries then have the same packet ID. It scans the whole table.
func (w *Window) CheckInvariants() {
	found := 0
	for i := range w.slots {
		e := &w.slots[i]
		if e.PacketID == 0 {
			continue
		}
		found++
		if w.index(e.PacketID) != i {
			invariant.Violated("packet ID %d is in slot %d of %d", e.PacketID, i, len(w.slots))
		}
		if e.order == 0 || e.order > w.order {
			invariant.Violated("packet ID %d has the sequence number %d, but the last one is %d", e.PacketID, e.order, w.order)
		}
	}
	if found != w.used {
		invariant.Violated("the send window counts %d entries, but holds %d", w.used, found)
	}
}
