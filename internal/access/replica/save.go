package replica

import (
	"iter"
	"slices"
)

// Budget runs a write of about the given size if the disk has room. It may repeat a failed one.
type Budget func(bytes int64, write func() error) error

func unlimited(_ int64, write func() error) error { return write() }

// SetBudgets limits the disk space for Urgent writes, and for all others. It must be called before
// the list is used.
func (l *List[K, E]) SetBudgets(urgent, routine Budget) { l.urgent, l.routine = urgent, routine }

// Mode says how entries are written to the journal.
type Mode int

// The modes.
const (
	Synced   Mode = iota
	Urgent        // like Synced, but may use the last space on the disk
	Unsynced      // does not wait for the disk
	numModes
)

// batch collects the calls to Put that wait for the journal, so that they share one sync.
type batch[E any] struct {
	entries []E
	err     error
}

// Put writes entries to the journal, and applies them if that succeeds. It skips an entry if the
// list has the same or a newer version.
func (l *List[K, E]) Put(entries []E, mode Mode) error {
	l.mu.Lock()
	if l.waiting[mode] == nil {
		l.waiting[mode] = new(batch[E])
	}
	b := l.waiting[mode]
	b.entries = append(b.entries, entries...)
	l.mu.Unlock()

	l.write.Lock()
	defer l.write.Unlock()
	l.mu.Lock()
	first := l.waiting[mode] == b
	if first {
		l.waiting[mode] = nil
	}
	l.mu.Unlock()
	if first {
		b.err = l.commit(b.entries, mode)
	}
	return b.err
}

func (l *List[K, E]) commit(entries []E, mode Mode) error {
	// The last line of each key has to be its newest version.
	entries = slices.DeleteFunc(entries, func(e E) bool { return l.order(e) <= 0 })
	slices.SortFunc(entries, l.schema.Compare)
	if err := l.append(entries, mode); err != nil {
		return err
	}
	l.changing.Lock()
	defer l.changing.Unlock()
	for _, e := range entries {
		if l.order(e) > 0 {
			l.set(e)
		}
	}
	return nil
}

// Apply is like Put, but leaves the journal to Save, so that it works whatever the disk does.
func (l *List[K, E]) Apply(entries []E) {
	l.changing.Lock()
	defer l.changing.Unlock()
	for _, e := range entries {
		if l.order(e) > 0 {
			l.markUnsaved(l.set(e))
		}
	}
}

func (l *List[K, E]) markUnsaved(slots ...int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsaved = append(l.unsaved, slots...)
	if len(l.unsaved) > 2*len(l.entries) {
		slices.Sort(l.unsaved)
		l.unsaved = slices.Compact(l.unsaved)
	}
}

// Save writes the entries from Apply and Merge to the journal. After an error, the next call tries
// again.
func (l *List[K, E]) Save(mode Mode) error {
	var none E
	l.write.Lock()
	defer l.write.Unlock()
	l.mu.Lock()
	slots, entries := l.unsaved, make([]E, 0, len(l.unsaved))
	for _, slot := range slots {
		if e := l.entries[slot]; e != none {
			entries = append(entries, e)
		}
	}
	l.unsaved = nil
	l.mu.Unlock()
	err := l.append(entries, mode)
	if err != nil {
		l.markUnsaved(slots...)
	}
	return err
}

func (l *List[K, E]) append(entries []E, mode Mode) error {
	if len(entries) == 0 || l.journal.path == "" {
		return nil
	}
	budget, lines := l.routine, l.lines(slices.Values(entries))
	if mode == Urgent {
		budget = l.urgent
	}
	return budget(sizeOf(lines), func() error { return l.journal.append(lines, mode != Unsynced) })
}

func (l *List[K, E]) lines(entries iter.Seq[E]) iter.Seq[string] {
	return func(yield func(string) bool) {
		entries(func(e E) bool { return yield(l.schema.Encode(e)) })
	}
}

func sizeOf(lines iter.Seq[string]) (bytes int64) {
	for line := range lines {
		bytes += int64(len(line)) + 1
	}
	return bytes
}

// Sweep forgets obsolete entries, and compacts the journal if it has more than slack lines that are
// no longer needed.
func (l *List[K, E]) Sweep(slack int) error {
	l.write.Lock()
	defer l.write.Unlock()
	l.forgetObsolete()
	if l.journal.lines <= l.Len()+slack {
		return nil
	}
	lines := l.lines(l.All())
	return l.routine(sizeOf(lines), func() error { return l.journal.replace(lines) })
}

// Close closes the journal.
func (l *List[K, E]) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	return l.journal.close()
}
