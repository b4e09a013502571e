// Package replica implements the list that holds the bans, and the one that holds the users.
//
// Every node has the whole list in memory, and in a journal in its data directory (save.go). Nodes
// on RocketMQ also keep a copy on each broker (share.go). The versions of an entry are totally
// ordered and the highest one wins, so nodes converge regardless of the order of their merges.
package replica

import (
	"iter"
	"sync"
	"sync/atomic"
)

// Schema describes the entries of a List. They are immutable, and the zero value means no entry.
type Schema[K, E comparable] struct {
	Key     func(E) K
	Compare func(a, b E) int // a total order, in which the newer of two versions is greater
	// Encode and Parse convert between an entry and a line without its line feed.
	Encode func(E) string
	Parse  func(line []byte) (e E, ok bool)
	Format Format
	// Obsolete reports whether an entry can be forgotten. If it is nil, none can.
	Obsolete func(E) bool
	// Changed is called after e has replaced old, by one goroutine at a time. Either may be zero.
	// It may read the list, but not change it.
	Changed func(old, e E)
	// MaxMerged is the size beyond which Merge refuses new keys. It must leave room for the entries
	// that nodes add concurrently.
	MaxMerged int
}

// List is one node's replica. It is safe for concurrent use. Its locks are in the order in which
// they are taken.
type List[K, E comparable] struct {
	schema          Schema[K, E]
	urgent, routine Budget
	size            atomic.Int64 // len(slots)
	discarded       int64

	write   sync.Mutex // guards the journal, and is the only lock that is held during I/O
	journal journal

	changing sync.Mutex // serializes changes of the entries, and their calls to Schema.Changed

	mu      sync.RWMutex
	entries []E // by slot
	slots   map[K]int32
	free    []int32             // slots without an entry
	unsaved []int32             // slots whose entry the journal lacks
	shared  map[string]*[]int64 // when each broker last stored each slot's entry, or 0
	waiting [numModes]*batch[E]
}

// Open loads the journal at path, which need not exist. With an empty path, nothing is stored. The
// error for a journal that is lost or damaged wraps ErrDamaged. Open may rewrite the file.
func Open[K, E comparable](path string, schema Schema[K, E]) (*List[K, E], error) {
	l := &List[K, E]{
		schema: schema, urgent: unlimited, routine: unlimited, journal: journal{path: path, format: schema.Format},
		slots: map[K]int32{}, shared: map[string]*[]int64{},
	}
	if path == "" {
		return l, nil
	}
	// The last line wins. Its version may be lower than a forgotten entry's, if the system clock
	// was set back in between.
	found, err := schema.Format.load(path, func(line []byte) bool {
		e, ok := schema.Parse(line)
		if ok {
			l.set(e)
		}
		return ok
	})
	if err != nil {
		return nil, err
	}
	l.journal.layout, l.discarded = found, found.torn
	// The file may come from version 0.5 or a backup, and then lacks a seal or a witness. A full
	// disk must not keep the node from starting, so Sweep retries and reports this.
	_ = l.tidy(0)
	return l, nil
}

// Discarded returns the size of the interrupted write that Open has ignored, in bytes.
func (l *List[K, E]) Discarded() int64 { return l.discarded }

// Len returns the number of entries, including tombstones. It takes no lock.
func (l *List[K, E]) Len() int { return int(l.size.Load()) }

// Get returns the entry of a key.
func (l *List[K, E]) Get(key K) (e E) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if slot, ok := l.slots[key]; ok {
		e = l.entries[slot]
	}
	return e
}

// Pick maps an arbitrary number to an entry, or to none.
func (l *List[K, E]) Pick(n uint64) (e E) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.entries) > 0 {
		e = l.entries[n%uint64(len(l.entries))]
	}
	return e
}

// All iterates over the entries. The list may change in the meantime.
func (l *List[K, E]) All() iter.Seq[E] { return l.scan(0, func(int) bool { return true }) }

// scan iterates over the wanted slots, beginning at start and wrapping around. It holds l.mu while
// it calls wanted, but only for a few slots at a time, and never while it yields.
func (l *List[K, E]) scan(start int, wanted func(slot int) bool) iter.Seq[E] {
	const step = 256
	return func(yield func(E) bool) {
		var none E
		l.mu.RLock()
		n, part := len(l.entries), make([]E, 0, step)
		l.mu.RUnlock()
		for done := 0; done < n; done += step {
			part = part[:0]
			l.mu.RLock()
			for i := done; i < min(done+step, n); i++ {
				if slot := (start + i) % n; wanted(slot) && l.entries[slot] != none {
					part = append(part, l.entries[slot])
				}
			}
			l.mu.RUnlock()
			for _, e := range part {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// order compares e with the version in the list. It is positive if there is none.
func (l *List[K, E]) order(e E) int {
	var none E
	switch old := l.Get(l.schema.Key(e)); old {
	case none:
		return 1
	case e:
		return 0
	default:
		return l.schema.Compare(e, old)
	}
}

func (l *List[K, E]) isObsolete(e E) bool { return l.schema.Obsolete != nil && l.schema.Obsolete(e) }

// set stores e in memory, and returns its slot. The caller must hold l.changing.
func (l *List[K, E]) set(e E) int32 {
	var old E
	key := l.schema.Key(e)
	l.mu.Lock()
	slot, ok := l.slots[key]
	switch last := len(l.free) - 1; {
	case ok:
		old = l.entries[slot]
	case last >= 0:
		slot, l.free = l.free[last], l.free[:last]
	default:
		slot, l.entries = int32(len(l.entries)), append(l.entries, e)
	}
	l.entries[slot], l.slots[key] = e, slot // this also replaces a key that points into old
	l.size.Store(int64(len(l.slots)))
	for _, times := range l.shared {
		if int(slot) < len(*times) {
			(*times)[slot] = 0
		}
	}
	l.mu.Unlock()
	l.schema.Changed(old, e)
	return slot
}

// forgetObsolete removes the obsolete entries from memory.
func (l *List[K, E]) forgetObsolete() {
	if l.schema.Obsolete == nil {
		return
	}
	var none E
	l.changing.Lock()
	defer l.changing.Unlock()
	for slot, e := range l.entries {
		if e == none || !l.isObsolete(e) {
			continue
		}
		l.mu.Lock()
		delete(l.slots, l.schema.Key(e))
		l.entries[slot], l.free = none, append(l.free, int32(slot))
		l.size.Add(-1)
		l.mu.Unlock()
		l.schema.Changed(e, none)
	}
}
