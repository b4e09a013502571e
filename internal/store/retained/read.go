package retained

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Next returns the next offset to read from queue q, and the bookmark that was passed to the last
// Read.
func (v *View) Next(q int) (next int64, bookmark []byte) {
	v.readMu[q].Lock()
	defer v.readMu[q].Unlock()
	return v.queues[q].next, v.queues[q].bookmark
}

// Read applies the records of queue q. The entries must be in order and start at the offset that
// Next returns. next is the offset that follows them, and bookmark is opaque data that Next returns
// to the reader. An error means that the view has failed: the entries were not applied, and no
// later ones can be.
func (v *View) Read(q int, entries []view.Entry, next int64, bookmark []byte) error {
	now := v.opts.Elapsed()
	err := v.write(q, func(t *txn) error {
		for i := range entries {
			if en := &entries[i]; en.Offset >= t.qu.next {
				if err := t.read(en, now); err != nil {
					return fmt.Errorf("apply the record at offset %d of queue %d: %w", en.Offset, q, err)
				}
			}
		}
		if len(entries) > 0 {
			t.qu.found = true
			if err := t.purgeTombstones(entries[len(entries)-1].Time - tombstoneTTL); err != nil {
				return err
			}
		}
		t.qu.next, t.qu.bookmark = max(t.qu.next, next), bookmark
		return nil
	})
	if err != nil {
		return fmt.Errorf("update the retained message view: %w", err)
	}
	return nil
}

// read applies a record.
func (t *txn) read(en *view.Entry, now time.Duration) error {
	v := t.v
	v.stats.Read.Add(1)
	e := &entry{head: head{offset: en.Offset, stored: en.Time}, raw: en.Data}
	if err := e.rec.decode(en.Data); err != nil || v.QueueOf(e.rec.Topic) != t.q {
		v.stats.Unreadable.Add(1)
		v.opts.Logger.Warn("skipping an unreadable record in the retained message log", "queue", t.q, "offset", en.Offset, "err", err)
		return nil
	}
	t.quota.NoteWritten(e.rec.Topic)
	v.notePublishTime(e.rec.time)
	t.qu.history.add(e, now)
	if e.rec.rewritten {
		v.copies.Add(1)
	}

	prev, err := t.previous(e.rec.Topic)
	if err != nil {
		return err
	}
	age := newer
	if prev != nil {
		age = prev.compare(e, t.qu.isUnconfirmed(prev))
	}
	switch age {
	case older:
		v.stats.Older.Add(1)
		t.qu.history.noteIgnored(e, prev)
		// rewrite the tombstone, or the older record could outlive it in the log
		if prev.kind() == keyTombstone && e.kind() == keyRetained {
			prev.offset = lost
			return t.put(prev, prev, nil)
		}
		return nil
	case same:
		e.before = prev.before
		// A message and the tombstone of its expiry have the same position. The log decides between
		// them, and Sweep removes the message again if it has really expired.
		if prev.kind() != e.kind() {
			return t.put(prev, e, en.Annotation)
		}
		e.raw = prev.raw // only the record's offset and store time are new
		return t.put(prev, e, en.Annotation)
	}
	if prev != nil {
		e.before = prev.nextBefore(&e.rec)
	}
	if t.qu.caughtUp && v.isLate(e.rec.Position) {
		v.stats.Late.Add(1)
		rec := e.rec.Record
		rec.Publisher, rec.Will = parseAnnotation(en.Annotation)
		rec.Order.Time = e.rec.time
		v.opts.Late(&rec)
	}
	return t.put(prev, e, en.Annotation)
}

// previous is like get, for a topic whose record is being applied.
func (t *txn) previous(name string) (*entry, error) {
	if t.qu.seen.add(name) {
		return nil, nil
	}
	return t.get(name)
}

// Watch registers the positions at which subscriptions start; see Options.Late.
func (v *View) Watch(at []store.Position) {
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	for _, p := range at {
		v.watched[p.Queue] = max(v.watched[p.Queue], p.Offset)
	}
}

func (v *View) isLate(at store.Position) bool {
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	return at.Offset < v.watched[at.Queue]
}
