package ban

// Nodes exchange bans through RocketMQ in messages called notes, which contain lines in the
// journal's format. A node writes the entries that RocketMQ is not known to have, and merges every
// note that it reads, including its own.

// maxNote is the size at which a note is split, in bytes.
const maxNote = 64 << 10

// Unshared returns notes that contain every entry that is not known to have been stored in RocketMQ
// since the given time, which is in Unix milliseconds.
func (l *List) Unshared(after int64) (notes [][]byte) {
	now := l.now().UnixMilli()
	var bans []*Ban
	l.mu.RLock()
	for _, e := range l.entries {
		if e.shared <= after && !l.isObsolete(&e.Ban, now) {
			bans = append(bans, &e.Ban)
		}
	}
	l.mu.RUnlock()
	for _, b := range bans {
		if len(notes) == 0 || len(notes[len(notes)-1]) >= maxNote {
			notes = append(notes, nil)
		}
		notes[len(notes)-1] = appendLine(notes[len(notes)-1], b)
	}
	return notes
}

// Merge applies a note that RocketMQ stored at the given time. It returns false if the note is
// malformed.
func (l *List) Merge(note []byte, storedAt int64) bool {
	bans, err := decode(note)
	if err != nil {
		return false
	}
	l.write.Lock()
	defer l.write.Unlock()
	now := l.now().UnixMilli()
	var added []*Ban
	for _, b := range bans {
		switch e := l.entries[b.Key]; {
		case e != nil && e.Ban == *b:
			l.mu.Lock()
			e.shared = max(e.shared, storedAt)
			l.mu.Unlock()
		case e != nil && b.compare(&e.Ban) > 0,
			// Nodes add bans concurrently, so the limit leaves room for the other nodes' bans.
			e == nil && !l.isObsolete(b, now) && len(l.entries) < 2*MaxEntries:
			l.put(&entry{*b, storedAt})
			added = append(added, b)
		}
	}
	if added != nil {
		// if this fails, the next startup reads these bans from RocketMQ
		_ = l.journal.append(added, false)
	}
	return true
}

// Lost is called when RocketMQ may have lost notes. It marks every entry as unshared until the
// entry is next read from RocketMQ.
func (l *List) Lost() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		e.shared = 0
	}
}
