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

// When a segment is deleted, the messages in it that somebody is owed are kept in the view, whole,
// under their offsets. Read and Get find them below the log's first offset. They are on the disk
// before the segment is removed, by the flush that comes before that anyway; what a crash leaves of
// an attempt lies at or above the log's first offset, where nobody looks for it.
//
// One goroutine writes them: the one that removes segments.

// kept is what the view says of them.
type kept struct {
	first int64 // where the log began when this was written
	floor int64 // what is owed from here on is there; what was below has expired
	count int64 // messages
	bytes int64 // of those
}

func (k kept) encode() []byte {
	b := binary.AppendVarint(nil, k.first)
	b = binary.AppendVarint(b, k.floor)
	b = binary.AppendVarint(b, k.count)
	return binary.AppendVarint(b, k.bytes)
}

func (k *kept) decode(b []byte) error {
	d := view.Decoder{B: b}
	k.first, k.floor, k.count, k.bytes = d.Int(), d.Int(), d.Int(), d.Int()
	return d.Err
}

func keptKey(offset int64) []byte { return view.NumberKey(keyKept, offset, "") }

// openKept reads what is kept. A log that has been shortened since by a program that keeps nothing has nothing.
func (s *Store) openKept() error {
	if err := s.endDrop(); err != nil {
		return err
	}
	first := (*s.segs.Load())[0].base
	var k kept
	if err := s.view.load(keyKeptState, k.decode); err != nil {
		return fmt.Errorf("read what is kept: %w", err)
	}
	if k.first != s.view.first {
		k = kept{first: first, floor: first}
		if err := s.view.db.DeleteRange(keptKey(0), keptKey(first), pebble.NoSync); err != nil {
			return fmt.Errorf("remove what was kept: %w", err)
		}
	}
	s.kept.Store(&k)
	return nil
}

// endDrop removes segments that a crash has left, of which the view says that the log begins behind them.
func (s *Store) endDrop() error {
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

// putOwed writes the marked records of the segment that begins at base.
func (s *Store) putOwed(base int64, l *inventory) error {
	const most = 1 << 20 // bytes of one batch
	db := s.view.db
	b := db.NewBatch()
	defer func() { b.Close() }()                                                   //nolint:errcheck // it holds memory only
	if err := b.DeleteRange(keptKey(base), []byte{keyKept + 1}, nil); err != nil { // of an attempt that did not come to its end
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
			if err := b.Set(keptKey(h.offset), value, nil); err != nil || b.Len() < most {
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

// eachKept calls f for the kept records from an offset on that are below end, until it returns an error; kv.Stop is none. damaged is called for one that
// does not have its checksum.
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

// skipDamaged is for who deletes kept messages: what cannot be read goes with them.
func (s *Store) skipDamaged(offset int64) error {
	s.seldom.Error("the view is damaged: a kept message cannot be read", "offset", offset)
	return nil
}

// readKept is Read for what lies below base, where the log begins.
func (s *Store) readKept(from, base int64, q *store.Query, maxBytes int) ([]store.Record, int64, error) {
	r := s.newReader(q, maxBytes)
	next, err := r.run(s.topics.kept, from, base, r.readKept)
	if err != nil && len(r.recs) == 0 { // otherwise the next call meets the error again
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
		return fmt.Errorf("the message at offset %d does not have its checksum: %w", offset, store.ErrCorrupt)
	})
	if err != nil || stopped {
		return next, err
	}
	return part.To, nil
}

// getKept returns the kept message at offset; found is false when there is none.
func (s *Store) getKept(offset int64) (rec store.Record, found bool, err error) {
	return s.recordAt(keptKey(offset))
}

// recordAt returns the record that the view has whole under a key; found is false when there is none.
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

// dropKept deletes kept messages, the oldest first, while over says so of the next one and what is
// kept. They have expired, for reason.
func (s *Store) dropKept(reason string, over func(h *header, k *kept) bool) error {
	k := *s.kept.Load()
	if k.count == 0 {
		return nil
	}
	was := k.count
	err := s.eachKept(0, k.first, func(h *header, _ []byte) error {
		if !over(h, &k) {
			return kv.Stop
		}
		k.floor = max(k.floor, h.offset+1)
		k.count--
		k.bytes -= h.size()
		return nil
	}, s.skipDamaged)
	if err != nil || k.count == was {
		return err
	}
	s.reportLoss(reason, was-k.count)
	b := s.view.db.NewBatch()
	defer b.Close() //nolint:errcheck // it holds memory only
	if err := b.DeleteRange(keptKey(0), keptKey(k.floor), nil); err != nil {
		return err
	}
	return s.putKept(b, &k)
}

// putKept commits b together with k. Pebble gives the space back once the deletions have left its memory.
func (s *Store) putKept(b *pebble.Batch, k *kept) error {
	if err := b.Set([]byte{keyKeptState}, k.encode(), nil); err != nil {
		return err
	}
	s.kept.Store(k) // first: a reader is to hear that something has expired before it is missing
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	s.view.flushMu.Lock()
	defer s.view.flushMu.Unlock()
	return s.view.flushAll()
}

// tidyKept deletes the kept messages that nobody is owed any more.
func (s *Store) tidyKept() error {
	k := *s.kept.Load()
	if k.count == 0 {
		return nil
	}
	began := time.Now()
	defer func() { s.tidied.at, s.tidied.took = time.Now(), time.Since(began) }()
	l := &inventory{each: func(_ []index.Range, visit visitor) error {
		i := -1
		return s.eachKept(0, k.first, func(h *header, value []byte) error {
			i++
			return visit(i, h, value[recordHeader:])
		}, s.skipDamaged)
	}}
	lowest, err := s.markOwedRecords(k.first, l)
	if err != nil {
		return fmt.Errorf("%w: %w", errSurvey, err)
	}
	if l.count == k.count {
		return nil
	}
	b := s.view.db.NewBatch()
	defer b.Close() //nolint:errcheck // it holds memory only
	from := int64(0)
	gap := func(to int64) error { // one deletion for all between two that stay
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
