package local

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The cache reuses its slabs, but never one that a reader or the indexer still refers to.
func TestTailCacheKeepsWhatItGaveOut(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	c, b, next := tailCache{limit: 3 * slabSize}, new(batch), int64(0)
	payloadOf := func(offset int64) []byte { return bytes.Repeat([]byte{byte(offset)}, int(offset*997%5000)) }
	check := func(pieces []piece) {
		var h header
		for _, p := range pieces {
			want := p.first
			for rec := range p.records(&h, 0, next) {
				got := appendOwnMessage(nil, &h, rec[recordHeader:])[0]
				if got.Offset == want && bytes.Equal(got.Payload, payloadOf(want)) {
					want++
				}
			}
			if want != p.next {
				t.Fatalf("offset %d was overwritten", want)
			}
		}
	}
	var shared, borrowed []piece
	for range 500 {
		b.reset()
		b.first = next
		for range 1 + rng.IntN(10) {
			m := store.Message{Topic: "t", QoS: 1, Payload: payloadOf(next)}
			f := layOutMessage(&m)
			rec := b.allocate(int(f.h.size()))
			f.h.offset, next = next, next+1
			f.write(rec, &m, 0)
			b.add(rec, nil, 0)
		}
		c.add(b)
		if c.bytes > c.limit || !c.has(b.first) {
			t.Fatalf("the cache has %d bytes, and the newest batch: %v", c.bytes, c.has(b.first))
		}
		from := next - 1 - rng.Int64N(60)
		switch rng.IntN(40) {
		case 0:
			shared = append(shared, c.share(make([]piece, 0, 4), from, next)...)
		case 1:
			check(borrowed)
			borrowed = c.borrow(make([]piece, 0, 8), from, next)
		case 2:
			check(borrowed)
			borrowed = nil
			c.giveBack()
		}
	}
	check(shared)
}

// The cache is as large as its limit only while messages arrive fast and memory is not short.
func TestTailCacheSize(t *testing.T) {
	const limit, batchBytes = 16 << 20, 64 << 10
	items := []item{{rec: make([]byte, batchBytes)}}
	for _, c := range []struct {
		interval time.Duration
		level    memory.Level
		want     int64
	}{
		{time.Millisecond, memory.Normal, limit},
		{time.Millisecond, memory.Shrink, limit / 4},
		{time.Second, memory.Normal, minRecentBytes},
	} {
		r := tailCache{limit: limit, pressure: new(memory.Pressure)}
		r.pressure.Set(c.level)
		for i := range int64(2 * limit / batchBytes) {
			r.add(&batch{first: i, items: items, size: batchBytes, since: time.Time{}.Add(time.Duration(i) * c.interval)})
		}
		if r.bytes > c.want || r.bytes < c.want-2*batchBytes {
			t.Errorf("a batch every %s at level %d: %d bytes, want %d", c.interval, c.level, r.bytes, c.want)
		}
	}
}
