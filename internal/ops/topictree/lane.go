package topictree

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	laneItems = 1024
	laneSlots = 4 * laneItems
	laneBytes = 128 << 10
)

// lane buffers recent messages, with one item per topic. Its slices grow on demand.
type lane struct {
	mu       sync.Mutex
	began    int64              // when the first item was added, in the tree's time
	slots    *[laneSlots]uint16 // hash table with linear probing: 1 + an index into items, or 0
	items    []item
	previous *item                // of the last message; nil if the lane is empty
	buf      []byte               // the names and values of the items
	byShard  [shardCount][]uint16 // indexes into items
	_        [64]byte             // keeps the next lane out of this lane's cache lines
}

// item summarizes the messages of one topic in a lane.
type item struct {
	hash     uint64
	sequence uint64 // of the last message
	bytes    uint64
	messages uint32
	size     uint32 // of the last payload

	nameAt, valueAt             uint32 // offsets into lane.buf
	nameLen, valueLen, valueCap uint16
	flags                       flags
}

func (l *lane) name(it *item) []byte  { return l.buf[it.nameAt:][:it.nameLen] }
func (l *lane) value(it *item) []byte { return l.buf[it.valueAt:][:it.valueLen] }

// add records a message in its topic's item, and reports whether the lane must be flushed.
func (l *lane) add(it *item, rec *store.Record) (full bool) {
	it.messages++
	it.bytes += uint64(len(rec.Payload))
	it.size = uint32(len(rec.Payload))
	it.flags = it.flags&(flagRetained|flagRetainChanged) | flags(rec.QoS)

	value := rec.Payload[:min(len(rec.Payload), longValue)]
	it.valueLen = uint16(len(value))
	if it.valueLen <= it.valueCap {
		copy(l.buf[it.valueAt:], value)
	} else {
		it.valueAt, it.valueCap = uint32(len(l.buf)), it.valueLen
		l.buf = append(l.buf, value...)
	}
	if rec.Retain {
		it.flags = it.flags&^flagRetained | flagRetain | flagRetainChanged
		switch {
		case len(rec.Payload) > 0:
			it.flags |= flagRetained
		case rec.Origin == ForgetOrigin:
			it.flags |= flagRemoved
		}
	}
	return len(l.items) == laneItems || len(l.buf) >= laneBytes
}

// itemFor returns the item of a topic, and adds it if necessary.
func (l *lane) itemFor(name string, hash uint64) *item {
	slot := hash % laneSlots
	for ; l.slots[slot] != 0; slot = (slot + 1) % laneSlots {
		if it := &l.items[l.slots[slot]-1]; it.hash == hash && string(l.name(it)) == name {
			return it
		}
	}
	n := uint16(len(l.items))
	l.slots[slot] = n + 1
	l.byShard[shardOf(hash)] = append(l.byShard[shardOf(hash)], n)
	l.items = append(l.items, item{hash: hash, nameAt: uint32(len(l.buf)), nameLen: uint16(len(name))})
	l.buf = append(l.buf, name...)
	return &l.items[n]
}

func (l *lane) reset() {
	clear(l.slots[:])
	l.items, l.buf, l.previous = l.items[:0], l.buf[:0], nil
}
