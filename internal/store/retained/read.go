package retained

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// tombstoneTTL is how long a tombstone is kept, in milliseconds of log time. The record of an older
// message may still arrive during that time, if a node was paused between appending the message and
// appending its record.
const tombstoneTTL = 10 * 60 * 1000

// maxPurge limits the number of tombstones that one Read purges.
const maxPurge = 4096

// Next returns the next offset to read from queue q, and the bookmark that was passed to the last
// Read.
func (v *View) Next(q int) (next int64, bookmark []byte) {
	v.readMu.Lock()
	defer v.readMu.Unlock()
	return v.queues[q].next, v.queues[q].bookmark
}

// Read applies the records of queue q. The entries must be in order and start at the offset that
// Next returns. next is the offset that follows them, and bookmark is opaque data that Next returns
// to the reader. An error means that the view has failed: the entries were not applied, and no
// later ones can be.
func (v *View) Read(q int, entries []view.Entry, next int64, bookmark []byte) error {
	err := v.write(q, func(t *txn) error {
		for i := range entries {
			if en := &entries[i]; en.Offset >= t.qu.next {
				if err := t.read(en); err != nil {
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

// txn is a transaction on one queue of the view. View.readMu is held while it is open.
type txn struct {
	*view.Txn
	v  *View
	q  int
	qu queue // the queue's state as of this transaction
}

// write runs f in a transaction on queue q, and commits it if f succeeds.
func (v *View) write(q int, f func(t *txn) error) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	if err := v.keeper.Failed(); err != nil {
		return err
	}
	v.readMu.Lock()
	defer v.readMu.Unlock()
	t := &txn{Txn: view.Begin(v.db), v: v, q: q, qu: v.queues[q]}
	defer t.Close()
	if err := f(t); err != nil {
		return err
	}
	if err := t.Set(queueKey(q), t.qu.encode()); err != nil {
		return err
	}
	if err := t.Apply(); err != nil {
		return err
	}
	prev := &v.queues[q]
	v.stats.Messages.Add(t.qu.count - prev.count)
	v.stats.Bytes.Add(t.qu.bytes - prev.bytes)
	*prev = t.qu
	v.publishProgress(q, t.qu.next)
	return v.keeper.Failed()
}

// get returns a topic's entry, or nil if it has none. The entry is valid until the next Get.
func (t *txn) get(name string) (*entry, error) {
	for _, kind := range []byte{keyRetained, keyTombstone} {
		value, err := t.Get(retaindb.TopicKey(kind, name))
		if err != nil || value != nil {
			e := new(entry)
			if err == nil {
				err = e.decode(bytes.Clone(value))
			}
			return e, err
		}
	}
	return nil, nil
}

// put replaces the entry prev, which may be nil, with e, and updates the indexes and counters.
func (t *txn) put(prev, e *entry) error {
	name, value := e.rec.Topic, e.value()
	if prev != nil && prev.kind() == e.kind() && e.kind() == keyRetained {
		return t.replace(prev, e, value)
	}
	if prev != nil {
		if err := t.drop(prev); err != nil {
			return err
		}
	}
	if err := t.Set(retaindb.TopicKey(e.kind(), name), value); err != nil {
		return err
	}
	if e.kind() == keyTombstone {
		return t.Set(tombstoneTimeKey(e.stored, name), []byte{})
	}
	if err := t.Set(positionKey(e.rec.Position), []byte(name)); err != nil {
		return err
	}
	return t.tally(name, 1, int64(len(value)))
}

// replace implements put when both entries are retained messages, so the message counts do not
// change.
func (t *txn) replace(prev, e *entry, value []byte) error {
	name := e.rec.Topic
	if err := t.Set(retaindb.TopicKey(keyRetained, name), value); err != nil {
		return err
	}
	t.qu.bytes += int64(len(value) - len(prev.value()))
	if prev.rec.Position == e.rec.Position {
		return nil
	}
	if err := errors.Join(t.Delete(positionKey(prev.rec.Position)), t.Delete(publisherKey(name))); err != nil {
		return err
	}
	return t.Set(positionKey(e.rec.Position), []byte(name))
}

// drop removes e, and updates the indexes and counters.
func (t *txn) drop(e *entry) error {
	name := e.rec.Topic
	if err := t.Delete(retaindb.TopicKey(e.kind(), name)); err != nil {
		return err
	}
	if e.kind() == keyTombstone {
		return t.Delete(tombstoneTimeKey(e.stored, name))
	}
	if err := errors.Join(t.Delete(positionKey(e.rec.Position)), t.Delete(publisherKey(name))); err != nil {
		return err
	}
	return t.tally(name, -1, -int64(len(e.value())))
}

// tally adds n to the message count and size to the byte count for a topic.
func (t *txn) tally(name string, n, size int64) error {
	t.qu.count += n
	t.qu.bytes += size
	return t.Count(countKey(topic.First(name)), n)
}

// read applies a record.
func (t *txn) read(en *view.Entry) error {
	v := t.v
	v.stats.Read.Add(1)
	e := &entry{head: head{offset: en.Offset, stored: en.Time}, raw: en.Data}
	if err := e.rec.decode(en.Data); err != nil || v.QueueOf(e.rec.Topic) != t.q {
		v.stats.Unreadable.Add(1)
		v.opts.Logger.Warn("skipping an unreadable record in the retained message log", "queue", t.q, "offset", en.Offset, "err", err)
		return nil
	}
	v.notePublishTime(e.rec.time)
	prev, err := t.get(e.rec.Topic)
	if err != nil {
		return err
	}
	age := newer
	if prev != nil {
		age = prev.compare(&e.rec)
	}
	switch age {
	case older:
		v.stats.Older.Add(1)
		// rewrite the tombstone, or the older record could outlive it in the log
		if prev.kind() == keyTombstone && e.kind() == keyRetained {
			prev.offset = lost
			return t.put(prev, prev)
		}
		return nil
	case same:
		e.raw, e.before = prev.raw, prev.before // only the record's offset and store time are new
		return errors.Join(t.put(prev, e), t.putPublisher(prev, en.Annotation))
	}
	if prev != nil {
		e.before = prev.nextBefore(&e.rec)
	}
	if t.qu.caughtUp && v.isLate(e.rec.Position) {
		v.stats.Late.Add(1)
		rec := e.rec.Record
		rec.Publisher, rec.Order.Time = parseAnnotation(en.Annotation), e.rec.time
		v.opts.Late(&rec)
	}
	return errors.Join(t.put(prev, e), t.putPublisher(e, en.Annotation))
}

// purgeTombstones removes this queue's tombstones that were stored before the given time, in Unix
// milliseconds.
func (t *txn) purgeTombstones(before int64) error {
	var names []string
	err := kv.Range(t.v.db, []byte{keyTombstoneTime}, tombstoneTimeKey(before, ""), func(key, _ []byte) error {
		_, name := view.SplitNumber(key)
		names = append(names, string(name))
		if len(names) == maxPurge {
			return kv.Stop
		}
		return nil
	})
	for _, name := range names {
		if err != nil {
			return err
		}
		if t.v.QueueOf(name) != t.q {
			continue
		}
		var e *entry
		e, err = t.get(name)
		if err == nil && e != nil && e.kind() == keyTombstone && e.stored < before && e.offset != lost {
			err = t.drop(e)
		}
	}
	return err
}

// publishProgress records that the view includes queue q up to offset next, and wakes the callers
// of Wait.
func (v *View) publishProgress(q int, next int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.next[q] = next
	if v.advanced != nil {
		close(v.advanced)
		v.advanced = nil
	}
}

// Wait blocks until the view includes all records of queue q below offset, or until ctx is done.
func (v *View) Wait(ctx context.Context, q int, offset int64) error {
	for {
		v.mu.Lock()
		if v.next[q] >= offset {
			v.mu.Unlock()
			return nil
		}
		if v.advanced == nil {
			v.advanced = make(chan struct{})
		}
		more := v.advanced
		v.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Watch registers the positions at which subscriptions start; see Options.Late.
func (v *View) Watch(at []store.Position) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range at {
		v.watched[p.Queue] = max(v.watched[p.Queue], p.Offset)
	}
}

func (v *View) isLate(at store.Position) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return at.Offset < v.watched[at.Queue]
}

// Begin must be called when queue q has been read to its end after Open or Rebuild.
func (v *View) Begin(q int) error {
	err := v.write(q, func(t *txn) error {
		t.qu.caughtUp = true
		if t.qu.gap == 0 {
			return nil
		}
		gap, found := t.qu.gap, t.qu.found
		t.qu.gap = 0
		return t.each(func(e *entry) error {
			switch {
			case e.offset >= gap:
				return nil
			// other nodes were running, and would have rewritten the entry if it were still current
			case found:
				return t.drop(e)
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
	return t.put(&prev, e)
}

// Rebuild makes the view reread queue q, starting at the given offset, after the queue has been
// truncated or replaced. Entries that are not found in the log again are rewritten.
//
// gap is true if the log has trimmed records that this node had not read. In that case, entries
// that are not found again are dropped instead, because they may have been deleted in the meantime.
// If the queue is empty, however, no other node was running, and the entries are still rewritten.
func (v *View) Rebuild(q int, from int64, gap bool) error {
	err := v.write(q, func(t *txn) error {
		t.qu.caughtUp, t.qu.bookmark, t.qu.next = false, nil, from
		if gap {
			t.qu.gap, t.qu.found = from, false
			return nil
		}
		return t.each(t.markLost)
	})
	if err != nil {
		return fmt.Errorf("update the retained message view: %w", err)
	}
	return nil
}

// each calls f for every entry of the queue. f may modify the entry. The changes are committed in
// batches, and after a crash the whole operation starts over.
func (t *txn) each(f func(e *entry) error) error {
	for _, kind := range []byte{keyRetained, keyTombstone} {
		for from := []byte{kind}; from != nil; {
			batch, next, err := scanEntries(t.v.db, from, kind, maxScanSteps,
				func(e *entry) bool { return t.v.QueueOf(e.rec.Topic) == t.q })
			for _, e := range batch {
				if err == nil {
					err = f(e)
				}
			}
			if err == nil {
				err = t.commitPartial()
			}
			if err != nil {
				return err
			}
			from = next
		}
	}
	return nil
}

// commitPartial commits the changes so far without advancing the queue's read progress.
func (t *txn) commitPartial() error {
	part := t.v.queues[t.q]
	part.count, part.bytes = t.qu.count, t.qu.bytes
	if err := t.Set(queueKey(t.q), part.encode()); err != nil {
		return err
	}
	return t.Apply()
}

// Limits for one call to scanEntries: the number and total size of the entries that it returns, and
// the number of entries that it examines for a background task.
const (
	maxScanEntries = 1000
	maxScanBytes   = 4 << 20
	maxScanSteps   = 100_000
)

// scanEntries returns a batch of entries of one kind for which the want callback returns true. It
// starts at the given key and examines at most limit entries. next is the key at which to continue,
// or nil at the end.
func scanEntries(r pebble.Reader, from []byte, kind byte, limit int, want func(e *entry) bool) (batch []*entry, next []byte, err error) {
	steps, size := 0, 0
	err = kv.Range(r, from, []byte{kind + 1}, func(key, value []byte) error {
		steps++
		if steps > limit || len(batch) == maxScanEntries || size >= maxScanBytes {
			next = bytes.Clone(key)
			return kv.Stop
		}
		var e entry
		if err := e.decode(value); err != nil {
			return err
		}
		if !want(&e) {
			return nil
		}
		kept := new(entry)
		size += len(value)
		batch = append(batch, kept)
		return kept.decode(bytes.Clone(value))
	})
	return batch, next, err
}
