package cursor

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxEarly limits the memory of an Early. A subscriber that gets more messages than that during one
// sync gets them from their records.
const maxEarly = 1024

// Early tracks the queued QoS 0 messages that a session or group has sent before its cursor has
// reached them; see store.Record.IsEarly. Only the embedded log has those, so there is one queue.
//
// For example, offset 7 is a QoS 1 message that waits for its sync, and the early copy of 8 is
// sent. If there is then no room for 7, catch-up begins there, and skips 8. If the early copy of 9
// cannot be sent, the early copy of 10 is not sent either, unless the cursor has passed 9.
type Early struct {
	sent      []int64 // sorted
	heldBelow int64   // a message below this offset has to be sent from its record
}

// Resume restores the result of Positions.
func (e *Early) Resume(sent []store.Position) {
	for _, at := range sent {
		e.NoteSent(at.Offset)
	}
}

// NoteUnsent notes that the early copies up to an offset may not have been sent.
func (e *Early) NoteUnsent(offset int64) { e.heldBelow = max(e.heldBelow, offset+1) }

// NoteSent notes that an early copy has been sent.
func (e *Early) NoteSent(offset int64) {
	i, _ := slices.BinarySearch(e.sent, offset)
	e.sent = slices.Insert(e.sent, i, offset)
}

// Admits reports whether an early copy may be sent now, given that the reader is live and has
// finished the records below next. It forgets the messages among those.
func (e *Early) Admits(next int64) bool {
	finished, _ := slices.BinarySearch(e.sent, next)
	e.sent = e.sent[finished:]
	return e.heldBelow <= next && len(e.sent) < maxEarly
}

// Rewind forgets the sent messages, because the reader is to get them again.
func (e *Early) Rewind() { e.sent = nil }

// IsEmpty reports whether e remembers no message.
func (e *Early) IsEmpty() bool { return len(e.sent) == 0 }

// HasSent reports whether the early copy of rec has been sent. e may be nil.
func (e *Early) HasSent(rec *store.Record) bool {
	if e == nil || !rec.HasEarlyCopy {
		return false
	}
	_, found := slices.BinarySearch(e.sent, rec.Offset)
	return found
}

// Positions returns the sent messages that are not below a cursor. e may be nil.
func (e *Early) Positions(cursor []store.Position) (sent []store.Position) {
	if e == nil {
		return nil
	}
	for _, offset := range e.sent {
		if at := (store.Position{Offset: offset}); !at.Below(cursor) {
			sent = append(sent, at)
		}
	}
	return sent
}
