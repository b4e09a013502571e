package local

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	slabSize        = 64 << 10
	maxPendingBytes = 2 << 20 // per batch; a larger record gets a batch to itself
	maxPendingItems = 8192
)

// batch is a group of records that one write and one sync make durable. It is filled under
// Store.mu, and is then owned by the committer and finally by the finisher (see commit.go).
type batch struct {
	first  int64     // offset of the first record; the others are consecutive
	since  time.Time // when the first record was appended
	chunks [][]byte
	items  []item
	recs   []store.Record // the records that are messages; they alias chunks
	size   int            // total bytes in chunks
	views  int            // number of records that change the view
	urgent bool           // the batch does not wait for Options.CommitDelay
	// viewBytes is roughly how much the records add to the view.
	viewBytes int64

	hasPublisher bool // a record needs a segment of version 3

	// The committer sets this field and the next two. Every record below the offset in durable has
	// been synced.
	durable int64
	segment *segment
	at      int64 // file position of the first record in segment
	err     error // if not nil, no record of the batch is acknowledged
}

// item is one record of a batch.
type item struct {
	done  store.Completion // may be nil
	token uint64
	rec   []byte // header and body
}

func (b *batch) next() int64 { return b.first + int64(len(b.items)) }

// affectsView reports whether a record with this kind and these flags changes the view.
func affectsView(kind, flags byte) bool {
	return kind != kindMessage || flags&(flagClient|flagRetain) != 0
}

func (b *batch) add(rec []byte, done store.Completion, token uint64) {
	b.items = append(b.items, item{done: done, token: token, rec: rec})
	b.size += len(rec)
	b.hasPublisher = b.hasPublisher || rec[offKind]&kindHasPublisher != 0
	if affectsView(rec[offKind]&^kindHasPublisher, rec[offFlags]) {
		b.views++
	}
}

// reset empties b for reuse. It does not reuse the memory of the records and chunks, because the
// sink and readers may still refer to it.
func (b *batch) reset() {
	clear(b.items)
	clear(b.chunks)
	*b = batch{chunks: b.chunks[:0], items: b.items[:0]}
}

// slab is a bump allocator for small records.
type slab struct {
	b []byte
}

// allocateRecord returns n bytes for a record of b and adds them to b.chunks. Adjacent records in
// the same slab form one chunk. A large record gets its own allocation, so that a reference to a
// small record does not keep the large one in memory.
func (s *slab) allocateRecord(b *batch, n int) []byte {
	if n > slabSize/16 {
		rec := make([]byte, n)
		b.chunks = append(b.chunks, rec)
		return rec
	}
	if cap(s.b)-len(s.b) < n {
		s.b = make([]byte, 0, slabSize)
	}
	from := len(s.b)
	s.b = s.b[:from+n]
	rec := s.b[from : from+n : from+n]
	if last := len(b.chunks) - 1; last >= 0 && len(b.chunks[last]) > 0 && isAdjacent(b.chunks[last], rec) {
		b.chunks[last] = b.chunks[last][:len(b.chunks[last])+n]
	} else {
		b.chunks = append(b.chunks, s.b[from:])
	}
	return rec
}

// isAdjacent reports whether next starts right after chunk in the same allocation.
func isAdjacent(chunk, next []byte) bool {
	return cap(chunk) >= len(chunk)+len(next) && &chunk[:len(chunk)+1][len(chunk)] == &next[0]
}
