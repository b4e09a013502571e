package topictree

import (
	"math/bits"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	chunkBytes      = 32 << 10
	firstChunkBytes = 1 << 10 // a shard's first chunk starts small, so an idle node uses little
	chunkUnits      = chunkBytes / alignment
	slotBytes       = 8
	minSlots        = 16
)

// shard is a hash table of entries. The entries are packed into chunks in order of arrival. Once
// the shard has reached its limit, it reuses the chunks in turn; see recycle.
type shard struct {
	mu    sync.RWMutex
	limit int64

	// slots is the index, with linear probing. Each slot holds an entry's tag in its upper half,
	// and 1 + its address in the lower half. The tag alone determines where probing starts, so
	// slots can move without touching their entries.
	slots      []uint64
	count      int
	chunks     [][]byte
	chunkTotal int64 // total capacity of the chunks
	current    int   // the chunk that receives new entries

	evicted int64
	merge   uint8   // counts the calls to MergeRetained
	wanted  []*byte // scratch space for prefetch
	sink    uint64  // keeps the compiler from removing the loads in prefetch
}

func (s *shard) bytes() int64 { return s.chunkTotal + int64(len(s.slots))*slotBytes }

func slotFor(tag uint32, chunk, offset int) uint64 {
	return uint64(tag)<<32 | uint64(1+chunk*chunkUnits+offset/alignment)
}

// locate returns the chunk of a slot's entry, and the entry's offset in it.
func (s *shard) locate(slot uint64) (chunk []byte, offset int) {
	address := int(uint32(slot) - 1)
	return s.chunks[address/chunkUnits], address % chunkUnits * alignment
}

func (s *shard) home(tag uint32) int { return int(tag) & (len(s.slots) - 1) }
func (s *shard) after(i int) int     { return (i + 1) & (len(s.slots) - 1) }

// find returns the entry of a topic and the index of its slot, or nil.
func (s *shard) find(tag uint32, name []byte) (*entry, int) {
	if s.count == 0 {
		return nil, 0
	}
	for i := s.home(tag); s.slots[i] != 0; i = s.after(i) {
		if tagOf(s.slots[i]) == tag {
			if e := entryAt(s.locate(s.slots[i])); e.name() == string(name) {
				return e, i
			}
		}
	}
	return nil, 0
}

// indexOf returns the index of the slot that has the given contents. The slot must exist.
func (s *shard) indexOf(slot uint64) int {
	i := s.home(tagOf(slot))
	for s.slots[i] != slot {
		i = s.after(i)
	}
	return i
}

// prefetch loads the slots, and then the entries, that the given items will update. The loads in
// each loop do not depend on each other, so the CPU waits for many cache misses at once.
func (s *shard) prefetch(b *buffer, items []uint16) {
	const fitsInCache = 512
	if s.count < fitsInCache {
		return
	}
	var sum uint64
	for _, n := range items {
		sum += s.slots[s.home(tagOf(b.items[n].hash))]
	}
	// Finding the entries takes unpredictable branches, which would keep the CPU from running
	// ahead. The last loop therefore does nothing but load.
	s.wanted = s.wanted[:0]
	for _, n := range items {
		it := &b.items[n]
		i := s.home(tagOf(it.hash))
		for s.slots[i] != 0 && tagOf(s.slots[i]) != tagOf(it.hash) {
			i = s.after(i)
		}
		if s.slots[i] != 0 {
			chunk, at := s.locate(s.slots[i])
			end := min(at+headerBytes+int(it.nameLen)+shortValue, len(chunk))
			s.wanted = append(s.wanted, &chunk[at], &chunk[at+headerBytes], &chunk[end-1])
		}
	}
	for _, p := range s.wanted {
		sum += uint64(*p)
	}
	s.sink = sum
}

// apply adds the messages that a combiner has collected for one topic.
func (s *shard) apply(b *buffer, it *item) {
	tag, name := tagOf(it.hash), b.name(it)
	if name[0] == '$' && store.IsReservedTopic(string(name)) { // it was never published
		return
	}
	e, slot := s.find(tag, name)
	isLatest := e == nil || it.sequence >= e.sequence
	if isLatest && it.flags&flagRemoved != 0 {
		if e != nil {
			s.remove(e, slot)
		}
		return
	}
	if isLatest && (e == nil || it.valueLen > e.valueCap) {
		e = s.resize(e, slot, tag, name, int(it.valueLen), b.began)
	}
	e.count(b.began, it.messages, it.bytes)
	if it.flags&flagRetainChanged != 0 && (isLatest || e.flags&flagRetain == 0) {
		e.flags, e.merge = e.flags&^flagRetained|it.flags&flagRetained, s.merge
	}
	if isLatest {
		e.sequence = it.sequence
		e.setLast(b.value(it), it.size, it.flags)
	}
}

// valueCapacity returns the space to reserve for a value. Rounding up to a power of two limits how
// often a topic's entry has to move.
func (s *shard) valueCapacity(valueLen int) int {
	if s.bytes() > s.limit/longValueShare {
		valueLen = min(valueLen, shortValue)
	}
	return 1 << bits.Len(uint(max(valueLen, alignment)-1))
}

// resize returns an entry for the topic that holds as much of a value as the shard can afford. old
// is the topic's current entry, if it has one, and slot is the index of that entry's slot. If the
// entry moves, it loses its value.
func (s *shard) resize(old *entry, slot int, tag uint32, name []byte, valueLen int, now int64) *entry {
	header, capacity := entry{tag: tag, nameLen: uint16(len(name)), merge: s.merge - 1}, s.valueCapacity(valueLen)
	if old != nil {
		if capacity <= int(old.valueCap) {
			return old
		}
		header = *old
		s.remove(old, slot)
	}
	header.valueLen, header.valueCap = 0, uint16(capacity)
	for attempt := 0; !s.makeRoom(header.length()); attempt++ {
		s.recycle(now/window, attempt)
	}
	offset := len(s.chunks[s.current])
	s.chunks[s.current] = s.chunks[s.current][:offset+header.length()]
	e := entryAt(s.chunks[s.current], offset)
	*e = header
	copy(e.tail(), name)
	s.link(slotFor(tag, s.current, offset))
	s.count++
	return e
}

// makeRoom allocates the memory for one more entry of the given length, and reports whether the
// limit allowed that. It invalidates pointers to entries and the indexes of slots.
func (s *shard) makeRoom(length int) bool {
	if 4*(s.count+1) > 3*len(s.slots) && !s.growIndex() {
		return false
	}
	if len(s.chunks) == 0 {
		s.chunks, s.chunkTotal = [][]byte{make([]byte, 0, firstChunkBytes)}, firstChunkBytes
	}
	chunk := s.chunks[s.current]
	switch need := len(chunk) + length; {
	case need <= cap(chunk):
	case len(s.chunks) == 1 && need <= chunkBytes:
		s.chunks[0] = append(make([]byte, 0, 1<<bits.Len(uint(need-1))), chunk...)
		s.chunkTotal = int64(cap(s.chunks[0]))
	case s.bytes()+chunkBytes <= s.limit:
		s.current = len(s.chunks)
		s.chunks = append(s.chunks, make([]byte, 0, chunkBytes))
		s.chunkTotal += chunkBytes
	default:
		return false
	}
	return true
}

func (s *shard) growIndex() bool {
	if s.bytes()+int64(len(s.slots))*slotBytes > s.limit {
		return false
	}
	s.rehash(max(2*len(s.slots), minSlots))
	return true
}

func (s *shard) rehash(slots int) {
	old := s.slots
	s.slots = make([]uint64, slots)
	for _, slot := range old {
		if slot != 0 {
			s.link(slot)
		}
	}
}

func (s *shard) link(slot uint64) {
	i := s.home(tagOf(slot))
	for s.slots[i] != 0 {
		i = s.after(i)
	}
	s.slots[i] = slot
}

// remove deletes an entry, given the index of its slot. It closes the gap in the index by moving
// later slots back, and leaves the entry's bytes for recycle.
func (s *shard) remove(e *entry, gap int) {
	e.flags |= flagRemoved
	s.count--
	mask := len(s.slots) - 1
	for i := s.after(gap); s.slots[i] != 0; i = s.after(i) {
		if (i-s.home(tagOf(s.slots[i])))&mask >= (i-gap)&mask {
			s.slots[gap], gap = s.slots[i], i
		}
	}
	s.slots[gap] = 0
}

// recycle frees space in the next chunk, and makes it the current one. Looking at a single chunk
// approximates LRU eviction at a cost that does not depend on the size of the shard. attempt counts
// the earlier calls for the same new entry.
func (s *shard) recycle(period int64, attempt int) {
	s.current = (s.current + 1) % len(s.chunks)
	chunk := s.chunks[s.current]
	usage := usageOf(chunk, period)
	kept := 0
	for offset := 0; offset < len(chunk); {
		e := entryAt(chunk, offset)
		length := e.length()
		if e.flags&flagRemoved == 0 {
			slot := s.indexOf(slotFor(e.tag, s.current, offset))
			if usage.keeps(e, kept, attempt) {
				s.slots[slot] = slotFor(e.tag, s.current, kept)
				kept += copy(chunk[kept:], chunk[offset:offset+length])
			} else {
				s.remove(e, slot)
				s.evicted++
			}
		}
		offset += length
	}
	s.chunks[s.current] = chunk[:kept]
}

// usage summarizes the live entries of a chunk.
type usage struct {
	period         int64
	entries, bytes int
	messages       uint64 // in the given period and the one before it
	lastSum        int64
}

func usageOf(chunk []byte, period int64) usage {
	u := usage{period: period}
	for offset := 0; offset < len(chunk); {
		e := entryAt(chunk, offset)
		if e.flags&flagRemoved == 0 {
			messages, _ := e.recent(period)
			u.entries, u.bytes, u.messages, u.lastSum = u.entries+1, u.bytes+e.length(), u.messages+messages, u.lastSum+e.last
		}
		offset += e.length()
	}
	return u
}

// keeps reports whether e survives the recycling of its chunk. kept is the size of the survivors
// before it. Busy topics stay, and so do recently used ones as long as they fill at most half of
// the chunk.
func (u *usage) keeps(e *entry, kept, attempt int) bool {
	const maxAttempts = 4
	messages, _ := e.recent(u.period)
	switch {
	case attempt >= maxAttempts: // guarantees progress, whatever the entries look like
		return false
	case attempt == 0 && u.bytes <= chunkBytes*3/4: // removing the garbage is probably enough
		return true
	case messages*uint64(u.entries) > 2*u.messages:
		return true
	}
	return e.last*int64(u.entries) > u.lastSum && kept < chunkBytes/2
}
