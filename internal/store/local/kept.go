package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Before a segment is deleted, any of its messages that are still pending for a session are copied
// to the view, keyed by their offsets. These copies are called kept messages. Read and Get look for
// them when an offset is below the start of the log.
//
// The copies need no sync of their own, because the view is always flushed before a segment is
// removed. If a crash happens before the removal, the leftover copies have offsets at or above the
// start of the log, so they are never read.
//
// Only the goroutine that removes segments writes kept messages.

// keptState summarizes the messages that were copied to the view from deleted segments. It is
// stored in the view.
type keptState struct {
	first int64 // first offset of the log when this state was written
	floor int64 // lowest offset for which pending messages are kept; older ones have expired
	count int64 // number of kept messages
	bytes int64 // total size of the kept messages
}

func (k keptState) encode() []byte {
	b := binary.AppendVarint(nil, k.first)
	b = binary.AppendVarint(b, k.floor)
	b = binary.AppendVarint(b, k.count)
	return binary.AppendVarint(b, k.bytes)
}

func (k *keptState) decode(b []byte) error {
	d := view.Decoder{B: b}
	k.first, k.floor, k.count, k.bytes = d.Int(), d.Int(), d.Int(), d.Int()
	return d.Err
}

func keptKey(offset int64) []byte { return view.NumberKey(keyKept, offset, "") }

// openKept loads the state of the kept messages. It discards all kept messages if an older broker
// version has deleted segments since the state was written, because such a version does not keep
// their pending messages.
func (s *Store) openKept() error {
	if err := s.removeDroppedSegments(); err != nil {
		return err
	}
	first := (*s.segs.Load())[0].base
	var k keptState
	if err := s.view.load(keyKeptState, k.decode); err != nil {
		return fmt.Errorf("read the state of kept messages: %w", err)
	}
	if k.first != s.view.first {
		k = keptState{first: first, floor: first}
		if err := s.view.db.DeleteRange(keptKey(0), keptKey(first), pebble.NoSync); err != nil {
			return fmt.Errorf("delete stale kept messages: %w", err)
		}
	}
	s.kept.Store(&k)
	return nil
}

// removeDroppedSegments finishes deletions that a crash interrupted. It removes the segments that
// lie below the start of the log as recorded in the view.
func (s *Store) removeDroppedSegments() error {
	segs := *s.segs.Load()
	for len(segs) > 1 && segs[0].base < s.view.first {
		if err := s.removeSegment(segs[0].path); err != nil {
			return err
		}
		segs = segs[1:]
	}
	s.segs.Store(&segs)
	return nil
}

// copyPending copies the marked records of the segment that starts at base to the view.
func (s *Store) copyPending(base int64, l *recordList) error {
	const maxBatchBytes = 1 << 20 // size limit of one Pebble batch
	db := s.view.db
	b := db.NewBatch()
	defer func() { b.Close() }() //nolint:errcheck // only frees memory
	// Delete any leftovers of an interrupted attempt.
	if err := b.DeleteRange(keptKey(base), []byte{keyKept + 1}, nil); err != nil {
		return err
	}
	if l.count > 0 {
		err := l.each(l.markedRanges(), func(i int, h *header, body []byte) error {
			if !l.marked(i) {
				return nil
			}
			value := make([]byte, h.size())
			h.put(value, s.salt)
			copy(value[recordHeader:], body)
			if err := b.Set(keptKey(h.offset), value, nil); err != nil || b.Len() < maxBatchBytes {
				return err
			}
			err := b.Commit(pebble.NoSync)
			b.Close() //nolint:errcheck // as above
			b = db.NewBatch()
			return err
		})
		if err != nil {
			return err
		}
	}
	return b.Commit(pebble.NoSync)
}

// eachKept calls f for each kept record with an offset in [from, end), until f returns an error.
// kv.Stop ends the iteration without an error. For a record with a bad checksum, eachKept calls the
// damaged callback instead of f.
func (s *Store) eachKept(from, end int64, f func(h *header, value []byte) error, damaged func(offset int64) error) error {
	return kv.Range(s.view.db, keptKey(from), keptKey(end), func(key, value []byte) error {
		h, ok := parseHeader(value, s.salt)
		if !ok || !h.bodyOK(value[recordHeader:], s.salt) {
			at, _ := view.SplitNumber(key)
			return damaged(at)
		}
		return f(&h, value)
	})
}

// skipDamaged logs a corrupt kept message and continues. It is used when deleting kept messages, so
// that the corrupt ones are deleted along with the rest.
func (s *Store) skipDamaged(offset int64) error {
	s.limitedLog.Error("view is corrupt; failed to read a message kept from a deleted segment", "offset", offset)
	return nil
}

// readKept implements Read for offsets below base, the first offset of the log.
func (s *Store) readKept(from, base int64, q *store.Query, maxBytes int) ([]store.Record, int64, error) {
	r := s.newReader(q, maxBytes)
	next, err := r.run(s.topics.kept, from, base, r.readKept)
	// If some records were read, return them without the error. The next call will hit the error
	// again.
	if err != nil && len(r.recs) == 0 {
		return nil, next, fmt.Errorf("read kept messages: %w", err)
	}
	return r.recs, next, nil
}

func (r *reader) readKept(part index.Range) (next int64, err error) {
	next = part.From
	stopped := false
	err = r.s.eachKept(part.From, part.To, func(h *header, value []byte) error {
		next = h.offset
		if stopped = r.budget <= 0 || !r.fits(len(value)); stopped {
			return kv.Stop
		}
		r.budget -= int64(len(value))
		if r.wants(messageTopic(h, value[recordHeader:])) {
			rec, err := r.s.storedRecord(value)
			if err != nil {
				return err
			}
			r.left -= recordWeight + len(value)
			r.recs = append(r.recs, rec)
		}
		next = h.offset + 1
		return nil
	}, func(offset int64) error {
		if len(r.recs) == 0 {
			next = offset + 1
		}
		return fmt.Errorf("checksum mismatch in the message at offset %d: %w", offset, store.ErrCorrupt)
	})
	if err != nil || stopped {
		return next, err
	}
	return part.To, nil
}

// getKept returns the kept message at offset, and whether it exists.
func (s *Store) getKept(offset int64) (rec store.Record, found bool, err error) {
	return s.recordAt(keptKey(offset))
}

// recordAt returns the record that is stored in the view under key, and whether it exists.
func (s *Store) recordAt(key []byte) (rec store.Record, found bool, err error) {
	value, done, err := s.view.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return rec, false, nil
	}
	if err != nil {
		return rec, false, err
	}
	defer done.Close() //nolint:errcheck // cannot fail
	rec, err = s.storedRecord(value)
	return rec, err == nil, err
}

// dropKept deletes kept messages, oldest first, until shouldDrop returns false. shouldDrop receives
// the header of the next message and the state after the deletions so far. The deleted messages are
// counted as lost, and the given reason is logged.
func (s *Store) dropKept(reason string, shouldDrop func(h *header, k *keptState) bool) error {
	k := *s.kept.Load()
	if k.count == 0 {
		return nil
	}
	before := k.count
	err := s.eachKept(0, k.first, func(h *header, _ []byte) error {
		if !shouldDrop(h, &k) {
			return kv.Stop
		}
		k.floor = max(k.floor, h.offset+1)
		k.count--
		k.bytes -= h.size()
		return nil
	}, s.skipDamaged)
	if err != nil || k.count == before {
		return err
	}
	s.reportLoss(reason, before-k.count)
	b := s.view.db.NewBatch()
	defer b.Close() //nolint:errcheck // only frees memory
	if err := b.DeleteRange(keptKey(0), keptKey(k.floor), nil); err != nil {
		return err
	}
	return s.putKept(b, &k)
}

// putKept commits b together with the state k, and flushes the view, because Pebble can reclaim the
// space only after the deletions have left the memtable.
func (s *Store) putKept(b *pebble.Batch, k *keptState) error {
	if err := b.Set([]byte{keyKeptState}, k.encode(), nil); err != nil {
		return err
	}
	// Publish the new state first, so that a reader that finds a message missing already knows that
	// it has expired.
	s.kept.Store(k)
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	s.view.flushMu.Lock()
	defer s.view.flushMu.Unlock()
	return s.view.flushAll()
}

// pruneKept deletes the kept messages that are no longer pending for any session.
func (s *Store) pruneKept() error {
	k := *s.kept.Load()
	if k.count == 0 {
		return nil
	}
	began := time.Now()
	defer func() { s.lastPrune.at, s.lastPrune.took = time.Now(), time.Since(began) }()
	l := &recordList{each: func(_ []index.Range, visit visitor) error {
		i := -1
		return s.eachKept(0, k.first, func(h *header, value []byte) error {
			i++
			return visit(i, h, value[recordHeader:])
		}, s.skipDamaged)
	}}
	lowest, err := s.markPendingRecords(k.first, l)
	if err != nil {
		return fmt.Errorf("%w: %w", errPendingScan, err)
	}
	if l.count == k.count {
		return nil
	}
	b := s.view.db.NewBatch()
	defer b.Close() //nolint:errcheck // only frees memory
	from := int64(0)
	// Use one range deletion for each gap between two messages that are still pending.
	gap := func(to int64) error {
		if to <= from {
			return nil
		}
		return b.DeleteRange(keptKey(from), keptKey(to), nil)
	}
	err = l.each(nil, func(i int, h *header, _ []byte) error {
		if !l.marked(i) {
			return nil
		}
		err := gap(h.offset)
		from = h.offset + 1
		return err
	})
	if err == nil {
		err = gap(k.first)
	}
	if err != nil {
		return err
	}
	k.count, k.bytes = l.count, l.bytes
	k.floor = max(k.floor, min(lowest, k.first))
	return s.putKept(b, &k)
}
