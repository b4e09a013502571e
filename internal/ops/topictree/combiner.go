package topictree

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	combinerItems = 1024
	combinerSlots = 4 * combinerItems
	combinerBytes = 128 << 10
)

// combiner buffers recent messages. While a full buffer drains into the table, the other one
// fills.
type combiner struct {
	mu      sync.Mutex
	filling buffer

	drainMu  sync.Mutex // locked under mu, and held until draining is empty again
	draining buffer

	_ [64]byte // keeps the next combiner out of this combiner's cache lines
}

// buffer holds one item per topic. Its slices grow on demand.
type buffer struct {
	began    int64                  // when the first item was added, in the tree's time
	slots    *[combinerSlots]uint16 // hashed with linear probing: 1 + an index into items, or 0
	items    []item
	previous *item                // of the last message; nil if the buffer is empty
	data     []byte               // the names and values of the items
	byShard  [shardCount][]uint16 // indexes into items
}

// item summarizes the messages of one topic in a buffer.
type item struct {
	hash     uint64
	sequence uint64 // of the last message
	bytes    uint64
	messages uint32
	size     uint32 // of the last payload

	nameAt, valueAt             uint32 // offsets into buffer.data
	nameLen, valueLen, valueCap uint16
	flags                       flags
}

func (b *buffer) name(it *item) []byte  { return b.data[it.nameAt:][:it.nameLen] }
func (b *buffer) value(it *item) []byte { return b.data[it.valueAt:][:it.valueLen] }

// add records a message in its topic's item, and reports whether the buffer is full.
func (b *buffer) add(it *item, rec *store.Record) (full bool) {
	it.messages++
	it.bytes += uint64(len(rec.Payload))
	it.size = uint32(len(rec.Payload))
	it.flags = it.flags&(flagRetained|flagRetainChanged) | flags(rec.QoS)

	value := rec.Payload[:min(len(rec.Payload), longValue)]
	it.valueLen = uint16(len(value))
	if it.valueLen <= it.valueCap {
		copy(b.data[it.valueAt:], value)
	} else {
		it.valueAt, it.valueCap = uint32(len(b.data)), it.valueLen
		b.data = append(b.data, value...)
	}
	if rec.Retain {
		it.flags = it.flags&^flagRetained | flagRetain | flagRetainChanged
		switch {
		case len(rec.Payload) > 0 && !rec.NotRetained:
			it.flags |= flagRetained
		case rec.Origin == ForgetOrigin:
			it.flags |= flagRemoved
		}
	}
	return len(b.items) == combinerItems || len(b.data) >= combinerBytes
}

// itemFor returns the item of a topic, and adds it if necessary.
func (b *buffer) itemFor(name string, hash uint64) *item {
	slot := hash % combinerSlots
	for ; b.slots[slot] != 0; slot = (slot + 1) % combinerSlots {
		if it := &b.items[b.slots[slot]-1]; it.hash == hash && string(b.name(it)) == name {
			return it
		}
	}
	n := uint16(len(b.items))
	b.slots[slot] = n + 1
	b.byShard[shardOf(hash)] = append(b.byShard[shardOf(hash)], n)
	b.items = append(b.items, item{hash: hash, nameAt: uint32(len(b.data)), nameLen: uint16(len(name))})
	b.data = append(b.data, name...)
	return &b.items[n]
}

func (b *buffer) reset() {
	clear(b.slots[:])
	b.items, b.data, b.previous = b.items[:0], b.data[:0], nil
}
