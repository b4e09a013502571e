package inflight

// Receipt is the state of an incoming QoS 2 message.
type Receipt byte

// The states of an incoming QoS 2 message.
const (
	Storing   Receipt = iota + 1 // the message is being stored, and PUBREC is pending
	Stored                       // the message is stored, and PUBREC has been sent
	Releasing                    // PUBREL has arrived and is being stored, and PUBCOMP is pending
)

// Receipts tracks a client's unreleased QoS 2 messages by packet ID. The zero value is empty.
//
// It is a hash table with linear probing that uses the packet ID as its own hash. Most clients
// assign IDs sequentially, so there are no collisions. For other clients, the Receive Maximum
// bounds the length of a search.
type Receipts struct {
	// the length is a power of two, and at most three quarters of the slots are used
	slots []receiptSlot
	used  int
	moved int // the number of entries that a collision displaced from their home slot
}

type receiptSlot struct {
	id   uint16
	step Receipt // 0 marks a free slot
}

// Len returns the number of receipts.
func (r *Receipts) Len() int { return r.used }

// Get returns the receipt for a packet ID, or nil if there is none. The caller may modify it. The
// pointer is valid until the next Set or Remove.
func (r *Receipts) Get(id uint16) *Receipt {
	if r.used == 0 {
		return nil
	}
	if s := &r.slots[r.find(id)]; s.step != 0 {
		return &s.step
	}
	return nil
}

// Set adds or updates the receipt for a packet ID.
func (r *Receipts) Set(id uint16, step Receipt) {
	if 4*r.used >= 3*len(r.slots) {
		r.grow()
	}
	r.put(receiptSlot{id, step})
}

func (r *Receipts) put(s receiptSlot) {
	at := r.find(s.id)
	if r.slots[at].step == 0 {
		r.used++
		if at != r.home(s.id) {
			r.moved++
		}
	}
	r.slots[at] = s
}

// Remove deletes the receipt for a packet ID, if there is one.
func (r *Receipts) Remove(id uint16) {
	if r.used == 0 {
		return
	}
	hole := r.find(id)
	if r.slots[hole].step == 0 {
		return
	}
	r.used--
	if hole != r.home(id) {
		r.moved--
	}
	mask := len(r.slots) - 1
	for next := hole; r.moved > 0; { // shift back the entries that the hole would make unreachable
		next = (next + 1) & mask
		s := r.slots[next]
		if s.step == 0 {
			break
		}
		if (next-r.home(s.id))&mask < (next-hole)&mask {
			continue
		}
		r.slots[hole] = s
		if hole == r.home(s.id) {
			r.moved--
		}
		hole = next
	}
	r.slots[hole] = receiptSlot{}
}

// home returns the slot that a packet ID hashes to.
func (r *Receipts) home(id uint16) int { return int(id) & (len(r.slots) - 1) }

// find returns the slot that holds a packet ID, or the free slot where it would go. The table
// always has a free slot.
func (r *Receipts) find(id uint16) int {
	for i := r.home(id); ; i = (i + 1) & (len(r.slots) - 1) {
		if s := r.slots[i]; s.id == id || s.step == 0 {
			return i
		}
	}
}

func (r *Receipts) grow() {
	const smallest = 8
	old := r.slots
	*r = Receipts{slots: make([]receiptSlot, max(smallest, 2*len(old)))}
	for _, s := range old {
		if s.step != 0 {
			r.put(s)
		}
	}
}
