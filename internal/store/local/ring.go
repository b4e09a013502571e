package local

import (
	"sort"
	"sync"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ring caches the newest batches in memory, for readers near the end of the log and for Get of
// in-flight messages. It evicts the oldest batches when their size exceeds the limit, but always
// keeps the newest one.
type ring struct {
	limit    int64
	pressure *memory.Pressure

	mu      sync.Mutex
	batches []recentBatch // oldest first, with contiguous offsets; guarded by mu
	bytes   int64         // guarded by mu
}

// A reader that lags by more than recentTime reads whole pages from the file system's cache, which
// costs little more. Beyond minRecentBytes, the ring therefore grows only with the rate of
// messages.
const (
	recentTime     = 500 * time.Millisecond
	minRecentBytes = 1 << 20
)

// recentBatch is a batch as cached in the ring. Its records are immutable.
type recentBatch struct {
	first, next int64
	bytes       int64
	recs        []store.Record // messages only
	since       time.Time
	lastSum     uint64 // header.sum of the last record
}

// add caches the records of a committed batch.
func (r *ring) add(b *batch, lastSum uint64) {
	if r.limit < 0 {
		return
	}
	n := recentBatch{first: b.first, next: b.next(), recs: b.recs, bytes: int64(b.size), since: b.since, lastSum: lastSum}
	n.bytes += int64(cap(b.recs))*int64(unsafe.Sizeof(store.Record{})) + int64(unsafe.Sizeof(n))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches = append(r.batches, n)
	r.bytes += n.bytes
	drop, limit := 0, r.pressure.CacheLimit(r.limit)
	for drop < len(r.batches)-1 && (r.bytes > limit || r.bytes > minRecentBytes && b.since.Sub(r.batches[drop].since) > recentTime) {
		r.bytes -= r.batches[drop].bytes
		r.batches[drop] = recentBatch{}
		drop++
	}
	r.batches = r.batches[drop:]
}

// ringChunk is the maximum number of batches that a reader gets at once. The reader gets copies,
// because add clears the entries that it evicts.
const ringChunk = 64

// from appends to dst the batches that overlap the range [offset, end), at most ringChunk of them.
// It returns false if offset is older than the oldest batch in the ring.
func (r *ring) from(offset, end int64, dst []recentBatch) ([]recentBatch, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.batches) == 0 || offset < r.batches[0].first {
		return dst, false
	}
	rest := r.batches[sort.Search(len(r.batches), func(i int) bool { return r.batches[i].next > offset }):]
	for i := 0; i < min(len(rest), ringChunk) && rest[i].first < end; i++ {
		dst = append(dst, rest[i])
	}
	return dst, true
}

// has reports whether the ring reaches back to offset.
func (r *ring) has(offset int64) bool {
	_, ok := r.from(offset, 0, nil)
	return ok
}

// batch returns the batch that contains offset, or false if the ring does not have it.
func (r *ring) batch(offset int64) (recentBatch, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := sort.Search(len(r.batches), func(i int) bool { return r.batches[i].next > offset })
	if i == len(r.batches) || offset < r.batches[i].first {
		return recentBatch{}, false
	}
	return r.batches[i], true
}

// get returns the message at offset. known reports whether the ring covers the offset, and found
// whether the record there is a message.
func (r *ring) get(offset int64) (rec store.Record, found, known bool) {
	b, ok := r.batch(offset)
	if !ok {
		return rec, false, false
	}
	recs := b.recs
	i := sort.Search(len(recs), func(i int) bool { return recs[i].Offset >= offset })
	if i < len(recs) && recs[i].Offset == offset {
		return recs[i], true, true
	}
	return rec, false, true
}
