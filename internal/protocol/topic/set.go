package topic

import "sync/atomic"

// item is an element of a set. Its key is immutable.
type item[T any] struct {
	key string
	val T
}

// set is a hash table from keys to items. It supports one writer at a time and any number of
// wait-free readers. A reader always finds an item that is in the set for the duration of its call.
// If an item is added, replaced or removed concurrently, the reader sees either the old or the new
// state.
//
// A set is empty (nil), a single table, or, above shardAbove items, 256 tables selected by the top
// bits of the hash. Sharding bounds the cost of one put, because growing a shard copies only 1/256
// of the items. The hash function must use a secret seed, or clients could choose names that
// collide.
type set[T any] struct {
	root atomic.Pointer[table[T]]
}

const (
	shards     = 256
	shardShift = 24   // selects the top 8 bits of a 32-bit hash
	shardAbove = 4096 // a table with more items is split into shards
	// Shards with fewer items in total are merged into one table. The wide gap to shardAbove keeps
	// alternating puts and removes from splitting and merging each time.
	joinBelow   = 1024
	minTable    = 4 // minimum number of slots
	tagEmpty    = 0 // tag of an empty slot, which ends a probe
	tagRemoved  = 1 // tag of a tombstone, past which a probe continues
	tagReserved = 2 // added to a hash that equals one of the two special tags
)

// table is an open-addressing hash table with linear probing or, if shard is set, the collection of
// shards of a large set. Each slot consists of a tag, which is the item's hash, and a pointer to
// the item. The two are kept in separate arrays, so that a probe reads only tags, 16 per cache
// line, and dereferences a pointer only when the tag matches.
//
// Readers rely on two invariants. There is never an empty slot between an item's home slot and its
// actual slot, and an item never moves within a table. To move items, the writer builds a new
// table.
type table[T any] struct {
	tags  []atomic.Uint32 // the length is a power of two
	items []atomic.Pointer[item[T]]
	shard *[shards]atomic.Pointer[table[T]]
	live  int // number of items, including those in shards; writer only
	dead  int // number of tombstones; writer only
}

// find returns the item with the given key, whose hash is h, or nil.
func (s *set[T]) find(h uint32, key string) *item[T] {
	t := s.root.Load()
	if t != nil && t.shard != nil {
		t = t.shard[h>>shardShift].Load()
	}
	if t == nil {
		return nil
	}
	tag := tagOf(h)
	mask := uint32(len(t.tags) - 1)
	// Probe each slot at most once. Concurrent writes can keep the reader from ever seeing an empty
	// slot, but they cannot hide an existing item for a full pass.
	for n, i := 0, tag&mask; n < len(t.tags); n, i = n+1, (i+1)&mask {
		switch t.tags[i].Load() {
		case tag:
			// The item is nil if it was removed after the tag was read.
			if it := t.items[i].Load(); it != nil && it.key == key {
				return it
			}
		case tagEmpty:
			return nil
		}
	}
	return nil
}

// put adds an item, or replaces the item with the same key. Calls to put and remove must be
// serialized.
func (s *set[T]) put(h uint32, it *item[T]) {
	t := s.root.Load()
	if t != nil && t.shard != nil {
		if putIn(&t.shard[h>>shardShift], tagOf(h), it) {
			t.live++
		}
		return
	}
	if putIn(&s.root, tagOf(h), it) && s.root.Load().live > shardAbove {
		s.root.Store(s.root.Load().split())
	}
}

// remove deletes the item with the given key, if there is one. Calls to put and remove must be
// serialized.
func (s *set[T]) remove(h uint32, key string) {
	t := s.root.Load()
	switch {
	case t == nil:
	case t.shard == nil:
		removeIn(&s.root, tagOf(h), key)
	case removeIn(&t.shard[h>>shardShift], tagOf(h), key):
		t.live--
		if t.live < joinBelow {
			s.root.Store(t.join())
		}
	}
}

// size returns the number of items. Only the writer may call it.
func (s *set[T]) size() int {
	if t := s.root.Load(); t != nil {
		return t.live
	}
	return 0
}

// each calls f for each item. If f returns false, each stops and returns false. Items that are
// added or removed concurrently may or may not be visited. Every other item is visited exactly
// once.
func (s *set[T]) each(f func(*item[T]) bool) bool {
	t := s.root.Load()
	switch {
	case t == nil:
		return true
	case t.shard == nil:
		return t.each(f)
	}
	for i := range t.shard {
		if t := t.shard[i].Load(); t != nil && !t.each(f) {
			return false
		}
	}
	return true
}

func (t *table[T]) each(f func(*item[T]) bool) bool {
	for i := range t.items {
		if it := t.items[i].Load(); it != nil && !f(it) {
			return false
		}
	}
	return true
}

func tagOf(h uint32) uint32 {
	if h < tagReserved {
		return h + tagReserved
	}
	return h
}

// newTable returns a table for n items with some headroom. At least another eighth of its slots can
// be filled before it has to be rebuilt.
func newTable[T any](n int) *table[T] {
	slots := minTable
	for n*8 > slots*5 {
		slots *= 2
	}
	return &table[T]{tags: make([]atomic.Uint32, slots), items: make([]atomic.Pointer[item[T]], slots)}
}

// putIn stores an item in the table held by the given atomic pointer, and reports whether the key
// is new. It creates or replaces the table if necessary.
func putIn[T any](at *atomic.Pointer[table[T]], tag uint32, it *item[T]) bool {
	t := at.Load()
	if t == nil {
		t = newTable[T](1)
	} else if i, ok := t.slot(tag, it.key); ok {
		t.items[i].Store(it)
		return false
	}
	if (t.live+t.dead+1)*4 > len(t.tags)*3 {
		t = t.rebuilt(t.live + 1)
	}
	t.insert(tag, it)
	at.Store(t)
	return true
}

// removeIn deletes a key from the table held by the given atomic pointer, and reports whether the
// key existed. It may replace the table with a smaller one.
func removeIn[T any](at *atomic.Pointer[table[T]], tag uint32, key string) bool {
	t := at.Load()
	if t == nil {
		return false
	}
	i, ok := t.slot(tag, key)
	if !ok {
		return false
	}
	t.tags[i].Store(tagRemoved)
	t.items[i].Store(nil)
	t.live--
	t.dead++
	switch {
	case t.live == 0:
		at.Store(nil)
	case len(t.tags) > minTable && t.live*8 < len(t.tags):
		at.Store(t.rebuilt(t.live))
	default:
		t.clearTombstones(i)
	}
	return true
}

// slot returns the index of the slot that holds the given key, if there is one.
func (t *table[T]) slot(tag uint32, key string) (int, bool) {
	mask := len(t.tags) - 1
	for i := int(tag) & mask; ; i = (i + 1) & mask {
		switch t.tags[i].Load() {
		case tag:
			if t.items[i].Load().key == key {
				return i, true
			}
		case tagEmpty:
			return 0, false
		}
	}
}

// insert adds an item to t. Its key must not be in t yet, and t must still have an empty slot
// afterward.
func (t *table[T]) insert(tag uint32, it *item[T]) {
	mask := len(t.tags) - 1
	i := int(tag) & mask
	for t.tags[i].Load() >= tagReserved {
		i = (i + 1) & mask
	}
	if t.tags[i].Load() == tagRemoved {
		t.dead--
	}
	t.live++
	t.items[i].Store(it)
	t.tags[i].Store(tag)
}

// clearTombstones empties the run of tombstones that ends at slot i, if an empty slot follows it.
// In that case, no probe needs to get past them.
func (t *table[T]) clearTombstones(i int) {
	mask := len(t.tags) - 1
	if t.tags[(i+1)&mask].Load() != tagEmpty {
		return
	}
	for ; t.tags[i].Load() == tagRemoved; i = (i - 1) & mask {
		// Go backward, so that no item is ever separated from its home slot by an empty slot.
		t.tags[i].Store(tagEmpty)
		t.dead--
	}
}

// rebuilt returns a new table that contains the items of t and has capacity for n items.
func (t *table[T]) rebuilt(n int) *table[T] {
	to := newTable[T](n)
	t.moveTo(func(tag uint32, it *item[T]) { to.insert(tag, it) })
	return to
}

// split returns a sharded table that contains the items of t.
func (t *table[T]) split() *table[T] {
	to := &table[T]{shard: new([shards]atomic.Pointer[table[T]]), live: t.live}
	t.moveTo(func(tag uint32, it *item[T]) { putIn(&to.shard[tag>>shardShift], tag, it) })
	return to
}

// join returns a single table that contains the items of all shards of t.
func (t *table[T]) join() *table[T] {
	to := newTable[T](t.live)
	for i := range t.shard {
		if s := t.shard[i].Load(); s != nil {
			s.moveTo(func(tag uint32, it *item[T]) { to.insert(tag, it) })
		}
	}
	return to
}

func (t *table[T]) moveTo(put func(tag uint32, it *item[T])) {
	for i := range t.tags {
		if tag := t.tags[i].Load(); tag >= tagReserved {
			put(tag, t.items[i].Load())
		}
	}
}
