package retained

import (
	"errors"
	"fmt"
)

// Begin must be called when queue q has been read to its end after Open or Rebuild.
func (v *View) Begin(q int) error {
	err := v.write(q, func(t *txn) error {
		t.qu.caughtUp, t.qu.seen = true, nil
		if t.qu.gap == 0 {
			return nil
		}
		gap, found := t.qu.gap, t.qu.found
		t.qu.gap = 0
		return t.each(func(e *entry) error {
			switch {
			case e.offset >= gap:
				return nil
			case e.offset == lost && e.kind() == keyTombstone: // The log may still have its value.
				return nil
			// other nodes were running, and would have rewritten the entry if it were still current
			case found:
				return errors.Join(t.charge(e, -1), t.drop(e))
			}
			return t.markLost(e)
		})
	})
	if err != nil {
		return fmt.Errorf("update the retained message view: %w", err)
	}
	return nil
}

// markLost marks e as missing from the log, so that Renew rewrites it.
func (t *txn) markLost(e *entry) error {
	prev := *e
	e.offset = lost
	return t.put(&prev, e, nil)
}

// Rebuild makes the view reread queue q, starting at the given offset, after the queue has been
// truncated or replaced. Entries that are not found in the log again are rewritten.
//
// gap is true if the log has trimmed records that this node had not read. In that case, entries
// that are not found again are dropped instead, because they may have been deleted in the meantime.
// If the queue is empty, however, no other node was running, and the entries are still rewritten.
func (v *View) Rebuild(q int, from int64, gap bool) error {
	err := v.write(q, func(t *txn) error {
		t.qu.restartAt(from)
		if gap {
			t.qu.gap, t.qu.found = from, false
			return nil
		}
		t.qu.gap = min(t.qu.gap, from) // Whatever is read again is not missed any more.
		return t.each(t.markLost)
	})
	if err != nil {
		return fmt.Errorf("update the retained message view: %w", err)
	}
	return nil
}

// SkipTo is like Rebuild after a gap, if all current messages are known to have been rewritten at
// or after the given offset. An empty queue then means that they have all been deleted.
func (v *View) SkipTo(q int, offset int64) error {
	return v.write(q, func(t *txn) error {
		t.qu.restartAt(offset)
		t.qu.gap, t.qu.found = offset, true
		return nil
	})
}

// SkipAhead continues queue q at a starting point, which reflects all records from the offset
// origin on. It does nothing if the view has a value that the point's author may not have known.
func (v *View) SkipAhead(q int, offset, origin int64) error {
	qu, now := v.stateOf(q), v.opts.Now()
	isEmpty, isOnlyCopy := true, false
	err := v.visit(func(of int, e *entry) {
		if of != q {
			return
		}
		isEmpty = false
		if e.kind() == keyRetained && e.offset < origin && !v.isExpired(e, now) && !qu.isUnconfirmed(e) {
			isOnlyCopy = true
		}
	})

	switch {
	case err != nil, isOnlyCopy:
		return err
	case isEmpty: // Without a gap, Begin need not scan the view.
		return v.write(q, func(t *txn) error {
			t.qu.restartAt(offset)
			t.qu.gap = 0
			return nil
		})
	}
	return v.SkipTo(q, offset)
}

// each calls f for every entry of the queue. f may modify the entry. The changes are committed in
// batches, and after a crash the whole operation starts over.
func (t *txn) each(f func(e *entry) error) error {
	if err := t.eachOfKind(keyRetained, f); err != nil {
		return err
	}
	return t.eachOfKind(keyTombstone, f)
}

func (t *txn) eachOfKind(kind byte, f func(e *entry) error) error {
	// The view is sorted by topic, so the entries of all queues are mixed.
	isInQueue := func(e *entry) bool { return t.v.QueueOf(e.rec.Topic) == t.q }
	for from := []byte{kind}; from != nil; {
		batch, next, err := scanEntries(t.v.db, from, kind, maxScanSteps, isInQueue)
		if err != nil {
			return err
		}
		for _, e := range batch {
			if err := f(e); err != nil {
				return err
			}
		}

		// A single commit at the end would keep the changes of the whole queue in memory.
		if err := t.commitPartial(); err != nil {
			return err
		}
		from = next
	}
	return nil
}

// commitPartial commits the changes so far without advancing the queue's read progress.
func (t *txn) commitPartial() error {
	part := t.v.queues[t.q]
	part.count, part.bytes = t.qu.count, t.qu.bytes
	return t.commit(&part)
}
