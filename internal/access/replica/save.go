package replica

import (
	"errors"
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
	var none E
	replaces := slices.ContainsFunc(entries, func(e E) bool { return l.Get(l.schema.Key(e)) != none })
	if err := l.append(entries, mode, replaces || mode == Urgent); err != nil {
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
	err := l.append(entries, mode, true)
	if err != nil {
		l.markUnsaved(slots...)
	}
	return err
}

// append writes entries to the journal and, if they may take access away, to its witness.
func (l *List[K, E]) append(entries []E, mode Mode, mayRevoke bool) error {
	if len(entries) == 0 || l.journal.path == "" {
		return nil
	}
	budget, lines := l.routine, l.lines(slices.Values(entries))
	if mode == Urgent {
		budget = l.urgent
	}
	if !l.journal.isUntouched() {
		if err := l.rewrite(budget); err != nil {
			return err
		}
	}

	size, isFirst := sizeOf(lines), l.journal.lines == 0
	err := budget(size, func() error { return l.journal.append(lines, mode != Unsynced) })
	if err == nil && mayRevoke && mode != Unsynced && !isFirst {
		// A revocation must not fail for the lack of a second copy.
		_ = budget(size, func() error { return witnessOf(l.journal.path).append(lines) })
	}
	return err
}

// rewrite replaces the journal with the entries in memory.
func (l *List[K, E]) rewrite(budget Budget) error {
	lines := l.lines(l.All())
	return budget(sizeOf(lines), func() error { return l.journal.replace(lines, l.journal.moveForeignFile) })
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
	return l.tidy(slack)
}

// tidy compacts the journal if needed, and brings its seal and its witness up to date.
func (l *List[K, E]) tidy(slack int) error {
	j := &l.journal
	l.mu.RLock()
	replaced, allSaved := j.lines-l.Len(), len(l.unsaved) == 0
	l.mu.RUnlock()
	switch w := witnessOf(j.path); {
	case j.lines == 0:
		return nil
	case replaced > slack || j.header == "" || j.torn > 0:
		return errors.Join(l.rewrite(l.routine), j.sync())
	case (replaced == 0 && allSaved) || !w.exists():
		return errors.Join(w.reset(), j.sync())
	}
	return j.sync()
}

// ErrReplaced means that the file of an open list is a valid journal, but not the list's own.
var ErrReplaced = errors.New("the file has been replaced")

// CheckJournal returns the error that Open would now return, or ErrReplaced if Open would load
// other entries. It reads the file only if its size or its header has changed unexpectedly.
func (l *List[K, E]) CheckJournal() error {
	l.write.Lock()
	defer l.write.Unlock()
	if l.journal.isUntouched() {
		return nil
	}
	found, err := l.schema.Format.load(l.journal.path, l.schema.Format.IsEntry)
	if err == nil && found.lines > 0 && found.written != l.journal.written {
		return ErrReplaced
	}
	return err
}

// RewriteJournal replaces a journal that was damaged after Open with the entries in memory.
func (l *List[K, E]) RewriteJournal() error {
	l.write.Lock()
	defer l.write.Unlock()
	return l.rewrite(l.routine)
}

// Close syncs the journal.
func (l *List[K, E]) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	return l.journal.sync()
}
