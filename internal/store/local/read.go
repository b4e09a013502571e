package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
)

const (
	readDefault  = 64 << 10 // default for maxBytes
	readScanMin  = 4 << 20  // minimum scan budget of one call, in bytes
	lookupWeight = 16 << 10 // cost of one index lookup against the scan budget
	recordWeight = 64       // per-record overhead that counts toward maxBytes
)

var scanBufs = sync.Pool{New: func() any { b := make([]byte, 0, scanChunk); return &b }}

// newScanner returns a scanner that reads segs up to the offset end. The caller must release it.
func (s *Store) newScanner(segs segments, end int64) scanner {
	buf := scanBufs.Get().(*[]byte)
	return scanner{fs: s.opts.FS, salt: s.salt, view: s.view, examiner: s.damage, segs: segs, end: end, buf: (*buf)[:0]}
}

// release closes the scanner and returns its buffer to the pool, unless a large record has inflated
// the buffer.
func (r *scanner) release() {
	r.close()
	if buf := r.buf; cap(buf) <= 4*scanChunk {
		scanBufs.Put(&buf)
	}
}

// Read implements store.Log. Near the end of the log, it reads from memory only.
//
// Damage is never skipped silently. Read first returns the records before a hole. The following
// call returns no records, and reports the offsets of the hole as missed.
func (s *Store) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next int64, missed int64, err error) {
	if !s.users.enter() {
		return nil, from.Offset, 0, store.ErrClosed
	}
	defer s.users.leave()
	if maxBytes <= 0 {
		maxBytes = readDefault
	}

	for {
		segs, end := s.loadExtent()
		next, missed = from.Offset, 0

		// Before the first segment, only kept messages are left. Skipping may already reach base.
		base := segs[0].base
		if next < base {
			next, missed = s.skipExpired(next)
		}
		if next < base {
			recs, next, err = s.readKept(next, base, q, maxBytes)
			passedDamage := errors.Is(err, store.ErrCorrupt) && next > from.Offset
			if passedDamage {
				return nil, next, missed + 1, s.kept.skipDamaged(next - 1)
			}
			return recs, next, missed, err
		}
		if next >= end {
			return nil, next, missed, nil
		}

		recs, next, err = s.readLog(segs, next, end, q, maxBytes)
		if s.wasTrimmed(segs, err) {
			continue
		}
		if bad, ok := errors.AsType[*corruption](err); ok {
			return nil, bad.next, missed + bad.next - bad.offset, nil
		}
		return recs, next, missed, err
	}
}

// loadExtent returns the segments and the end of the log. It loads the end first, because a list
// that is older than the end could lack the segment that holds the newest offsets.
func (s *Store) loadExtent() (segs segments, end int64) {
	end = s.next.Load()
	return *s.segs.Load(), end
}

// skipExpired advances an offset to the floor of the kept messages if it is below that floor. It
// also returns the number of offsets that it has skipped.
func (s *Store) skipExpired(offset int64) (next, missed int64) {
	if floor := s.kept.Load().floor; offset < floor {
		return floor, floor - max(offset, 0)
	}
	return offset, 0
}

// wasTrimmed reports whether a read from segs may have failed because retention has deleted a
// segment in the meantime. The reader must then start over, because the pending messages of that
// segment still exist as kept messages.
func (s *Store) wasTrimmed(segs segments, err error) bool {
	return errors.Is(err, fs.ErrNotExist) && (*s.segs.Load())[0] != segs[0]
}

// readLog implements Read for offsets that are still in the segments.
func (s *Store) readLog(segs segments, from, end int64, q *store.Query, maxBytes int) ([]store.Record, int64, error) {
	// The topic index may not know what a hole held, so it must not lead a reader past one.
	known := s.damage.nextHole(segs, from)
	if known != nil && !s.recent.has(from) {
		if lost := segs[segs.find(from)].lostAt(from); lost != nil {
			return nil, from, lost
		}
		end = min(end, known.from.offset)
	}
	r := s.newReader(q, maxBytes)
	r.scan = s.newScanner(segs, end)
	next, err := r.run(s.topics.log, from, end, r.readRange)
	r.scan.release()
	if s.damage.nextHole(segs, from) != known { // the indexer may have found it during this read
		return s.readLog(segs, from, end, q, maxBytes)
	}
	if recs := r.records(); len(recs) > 0 {
		return recs, next, nil // if there was an error, the next call will hit it again
	}
	return nil, next, err
}

// reader holds the state of one call to Read.
type reader struct {
	s      *Store
	q      *store.Query
	left   int   // remaining size of the result, in bytes
	budget int64 // remaining bytes that may be scanned
	scan   scanner

	recs []store.Record // records read from files
	out  []byte         // current slab for the bytes of recs
	// recent holds the records found in the cache, which come after recs. They stay encoded until
	// their number is known, because growing a slice of records is expensive.
	recent [][]byte
}

func (s *Store) newReader(q *store.Query, maxBytes int) reader {
	return reader{s: s, q: q, left: maxBytes, budget: max(readScanMin, 4*int64(maxBytes))}
}

func (r *reader) records() []store.Record {
	recs := slices.Grow(r.recs, len(r.recent))
	var h header
	for _, rec := range r.recent {
		h.decode(rec)
		recs = appendOwnMessage(recs, &h, rec[recordHeader:])
	}
	return recs
}

func (r *reader) wants(topic string) bool {
	return r.q == nil || r.q.Match == nil || r.q.Match(topic)
}

// fits reports whether the result has room for a record of the given size. The first record always
// fits.
func (r *reader) fits(size int) bool {
	return recordWeight+size <= r.left || len(r.recs)+len(r.recent) == 0
}

// run asks the topic index x which offset ranges may match, and passes each range to the read
// callback until the result is full. Both run and the callback return the offset at which to
// continue.
func (r *reader) run(x *index.Index, from, end int64, read func(index.Range) (int64, error)) (next int64, err error) {
	next = from
	for next < end && r.left > 0 && r.budget > 0 {
		step := x.Find(0, next, end, r.q)

		// A gap in the index is cheap to scan while it is in the cache. Otherwise the store indexes
		// it once, so that not every reader has to scan it on disk.
		needsIndex := step.Kind == index.Gap && !r.s.recent.has(next)
		// For a query with Ready, Await returns store.ErrPending, so report the progress first.
		if needsIndex && next > from && r.q.Ready != nil {
			break
		}
		if needsIndex {
			if err := x.Await(0, next, end, r.q); err != nil {
				return next, err
			}
			continue
		}

		for _, part := range step.Ranges {
			next, err = read(part)
			if err != nil || next < part.To { // The later ranges would skip the rest of this one.
				return next, err
			}
		}
		next = step.End
		r.budget -= lookupWeight
	}
	return next, nil
}

func (r *reader) readRange(part index.Range) (int64, error) {
	var space [cacheChunk]piece
	switch pieces := r.s.recent.share(space[:0], part.From, part.To); {
	case len(pieces) > 0:
		return r.readRecent(pieces, part), nil
	// The cache has evicted this range in the meantime. Stop here to keep the records in order.
	case len(r.recent) > 0:
		return part.From, nil
	}
	return r.readSegments(part)
}

func (r *reader) readRecent(pieces []piece, part index.Range) (next int64) {
	var h header
	for i := range pieces {
		for rec := range pieces[i].records(&h, part.From, part.To) {
			if h.kind != kindMessage || !r.wants(messageTopic(&h, rec[recordHeader:])) {
				continue
			}
			if !r.fits(int(h.length)) {
				return h.offset
			}
			r.left -= recordWeight + int(h.length)
			r.recent = append(r.recent, rec)
		}
	}
	return min(pieces[len(pieces)-1].next, part.To)
}

func (r *reader) readSegments(part index.Range) (next int64, err error) {
	const typicalRecord = 256
	r.scan.ahead = int(max(min(min(part.To-part.From, scanChunk)*typicalRecord, int64(r.left)), minReadAhead))
	if err := r.scan.seek(part.From); err != nil {
		return part.From, err
	}
	next = part.From
	for next < part.To && r.budget > 0 {
		h, err := r.scan.peek()
		switch {
		// The remaining offsets were lost before they were synced.
		case errors.Is(err, io.EOF), err == nil && h.offset >= part.To:
			return part.To, nil
		case err != nil:
			return next, err
		case !r.fits(int(h.length)):
			return h.offset, nil
		}
		if err := r.readRecord(&h); err != nil {
			return h.offset, err
		}
		next = h.offset + 1
		r.budget -= h.size()
	}
	return next, nil
}

// readRecord adds the scanner's current record to the result if it matches the query.
func (r *reader) readRecord(h *header) error {
	body, shared, err := r.s.readBody(&r.scan, h)
	if err != nil || h.kind != kindMessage || !r.wants(messageTopic(h, body)) {
		return err
	}
	if !shared {
		// Start with a small slab and grow it, because most reads return a single message.
		if cap(r.out)-len(r.out) < len(body) {
			r.out = make([]byte, 0, max(len(body), min(slabSize, r.left, 4*cap(r.out))))
		}
		r.out = append(r.out, body...)
		body = slices.Clip(r.out[len(r.out)-len(body):])
	}
	p, err := parseMessage(h, body)
	if err != nil {
		return r.scan.malformed(h, err)
	}
	r.left -= recordWeight + len(body)
	r.recs = append(r.recs, p.rec)
	return nil
}

// readBody returns the body of the scanner's current record. Unless shared is true, the body is
// valid only until r is used again.
func (s *Store) readBody(r *scanner, h *header) (body []byte, shared bool, err error) {
	if !h.isLarge() {
		body, err = r.body(h)
		return body, false, err
	}
	body, err = s.large.load(h, func() ([]byte, error) { return r.ownBody(h) })
	if err == nil {
		r.skip(h)
	}
	return body, true, err
}

// Get implements store.Log. The error for a damaged record is both store.ErrCorrupt and
// store.ErrExpired, because trying again does not help.
func (s *Store) Get(p store.Position) (store.Record, error) {
	if !s.users.enter() {
		return store.Record{}, store.ErrClosed
	}
	defer s.users.leave()

	for {
		segs, end := s.loadExtent()
		if base := segs[0].base; p.Offset < base {
			return s.getFromView(p.Offset, base)
		}
		if p.Offset >= end {
			return store.Record{}, fmt.Errorf("offset %d: the log ends at %d: %w", p.Offset, end, store.ErrExpired)
		}
		if rec, found := s.recent.get(p.Offset); found {
			return rec, nil
		}

		rec, err := s.getFromSegment(segs, p.Offset, end)
		if s.wasTrimmed(segs, err) {
			continue
		}
		bad, isDamaged := errors.AsType[*corruption](err)
		if !isDamaged {
			return rec, err
		}

		// If the damaged message is still retained, the view has a second copy of it.
		if retained, found, err := s.getRetained(p.Offset); found || err != nil {
			return retained, err
		}
		return store.Record{}, fmt.Errorf("%w: %w", bad, store.ErrExpired)
	}
}

// getFromView implements Get for an offset below base, the first offset of the log. A message
// outlives its segment if it has been kept because it was pending, or if it is still retained.
func (s *Store) getFromView(offset, base int64) (store.Record, error) {
	rec, found, err := s.getKept(offset)
	if !found && err == nil {
		rec, found, err = s.getRetained(offset)
	}

	switch {
	case errors.Is(err, errStored):
		return store.Record{}, errors.Join(err, store.ErrExpired, s.kept.skipDamaged(offset))
	case found || err != nil:
		return rec, err
	}
	return store.Record{}, fmt.Errorf("offset %d: the log starts at %d: %w", offset, base, store.ErrExpired)
}

// getFromSegment reads a single record from its segment file.
func (s *Store) getFromSegment(segs segments, offset, end int64) (store.Record, error) {
	r := s.newScanner(segs, end)
	defer r.release()
	if err := r.seek(offset); err != nil {
		return store.Record{}, err
	}
	h, err := r.peek()
	if err != nil {
		return store.Record{}, err
	}
	if h.offset != offset {
		return store.Record{}, fmt.Errorf("offset %d was lost before it was synced: %w", offset, store.ErrExpired)
	}
	if h.kind != kindMessage && !h.isImportedRetained() {
		return store.Record{}, fmt.Errorf("offset %d is not a message: %w", offset, store.ErrCorrupt)
	}
	body, shared, err := s.readBody(&r, &h)
	if err != nil {
		return store.Record{}, err
	}
	if !shared {
		body = slices.Clone(body)
	}
	p, err := parseMessage(&h, body)
	if err != nil {
		return store.Record{}, r.malformed(&h, err)
	}
	return p.rec, nil
}
