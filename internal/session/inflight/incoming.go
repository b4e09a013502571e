package inflight

import "unsafe"

// Step is the state of an incoming QoS 2 message.
type Step byte

// The states of an incoming QoS 2 message.
const (
	Storing   Step = iota + 1 // the message is being stored, and PUBREC is pending
	Stored                    // the message is stored, and PUBREC has been sent
	Releasing                 // PUBREL has arrived and is being stored, and PUBCOMP is pending
)

// Incoming tracks a client's unreleased QoS 2 messages by packet ID. The zero value is empty.
//
// It is a hash table with linear probing that uses the packet ID as its own hash. Most clients
// assign IDs sequentially, so there are no collisions. For other clients, the Receive Maximum
// bounds the length of a search.
type Incoming struct {
	// the length is a power of two, and at most three quarters of the slots are used
	slots []incomingSlot
	used  int
	moved int // the number of entries that a collision displaced from their home slot
}

type incomingSlot struct {
	id   uint16
	step Step // 0 marks a free slot
}

// Len returns the number of messages.
func (in *Incoming) Len() int { return in.used }

// Size returns the bytes of the table, which never shrinks.
func (in *Incoming) Size() int { return len(in.slots) * int(unsafe.Sizeof(incomingSlot{})) }

// Get returns the step of a packet ID, or nil if there is none. The caller may modify it. The
// pointer is valid until the next Set or Remove.
func (in *Incoming) Get(id uint16) *Step {
	if in.used == 0 {
		return nil
	}
	if s := &in.slots[in.find(id)]; s.step != 0 {
		return &s.step
	}
	return nil
}

// Set adds or updates the step of a packet ID.
func (in *Incoming) Set(id uint16, step Step) {
	if 4*in.used >= 3*len(in.slots) {
		in.grow()
	}
	in.put(incomingSlot{id, step})
}

func (in *Incoming) put(s incomingSlot) {
	at := in.find(s.id)
	if in.slots[at].step == 0 {
		in.used++
		if at != in.home(s.id) {
			in.moved++
		}
	}
	in.slots[at] = s
}

// Remove deletes the step of a packet ID, if there is one.
func (in *Incoming) Remove(id uint16) {
	if in.used == 0 {
		return
	}
	hole := in.find(id)
	if in.slots[hole].step == 0 {
		return
	}
	in.used--
	if hole != in.home(id) {
		in.moved--
	}
	mask := len(in.slots) - 1
	for next := hole; in.moved > 0; { // shift back the entries that the hole would make unreachable
		next = (next + 1) & mask
		s := in.slots[next]
		if s.step == 0 {
			break
		}
		if (next-in.home(s.id))&mask < (next-hole)&mask {
			continue
		}
		in.slots[hole] = s
		if hole == in.home(s.id) {
			in.moved--
		}
		hole = next
	}
	in.slots[hole] = incomingSlot{}
}

// home returns the slot that a packet ID hashes to.
func (in *Incoming) home(id uint16) int { return int(id) & (len(in.slots) - 1) }

// find returns the slot that holds a packet ID, or the free slot where it would go. The table
// always has a free slot.
func (in *Incoming) find(id uint16) int {
	for i := in.home(id); ; i = (i + 1) & (len(in.slots) - 1) {
		if s := in.slots[i]; s.id == id || s.step == 0 {
			return i
		}
	}
}

func (in *Incoming) grow() {
	const smallest = 8
	old := in.slots
	*in = Incoming{slots: make([]incomingSlot, max(smallest, 2*len(old)))}
	for _, s := range old {
		if s.step != 0 {
			in.put(s)
		}
	}
}
