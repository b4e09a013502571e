package consume

import (
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
)

// ring caches the records that a tailer has delivered recently, for sessions that have almost
// caught up. Options.MaxRecentBytes limits the total size of all rings, and recentTime limits the
// age of the records.
type ring struct {
	total    *atomic.Int64 // total size of all rings, in bytes
	limit    int64
	pressure *memory.Pressure

	mu      sync.Mutex
	batches []ringBatch
}

// recentTime is how long a ring keeps a record.
const recentTime = 10 * time.Second

type ringBatch struct {
	from, to int64 // logical offsets; an offset without a record has no deliverable message
	recs     []store.Record
	bytes    int64 // memory that the records keep alive
	at       time.Time
}

// add appends the records for the logical offsets [from, to). bytes is the amount of memory that
// they keep alive.
func (r *ring) add(from, to int64, recs []store.Record, bytes int64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := len(r.batches); k > 0 && r.batches[k-1].to != from {
		r.dropBatchesLocked(k)
	}
	r.batches = append(r.batches, ringBatch{from, to, recs, bytes, now})
	r.total.Add(bytes)
	k := 0
	for k < len(r.batches)-1 && r.total.Load() > r.pressure.CacheLimit(r.limit) {
		k++
		r.total.Add(-r.batches[k-1].bytes)
		r.batches[k-1].bytes = 0
	}
	r.dropBatchesLocked(k)
}

// tidy drops expired records, or all records if now is zero.
func (r *ring) tidy(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := 0
	for k < len(r.batches) && (now.IsZero() || now.Sub(r.batches[k].at) > recentTime) {
		k++
	}
	r.dropBatchesLocked(k)
}

// dropBatchesLocked drops the k oldest batches.
func (r *ring) dropBatchesLocked(k int) {
	if k == 0 {
		return
	}
	for i := range k {
		r.total.Add(-r.batches[i].bytes)
	}
	n := copy(r.batches, r.batches[k:])
	clear(r.batches[n:])
	r.batches = r.batches[:n]
}

// has reports whether the ring, which may be nil, covers a logical offset.
func (r *ring) has(offset int64) bool {
	_, ok := r.each(index.Range{From: offset, To: offset}, nil)
	return ok
}

// each calls visit for the records in the given range until visit returns false, and returns the
// offset at which to continue. ok is false if the ring is nil or does not cover the start of the
// range.
func (r *ring) each(part index.Range, visit func(*store.Record) (more bool)) (next int64, ok bool) {
	if r == nil {
		return 0, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	k := len(r.batches)
	if k == 0 || part.From < r.batches[0].from || part.From >= r.batches[k-1].to {
		return 0, false
	}
	next = part.From
	for i := sort.Search(k, func(i int) bool { return r.batches[i].to > next }); i < k && next < part.To; i++ {
		recs := r.batches[i].recs
		for j := sort.Search(len(recs), func(j int) bool { return recs[j].Offset >= next }); j < len(recs) &&
			recs[j].Offset < part.To; j++ {
			if !visit(&recs[j]) {
				return recs[j].Offset + 1, true
			}
		}
		next = min(r.batches[i].to, part.To)
	}
	return next, true
}

// get returns the record at a logical offset.
func (r *ring) get(offset int64) (rec store.Record, ok bool) {
	r.each(index.Range{From: offset, To: offset + 1}, func(found *store.Record) bool {
		rec, ok = *found, true
		return false
	})
	return rec, ok
}
