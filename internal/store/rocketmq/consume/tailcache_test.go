package consume

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestTailCachesDoNotGrowWithTheQueues(t *testing.T) {
	var total atomic.Int64
	for queue := range 100 {
		c := tailCache{total: &total, limit: 1000}
		c.add(0, 1, nil, 250, time.Now())
		if c.has(0) != (queue < 6) || total.Load() > 1500 {
			t.Fatalf("queue %d: cached: %t, total: %d bytes", queue, c.has(0), total.Load())
		}
	}
}

// A cache has exactly the recent records since the last gap, and accounts for their memory.
func TestTailCacheHasTheRecentRecords(t *testing.T) {
	const batchBytes, maxBatches, batchLength = 100, 6, 3
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	var total atomic.Int64
	c := tailCache{total: &total, limit: maxBatches * batchBytes}

	var added []time.Time // of the batches that the cache should have
	var offsets []int64   // of all records
	now, end := time.Now(), int64(0)
	for range 200 {
		if random.IntN(12) == 0 {
			end, added = end+batchLength, nil
		}
		var recs []store.Record
		for offset := end; offset < end+batchLength; offset++ {
			if random.IntN(3) > 0 {
				recs, offsets = append(recs, store.Record{Position: store.Position{Offset: offset}}), append(offsets, offset)
			}
		}
		c.add(end, end+batchLength, recs, batchBytes, now)
		end, added = end+batchLength, append(added[max(0, len(added)+1-maxBatches):], now)

		now = now.Add(recentTime * time.Duration(random.IntN(4)) / 10)
		c.tidy(now)
		added = slices.DeleteFunc(added, func(at time.Time) bool { return now.Sub(at) > recentTime })
		if total.Load() != int64(len(added))*batchBytes {
			t.Fatalf("%d bytes are counted for %d batches", total.Load(), len(added))
		}

		from := end - random.Int64N(batchLength*maxBatches+2)
		part := index.Range{From: from, To: from + 1 + random.Int64N(8)}
		expectRecords(t, &c, part, index.Range{From: end - int64(len(added))*batchLength, To: end}, offsets)
	}

	c.tidy(time.Time{})
	if total.Load() != 0 || c.has(end-1) {
		t.Errorf("%d bytes remain after the tailer has stopped", total.Load())
	}
}

// expectRecords reads part of a cache that should cover the range cached.
func expectRecords(t *testing.T, c *tailCache, part, cached index.Range, offsets []int64) {
	t.Helper()
	var got []int64
	next, ok := c.each(part, func(rec *store.Record) bool {
		got = append(got, rec.Offset)
		return true
	})
	if ok != (cached.From <= part.From && part.From < cached.To) {
		t.Fatalf("a cache of %v reports %t for %v", cached, ok, part)
	}

	want := slices.DeleteFunc(slices.Clone(offsets), func(offset int64) bool { return offset < part.From || offset >= part.To })
	if ok && (!slices.Equal(got, want) || next != min(part.To, cached.To)) {
		t.Fatalf("%v of %v: got %v and the offset %d, want %v", part, cached, got, next, want)
	}
	if rec, found := c.get(part.From); found != (ok && slices.Contains(want, part.From)) || (found && rec.Offset != part.From) {
		t.Fatalf("offset %d of %v: got %v, %t", part.From, cached, rec.Position, found)
	}
}
