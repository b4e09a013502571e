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

// tailCache caches the records that a tailer has delivered recently, for sessions that have almost
// caught up. Options.MaxRecentBytes limits the total size of all tail caches, and recentTime limits
// the age of the records.
type tailCache struct {
	total    *atomic.Int64 // total size of all tail caches, in bytes
	limit    int64
	pressure *memory.Pressure

	mu      sync.Mutex
	batches []cachedBatch
}

// recentTime is how long a cache keeps a record.
const recentTime = 10 * time.Second

type cachedBatch struct {
	from, to int64 // logical offsets; an offset without a record has no deliverable message
	recs     []store.Record
	bytes    int64 // memory that the records keep alive
	at       time.Time
}

// add appends the records for the logical offsets [from, to). bytes is the amount of memory that
// they keep alive.
func (c *tailCache) add(from, to int64, recs []store.Record, bytes int64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := len(c.batches); k > 0 && c.batches[k-1].to != from {
		c.dropBatchesLocked(k)
	}
	c.batches = append(c.batches, cachedBatch{from, to, recs, bytes, now})
	c.total.Add(bytes)
	// A cache evicts only its own batches. Its newest one may exceed the limit by half, so that
	// queues that have fallen silent do not leave a busy queue without any cache.
	k, limit := 0, c.pressure.CacheLimit(c.limit)
	for (k < len(c.batches)-1 && c.total.Load() > limit) || (k < len(c.batches) && c.total.Load()-limit > limit/2) {
		k++
		c.total.Add(-c.batches[k-1].bytes)
		c.batches[k-1].bytes = 0
	}
	c.dropBatchesLocked(k)
}

// tidy drops expired records, or all records if now is zero.
func (c *tailCache) tidy(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := 0
	for k < len(c.batches) && (now.IsZero() || now.Sub(c.batches[k].at) > recentTime) {
		k++
	}
	c.dropBatchesLocked(k)
}

// dropBatchesLocked drops the k oldest batches.
func (c *tailCache) dropBatchesLocked(k int) {
	if k == 0 {
		return
	}
	for i := range k {
		c.total.Add(-c.batches[i].bytes)
	}
	n := copy(c.batches, c.batches[k:])
	clear(c.batches[n:])
	c.batches = c.batches[:n]
}

// has reports whether the cache, which may be nil, covers a logical offset.
func (c *tailCache) has(offset int64) bool {
	_, ok := c.each(index.Range{From: offset, To: offset}, nil)
	return ok
}

// each calls visit for the records in the given range until visit returns false, and returns the
// offset at which to continue. ok is false if the cache is nil or does not cover the start of the
// range.
func (c *tailCache) each(part index.Range, visit func(*store.Record) (more bool)) (next int64, ok bool) {
	if c == nil {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := len(c.batches)
	if k == 0 || part.From < c.batches[0].from || part.From >= c.batches[k-1].to {
		return 0, false
	}
	next = part.From
	for i := sort.Search(k, func(i int) bool { return c.batches[i].to > next }); i < k && next < part.To; i++ {
		recs := c.batches[i].recs
		for j := sort.Search(len(recs), func(j int) bool { return recs[j].Offset >= next }); j < len(recs) &&
			recs[j].Offset < part.To; j++ {
			if !visit(&recs[j]) {
				return recs[j].Offset + 1, true
			}
		}
		next = min(c.batches[i].to, part.To)
	}
	return next, true
}

// get returns the record at a logical offset.
func (c *tailCache) get(offset int64) (rec store.Record, ok bool) {
	c.each(index.Range{From: offset, To: offset + 1}, func(found *store.Record) bool {
		rec, ok = *found, true
		return false
	})
	return rec, ok
}
