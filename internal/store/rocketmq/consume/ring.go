package consume

import (
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
)

// ring keeps the records that a follower has handed over lately, for sessions that are nearly live.
// Options.MaxRecentBytes limits all rings together, and recentTime each of them.
type ring struct {
	total *atomic.Int64 // bytes of all rings
	most  int64

	mu      sync.Mutex
	batches []ringBatch
}

// recentTime is how long a ring keeps a record.
const recentTime = 10 * time.Second

type ringBatch struct {
	from, to int64 // logical offsets; those without a record have no message for clients
	recs     []store.Record
	bytes    int64 // of memory that the records keep in use
	at       time.Time
}

// add adds the records of [from, to), in order. They keep so many bytes of memory in use.
func (r *ring) add(from, to int64, recs []store.Record, bytes int64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := len(r.batches); k > 0 && r.batches[k-1].to != from {
		r.dropBatchesLocked(k)
	}
	r.batches = append(r.batches, ringBatch{from, to, recs, bytes, now})
	r.total.Add(bytes)
	k := 0
	for k < len(r.batches)-1 && r.total.Load() > r.most {
		k++
		r.total.Add(-r.batches[k-1].bytes)
		r.batches[k-1].bytes = 0
	}
	r.dropBatchesLocked(k)
}

// tidy drops old records; if now is zero, all.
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

// has reports whether the ring, which may be nil, has a logical offset.
func (r *ring) has(offset int64) bool {
	_, ok := r.each(index.Range{From: offset, To: offset}, nil)
	return ok
}

// each calls visit for the records in part until it wants no more, and returns the offset to go on
// from. ok is false if the ring, which may be nil, does not have the start of part.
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
		for j := sort.Search(len(recs), func(j int) bool { return recs[j].Offset >= next }); j < len(recs) && recs[j].Offset < part.To; j++ {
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
