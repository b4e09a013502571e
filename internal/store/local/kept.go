package local

import (
	"encoding/binary"
	"errors"
	"fmt"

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
// They are bulk data (kv.Table): they are written as whole tables, which Pebble never compacts, so
// they can take up most of the disk. The space of a table is freed by replacing it with one that
// has only the messages that are still pending.
//
// A table is durable at once, and keptState follows with the next flush. A crash in between leaves
// either copies at or above the start of the log, which Open removes, or a count that is too high,
// which the next pruneKept corrects.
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
	// Version 0.3 let the floor pass messages in flight, which hides them from a rewind.
	lower := func(h *header, _ []byte) error { k.floor = h.offset; return kv.Stop }
	if err := s.eachKept(0, k.floor, lower, s.skipDamaged); err != nil {
		return fmt.Errorf("read the oldest kept message: %w", err)
	}
	s.kept.Store(&k)
	s.newKeptTable().Discard()
	return s.removeLeftoverCopies()
}

// removeLeftoverCopies removes the copies from a segment whose deletion was interrupted.
func (s *Store) removeLeftoverCopies() error {
	from, end, found := keptKey((*s.segs.Load())[0].base), []byte{keyKept + 1}, false
	err := kv.Range(s.view.db, from, end, func(_, _ []byte) error { found = true; return kv.Stop })
	if err != nil || !found {
		return err
	}
	return s.newKeptTable().Replace(from, end)
}

func (s *Store) newKeptTable() *kv.Table { return kv.NewTable(s.view.db, s.view.opts, &s.keptMu) }

// keptTableSize is the size at which a table of kept messages ends. Replacing a table takes that
// much space in addition, and a table keeps its space until all of its messages are gone.
func (s *Store) keptTableSize() int64 {
	size := min(s.opts.SegmentSize/2, 16<<20)
	if s.disk.reserve > 0 {
		size = min(size, s.disk.reserve/8)
	}
	return size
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

// keepMarked makes the marked records of consecutive lists the only kept messages in their range of
// offsets. It may return kv.ErrNoRoom, after doing that for a part of the range.
func (s *Store) keepMarked(lists ...*recordList) error {
	var size int64
	for _, l := range lists {
		size += l.bytes
	}
	if !s.disk.claim(size) {
		return kv.ErrNoRoom
	}
	defer s.disk.release(size)
	table, from := s.newKeptTable(), lists[0].offsets.From
	defer table.Discard()
	var value []byte
	for _, l := range lists {
		if l.count == 0 {
			continue
		}
		err := l.each(l.markedRanges(), func(i int, h *header, body []byte) error {
			if !l.marked(i) {
				return nil
			}
			if table.Size >= s.keptTableSize() {
				if err := table.Replace(keptKey(from), keptKey(h.offset)); err != nil {
					return err
				}
				from = h.offset
			}
			value = append(append(value[:0], zeroBlock[:recordHeader]...), body...)
			h.put(value, s.salt)
			return table.Set(keptKey(h.offset), value)
		})
		if err != nil {
			return err
		}
	}
	return table.Replace(keptKey(from), keptKey(lists[len(lists)-1].offsets.To))
}

// eachKept calls f for each kept record with an offset in [from, end), until f returns an error.
// kv.Stop ends the iteration without an error. For a record with a bad checksum, eachKept calls the
// damaged callback instead of f.
func (s *Store) eachKept(from, end int64, f func(h *header, value []byte) error, damaged func(offset int64) error) error {
	s.keptMu.RLock()
	it, err := s.view.db.NewIter(&pebble.IterOptions{LowerBound: keptKey(from), UpperBound: keptKey(end)})
	s.keptMu.RUnlock()
	if err != nil {
		return err
	}
	return kv.Scan(it, func(key, value []byte) error {
		h, ok := parseHeader(value, s.salt)
		if !ok || !h.bodyOK(value[recordHeader:], s.salt) {
			at, _ := view.SplitNumber(key)
			return damaged(at)
		}
		return f(&h, value)
	})
}

// skipDamaged logs a corrupt kept message and continues. It is used in searches, and when deleting
// kept messages, so that the corrupt ones are deleted along with the rest.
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
	s.keptMu.RLock()
	defer s.keptMu.RUnlock()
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
