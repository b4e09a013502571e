package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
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
// Only the reclaimer writes kept messages.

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

// keptMessages gives access to the kept messages and to their current keptState.
type keptMessages struct {
	atomic.Pointer[keptState]
	mu   sync.RWMutex // see kv.NewTable
	view *sessionView
	salt uint32
	log  *throttle.Logger
}

func keptKey(offset int64) []byte { return view.NumberKey(keyKept, offset, "") }

// openKept loads the state of the kept messages. It discards all kept messages if an older broker
// version has deleted segments since the state was written, because such a version does not keep
// their pending messages.
func (s *Store) openKept() error {
	s.kept.view, s.kept.salt, s.kept.log = s.view, s.salt, s.limitedLog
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
	if err := s.kept.each(0, k.floor, lower, s.kept.skipDamaged); err != nil {
		return fmt.Errorf("read the oldest kept message: %w", err)
	}
	s.kept.Store(&k)
	s.kept.newTable().Discard()
	return s.kept.removeFrom(first)
}

// removeFrom removes the copies from a segment whose deletion was interrupted. first is the start
// of the log.
func (m *keptMessages) removeFrom(first int64) error {
	from, end, found := keptKey(first), []byte{keyKept + 1}, false
	err := kv.Range(m.view.db, from, end, func(_, _ []byte) error { found = true; return kv.Stop })
	if err != nil || !found {
		return err
	}
	return m.newTable().Replace(from, end)
}

func (m *keptMessages) newTable() *kv.Table { return kv.NewTable(m.view.db, m.view.opts, &m.mu) }

// removeDroppedSegments finishes deletions that a crash interrupted. It removes the segments that
// lie below the start of the log as recorded in the view.
func (s *Store) removeDroppedSegments() error {
	segs := *s.segs.Load()
	s.obsolete = obsoleteSegments{fs: s.opts.FS, snapshots: &s.snapshots}
	for len(segs) > 1 && segs[0].base < s.view.first {
		s.obsolete.waiting = append(s.obsolete.waiting, segs[0])
		segs = segs[1:]
	}
	s.segs.Store(&segs)
	return s.obsolete.removeWaiting()
}

// each calls f for each kept record with an offset in [from, end), until f returns an error.
// kv.Stop ends the iteration without an error. A large record is passed as its stub. For a record
// with a bad checksum, each calls the damaged callback instead of f.
func (m *keptMessages) each(from, end int64, f func(h *header, value []byte) error, damaged func(offset int64) error) error {
	m.mu.RLock()
	it, err := m.view.db.NewIter(&pebble.IterOptions{LowerBound: keptKey(from), UpperBound: keptKey(end)})
	m.mu.RUnlock()
	if err != nil {
		return err
	}

	var pacer memory.Pacer // see kv.Scan
	for more := it.First(); more && err == nil; {
		offset, fragment := view.SplitNumber(it.Key())
		if len(fragment) > 0 {
			more = it.SeekGE(keptKey(offset + 1))
			continue
		}
		var value []byte
		value, err = it.ValueAndErr()
		pacer.Add(len(value))
		switch h, ok := parseHeader(value, m.salt); {
		case err != nil:
		case ok && h.storedBodyOK(value[recordHeader:], m.salt):
			err = f(&h, value)
		default:
			err = damaged(offset)
		}
		more = err == nil && it.Next()
	}
	return errors.Join(ignore(err, kv.Stop), it.Close())
}

// skipDamaged logs a corrupt kept message and continues. It is used in searches, and when deleting
// kept messages, so that the corrupt ones are deleted along with the rest.
func (m *keptMessages) skipDamaged(offset int64) error {
	m.log.Error("view is corrupt; failed to read a message kept from a deleted segment", "offset", offset)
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
	var stub *header
	damaged := func(offset int64) error {
		if len(r.recs) == 0 {
			next = offset + 1
		}
		return fmt.Errorf("checksum mismatch in the message at offset %d: %w", offset, store.ErrCorrupt)
	}
	err = r.s.kept.each(part.From, part.To, func(h *header, value []byte) error {
		next = h.offset
		stopped = r.budget <= 0 || !r.fits(int(h.size()))
		if stopped {
			return kv.Stop
		}
		r.budget -= int64(len(value))
		if r.wants(messageTopic(h, value[recordHeader:])) {
			if h.isStub(value[recordHeader:]) {
				stub = h
				return kv.Stop
			}
			rec, _, err := r.s.recordIn(keyKept, bytes.Clone(value))
			if err != nil {
				return err
			}
			r.left -= recordWeight + len(value)
			r.recs = append(r.recs, rec)
		}
		next = h.offset + 1
		return nil
	}, damaged)
	switch {
	case err != nil || stopped:
		return next, err
	case stub == nil:
		return part.To, nil
	}

	rec, err := r.s.view.loadRecord(keyKept, stub)
	switch {
	case errors.Is(err, errRemoved): // as if the read had begun a moment later
	case errors.Is(err, errStored):
		err = damaged(stub.offset)
		return next, err
	case err != nil:
		return next, err
	default:
		r.left -= recordWeight + int(stub.size())
		r.recs = append(r.recs, rec)
	}
	return stub.offset + 1, nil
}

// getKept returns the kept message at offset, and whether it exists.
func (s *Store) getKept(offset int64) (rec store.Record, found bool, err error) {
	s.kept.mu.RLock()
	value, err := kv.Get(s.view.db, keptKey(offset))
	s.kept.mu.RUnlock()
	if err != nil {
		return rec, false, err
	}
	return s.recordIn(keyKept, value)
}

// recordIn returns the record in a copy of a value of the view, and whether it exists. value is nil
// if it does not. kind is that of the record's fragments.
func (s *Store) recordIn(kind byte, value []byte) (rec store.Record, found bool, err error) {
	if value == nil {
		return rec, false, nil
	}
	h, p, err := parseStored(value, s.salt)
	switch {
	case err != nil:
	case h.isStub(value[recordHeader:]):
		p.rec, err = s.view.loadRecord(kind, &h)
	case !h.bodyOK(value[recordHeader:], s.salt):
		err = errStored
	}
	return p.rec, err == nil, ignore(err, errRemoved)
}

// list returns the list of the kept messages in a range of offsets.
func (m *keptMessages) list(offsets index.Range) *recordList {
	l := &recordList{offsets: offsets, isKept: true}
	l.each = func(_ []index.Range, visit visitor) error {
		l.size, l.records = 0, 0
		return m.each(offsets.From, offsets.To, func(h *header, value []byte) error {
			l.size, l.records = l.size+h.size(), l.records+1
			return visit(int(l.records-1), h, value[recordHeader:])
		}, m.skipDamaged)
	}
	return l
}

// lists returns all kept messages, in one list for each table.
func (m *keptMessages) lists() (lists []*recordList, err error) {
	k := m.Load()
	if k.count == 0 {
		return nil, nil
	}
	levels, err := m.view.db.SSTables()
	if err != nil {
		return nil, fmt.Errorf("list the tables of the view: %w", err)
	}
	edges := []int64{0, k.first}
	for _, table := range slices.Concat(levels...) {
		if key := table.Smallest.UserKey; len(key) == len(keptKey(0)) && key[0] == keyKept {
			offset, _ := view.SplitNumber(key)
			edges = append(edges, min(offset, k.first))
		}
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	for i := range len(edges) - 1 {
		lists = append(lists, m.list(index.Range{From: edges[i], To: edges[i+1]}))
	}
	return lists, nil
}
