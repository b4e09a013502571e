package inflight

// Receipt is how far the receipt of a QoS 2 message is.
type Receipt byte

// The steps of a receipt.
const (
	Storing   Receipt = iota + 1 // the store does not have the message yet: PUBREC is owed
	Stored                       // PUBREC was due
	Releasing                    // PUBREL came: that the packet id is free is on its way to the store, PUBCOMP is owed
)

// Receipts are the QoS 2 messages that a client has not released, by packet id. The zero value is empty.
//
// A hash table with the packet id as its own hash: clients give ids in turn, so each id has a slot to itself. A client that gives others makes Receipts
// search, at most through what its Receive Maximum allows.
type Receipts struct {
	slots []receiptSlot // a power of two, at most three quarters of them used
	used  int
	moved int // receipts that stand further on than the slot of their id, which another one has
}

type receiptSlot struct {
	id   uint16
	step Receipt // 0: the slot is free
}

// Len is the number of receipts.
func (r *Receipts) Len() int { return r.used }

// Get returns the receipt of a packet id, nil when there is none. It may be written to, and is valid until Receipts change.
func (r *Receipts) Get(id uint16) *Receipt {
	if r.used == 0 {
		return nil
	}
	if s := &r.slots[r.find(id)]; s.step != 0 {
		return &s.step
	}
	return nil
}

// Set begins the receipt of a packet id, or says how far it is.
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

// Remove ends the receipt of a packet id, if there is one.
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
	for next := hole; r.moved > 0; { // those that would not be found behind a free slot move up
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

// home is the slot that a packet id names.
func (r *Receipts) home(id uint16) int { return int(id) & (len(r.slots) - 1) }

// find returns where the slot of a packet id is, or the free one that the id would get. There is a free one.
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
