package retained

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Prefixes of the view's Pebble keys:
//
//	"r" topic               the entry of a topic's retained message (retaindb.TopicKey)
//	"t" topic               the entry of a topic's tombstone
//	"g" time topic          index of the tombstones by store time
//	"p" queue offset        the topic whose retained message is at this position
//	"c" first-level topic   the number of retained messages under it
//	"q" queue               the read progress in a queue of the log
//	"h" queue               the amount of records in a queue of the log (history.go)
//	"u" topic               the publisher of a topic's retained message (publisher.go)
const (
	keyRetained      = 'r'
	keyTombstone     = 't'
	keyTombstoneTime = 'g'
	keyPosition      = 'p'
	keyCount         = 'c'
	keyQueue         = 'q'
	keyHistory       = 'h'
	keyPublisher     = 'u'
)

// head is the metadata that the view keeps with an entry's record.
type head struct {
	offset int64 // log offset of the record; the constant lost if it must be rewritten
	stored int64 // when the log stored the record, in Unix milliseconds
	// before holds the topic's highest position in each queue that it used earlier, most recent
	// first.
	before []store.Position
}

const lost = -1

// maxBefore limits the length of head.before. A topic moves to another queue when its broker is
// unavailable for longer than a publish waits, and moves back later.
const maxBefore = 8

// append appends the encoded head to b. In a stored entry, the record follows it.
func (h *head) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, h.offset), h.stored)
	return view.AppendPositions(b, h.before)
}

// entry is the view's retained message or tombstone for one topic.
type entry struct {
	head
	rec record
	raw []byte // the encoded record; like rec.Payload, it aliases the buffer passed to decode
}

func (e *entry) decode(b []byte) error {
	d := view.Decoder{B: b}
	e.offset, e.stored, e.before = d.Int(), d.Int(), d.Positions()
	if d.Err != nil {
		return fmt.Errorf("decode a view entry: %w: %w", d.Err, store.ErrCorrupt)
	}
	e.raw = d.B
	return e.rec.decode(e.raw)
}

func (e *entry) kind() byte {
	if len(e.rec.Payload) == 0 {
		return keyTombstone
	}
	return keyRetained
}

// usualHeadSize is enough for the encoded head of a topic that has not moved between queues.
const usualHeadSize = 2*binary.MaxVarintLen64 + 1

func (e *entry) value() []byte {
	return append(e.append(make([]byte, 0, usualHeadSize+len(e.raw))), e.raw...)
}

// size returns the length of e.value without copying the record.
func (e *entry) size() int64 {
	return int64(len(e.append(make([]byte, 0, usualHeadSize))) + len(e.raw))
}

// order is the age of a record relative to its topic's entry.
type order int

const (
	older order = iota
	same
	newer
)

// compare returns whether a record that has been read is older than, the same as, or newer than the
// entry. afterGap means that the view has missed records since it read the entry.
func (e *entry) compare(read *entry, afterGap bool) order {
	r := &read.rec
	if r.Queue == e.rec.Queue {
		switch {
		case r.Offset > e.rec.Offset:
			return newer
		case r.Offset == e.rec.Offset:
			return same
		}
		return older
	}
	for _, p := range e.before {
		if p.Queue == r.Queue && r.Offset <= p.Offset {
			return older
		}
	}
	// A hung broker may store a record long after newer ones. A greater difference than any such
	// delay comes from a wrong clock.
	if earlier := e.rec.time - r.time; 0 < earlier && earlier < tombstoneTTL {
		return older
	}
	// A view that rereads the log may get records from before it began, so e.before lacks them.
	if e.offset == lost && read.stored < e.stored && r.time <= e.rec.time {
		return older
	}
	// The place of a rewritten record in the log says nothing about its age, and a truncation may
	// have removed its original. The publish times decide, and an original wins a tie.
	if r.rewritten && !afterGap && (r.time < e.rec.time || (r.time == e.rec.time && !e.rec.rewritten)) {
		return older
	}
	return newer
}

// expiresBefore reports whether the message of e expires while the other one is still valid.
func (e *entry) expiresBefore(other *entry) bool {
	return e.rec.Expires != 0 && (other.rec.Expires == 0 || e.rec.Expires < other.rec.Expires)
}

// nextBefore returns head.before for the entry that r creates when it replaces e.
func (e *entry) nextBefore(r *record) []store.Position {
	if r.Queue == e.rec.Queue {
		return e.before
	}
	before := append([]store.Position{e.rec.Position}, e.before...)
	before = slices.DeleteFunc(before, func(p store.Position) bool { return p.Queue == r.Queue })
	return before[:min(len(before), maxBefore)]
}

func tombstoneTimeKey(stored int64, topic string) []byte {
	return view.NumberKey(keyTombstoneTime, stored, topic)
}

func positionKey(p store.Position) []byte {
	b := append(make([]byte, 0, 1+8+8), keyPosition)
	b = binary.BigEndian.AppendUint64(b, uint64(p.Queue))
	return binary.BigEndian.AppendUint64(b, uint64(p.Offset))
}

func countKey(first string) []byte { return append([]byte{keyCount}, first...) }

func queueKey(q int) []byte { return binary.BigEndian.AppendUint16([]byte{keyQueue}, uint16(q)) }

func historyKey(q int) []byte { return binary.BigEndian.AppendUint16([]byte{keyHistory}, uint16(q)) }
