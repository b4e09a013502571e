package inflight

import "github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"

// AckRing holds the pending acknowledgments for a client. They are sent in the order in which the
// packets arrived [MQTT-4.6.0-2] [MQTT-4.6.0-3], even if the store completes them in a different
// order. The zero value is empty.
type AckRing struct {
	slots []pendingAck
	head  uint64 // the token of the oldest entry
	count uint32

	Refusal Refusal // maintained by the caller
}

// Refusal says whether the client may be unaware that one of its messages was refused.
type Refusal uint8

// The states of Refusal.
const (
	NoRefusal Refusal = iota
	RefusalPending
	RefusalOverdue // a later message has waited for it in vain
)

// tail returns the next token to issue.
func (r *AckRing) tail() uint64 { return r.head + uint64(r.count) }

type pendingAck struct {
	id   uint16
	code mqtt.ReasonCode
	done bool
}

// Len returns the number of acknowledgments that have not been taken yet.
func (r *AckRing) Len() int { return int(r.count) }

// Shrink frees the memory of an empty ring. It does not reset the tokens.
func (r *AckRing) Shrink() {
	if r.Len() == 0 {
		r.slots = nil
	}
}

// Push appends a pending acknowledgment for a packet ID, and returns the token for Complete. The
// caller must keep Len bounded.
func (r *AckRing) Push(id uint16) uint64 {
	if r.Len() == len(r.slots) {
		r.grow()
	}
	token := r.tail()
	r.count++
	*r.at(token) = pendingAck{id: id}
	return token
}

// PacketID returns the packet ID for token, or false if its acknowledgment was already taken.
func (r *AckRing) PacketID(token uint64) (id uint16, ok bool) {
	if token < r.head || token >= r.tail() {
		return 0, false
	}
	return r.at(token).id, true
}

// IsOldest reports whether all acknowledgments before token have been taken.
func (r *AckRing) IsOldest(token uint64) bool { return token == r.head }

// Complete sets the reason code for token and marks its acknowledgment as ready. It must be called
// once per token.
func (r *AckRing) Complete(token uint64, code mqtt.ReasonCode) {
	if token < r.head || token >= r.tail() {
		return
	}
	o := r.at(token)
	o.code, o.done = code, true
}

// Take removes and returns the oldest acknowledgment if it is ready.
func (r *AckRing) Take() (id uint16, code mqtt.ReasonCode, ok bool) {
	if r.count == 0 || !r.at(r.head).done {
		return 0, 0, false
	}
	o := *r.at(r.head)
	r.head++
	r.count--
	return o.id, o.code, true
}

func (r *AckRing) at(token uint64) *pendingAck { return &r.slots[token&uint64(len(r.slots)-1)] }

func (r *AckRing) grow() {
	bigger := AckRing{slots: make([]pendingAck, max(4, 2*len(r.slots)))}
	for t := r.head; t < r.tail(); t++ {
		*bigger.at(t) = *r.at(t)
	}
	r.slots = bigger.slots
}
