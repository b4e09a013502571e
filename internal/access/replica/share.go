package replica

import (
	"bytes"
	"iter"
	"math/rand/v2"
)

// Nodes exchange entries through RocketMQ in messages called notes, which contain lines in the
// journal's format. A node merges every note that it reads, including its own, and so knows what
// each broker holds. It writes the entries that a broker lacks or is about to delete.

// maxNote is the size at which a note is split, in bytes.
const maxNote = 64 << 10

// Notes packs entries into notes.
func (l *List[K, E]) Notes(entries iter.Seq[E]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var note []byte
		for e := range entries {
			if l.isObsolete(e) {
				continue
			}
			note = append(append(note, l.schema.Encode(e)...), '\n')
			if len(note) >= maxNote {
				if !yield(note) {
					return
				}
				note = nil
			}
		}
		if note != nil {
			yield(note)
		}
	}
}

// Unshared returns notes with the entries that a broker is not known to have stored after the given
// time, in Unix milliseconds. It begins at a random entry and sees concurrent merges, so nodes that
// write at the same time divide the work.
func (l *List[K, E]) Unshared(broker string, after int64) iter.Seq[[]byte] {
	shared := l.timesOf(broker)
	return l.Notes(l.scan(rand.N(l.Len()+1), func(slot int) bool {
		times := *shared
		return slot >= len(times) || times[slot] <= max(after, 0)
	}))
}

// Merge applies a note that a broker stored at the given time. It returns false if it had to skip
// a line, because that was malformed or beyond Schema.MaxMerged.
func (l *List[K, E]) Merge(broker string, note []byte, storedAt int64) (whole bool) {
	var none E
	l.changing.Lock()
	defer l.changing.Unlock()
	times, whole := l.timesOf(broker), true
	for line := range bytes.Lines(note) {
		e, ok := l.schema.Parse(bytes.TrimSuffix(line, []byte("\n")))
		isNew := ok && l.Get(l.schema.Key(e)) == none
		if !ok || (isNew && l.Len() >= l.schema.MaxMerged) {
			whole = false
			continue
		}

		// A starting node reads the notes before it knows whether its clock is right. While there
		// is plenty of room, it therefore leaves the entries that seem obsolete to Sweep.
		order := l.order(e)
		if order < 0 || (isNew && l.Len() >= l.schema.MaxMerged/4 && l.isObsolete(e)) {
			continue
		}
		if order > 0 {
			l.markUnsaved(l.set(e))
		}
		l.markShared(times, l.schema.Key(e), storedAt)
	}
	return whole
}

// timesOf returns a broker's element of l.shared.
func (l *List[K, E]) timesOf(broker string) *[]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared[broker] == nil {
		l.shared[broker] = new([]int64)
	}
	return l.shared[broker]
}

func (l *List[K, E]) markShared(times *[]int64, key K, at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*times = append(*times, make([]int64, len(l.entries)-len(*times))...)
	last := &(*times)[l.slots[key]]
	*last = max(*last, at)
}

// Lost is called when a broker may have lost notes. Every entry then counts as unshared until it
// is next read from that broker.
func (l *List[K, E]) Lost(broker string) {
	times := l.timesOf(broker)
	l.mu.Lock()
	defer l.mu.Unlock()
	*times = nil
}
