package local

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

const (
	slabSize = 64 << 10
	// A larger record gets an allocation of its own, which is never reused. The cache, the sink and
	// readers share it.
	maxSlabRecord   = store.MaxLentPayload
	maxBatchBytes   = 2 << 20 // see Options.BatchBytes
	maxPendingItems = 8192
)

// batch is a group of records that one write and one sync make durable. It is filled under
// Store.mu, and is then owned by the committer and finally by the finisher (see commit.go).
type batch struct {
	first  int64     // offset of the first record; the others are consecutive
	since  time.Time // when the first record was appended
	chunks [][]byte
	items  []item
	slabs  []*[slabSize]byte // the memory of the small records
	spare  []byte            // the unused end of the last slab
	size   int               // total bytes in chunks
	views  int               // number of records that change the view
	urgent bool              // the batch does not wait for more records
	// awaited is the number of records that have a completion.
	awaited int
	// viewBytes is roughly how much the records add to the view.
	viewBytes int64
	reserved  space.Reservation

	hasOversized bool // a record exceeds Options.BatchBytes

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
	// count is the number of records that done completes. Above 1, it is a store.BatchCompletion.
	count int
	rec   []byte // header and body
}

func (b *batch) next() int64 { return b.first + int64(len(b.items)) }

// affectsView reports whether a record with this kind and these flags changes the view.
func affectsView(kind, flags byte) bool {
	return kind != kindMessage || flags&(flagClient|flagRetain) != 0
}

func (b *batch) add(rec []byte, done store.Completion, token uint64) {
	b.items = append(b.items, item{done: done, token: token, count: 1, rec: rec})
	b.size += len(rec)
	if affectsView(rec[offKind]&^kindBits, rec[offFlags]) {
		b.views++
	}
}

var batchSlabs = sync.Pool{New: func() any { return new([slabSize]byte) }}

// reset empties b. The next batches overwrite its small records.
func (b *batch) reset() {
	for _, s := range b.slabs {
		batchSlabs.Put(s)
	}
	clear(b.items)
	clear(b.chunks)
	clear(b.slabs)
	*b = batch{chunks: b.chunks[:0], items: b.items[:0], slabs: b.slabs[:0]}
}

// allocate returns n bytes for a record and adds them to b.chunks. Adjacent records in the same
// slab form one chunk.
func (b *batch) allocate(n int) []byte {
	if n > maxSlabRecord {
		rec := make([]byte, n)
		b.chunks = append(b.chunks, rec)
		return rec
	}
	if len(b.spare) < n {
		s := batchSlabs.Get().(*[slabSize]byte)
		b.slabs, b.spare = append(b.slabs, s), s[:]
	}
	rec := b.spare[:n]
	b.spare = b.spare[n:]
	if last := len(b.chunks) - 1; last >= 0 && isAdjacent(b.chunks[last], rec) {
		b.chunks[last] = b.chunks[last][:len(b.chunks[last])+n]
	} else {
		b.chunks = append(b.chunks, rec)
	}
	return rec[:n:n]
}

// isAdjacent reports whether next starts right after chunk in the same allocation.
func isAdjacent(chunk, next []byte) bool {
	return cap(chunk) >= len(chunk)+len(next) && &chunk[:len(chunk)+1][len(chunk)] == &next[0]
}
