package local

import (
	"iter"
	"sort"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// tailCache holds the newest records in their encoded form, for the indexer, for readers near the
// end of the log, and for Get of in-flight messages.
//
// Small records are packed into slabs. An evicted slab is reused unless a reader has seen it, so
// readers need no copies, and a log whose subscribers keep up allocates nothing.
type tailCache struct {
	limit    int64
	pressure *memory.Pressure

	mu      sync.Mutex // guards the following fields and cacheSlab.shared
	pieces  []piece    // oldest first, with contiguous offsets, after the evicted ones
	evicted int
	bytes   int64
	filling *cacheSlab
	oldest  *cacheSlab // of the last evicted piece that had one
	lent    bool       // the indexer is reading the pieces from lentAt on
	lentAt  int64
}

const (
	// A reader that lags by more than recentTime reads whole pages from the file system's cache,
	// which costs little more. Beyond minRecentBytes, the cache therefore grows only with the rate
	// of messages.
	recentTime     = 500 * time.Millisecond
	minRecentBytes = 1 << 20

	// pieceRecords limits the records that a lookup has to skip.
	pieceRecords = 32
	// cacheChunk is the maximum number of pieces that a reader gets at once.
	cacheChunk = 64
)

type cacheSlab struct {
	data   []byte
	shared bool // a reader may refer to data
}

var cacheSlabs = sync.Pool{New: func() any { return &cacheSlab{data: make([]byte, 0, slabSize)} }}

// piece is a sequence of records that are adjacent in memory.
type piece struct {
	first, next int64
	data        []byte
	slab        *cacheSlab // nil for a large record
	since       time.Time
}

// records iterates over the records in the range [from, to). It decodes each header into h.
func (p *piece) records(h *header, from, to int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for b := p.data; len(b) > 0; b = b[h.size():] {
			h.decode(b)
			if h.offset >= to || (h.offset >= from && !yield(b[:h.size()])) {
				return
			}
		}
	}
}

// add caches the records of a committed batch.
func (c *tailCache) add(b *batch) {
	if c.limit < 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += int64(b.size)
	c.evictLocked(b.since) // first, so that the newest batch always stays
	for i := range b.items {
		rec, offset := b.items[i].rec, b.first+int64(i)
		var slab *cacheSlab
		if len(rec) <= maxSlabRecord {
			slab, rec = c.copyLocked(rec)
		}
		if n := len(c.pieces); n > c.evicted && slab != nil && c.pieces[n-1].slab == slab && offset%pieceRecords != 0 {
			p := &c.pieces[n-1]
			p.next, p.data = offset+1, p.data[:len(p.data)+len(rec)]
		} else {
			c.pieces = append(c.pieces, piece{first: offset, next: offset + 1, data: rec, slab: slab, since: b.since})
		}
	}
}

func (c *tailCache) copyLocked(rec []byte) (*cacheSlab, []byte) {
	if c.filling == nil || len(c.filling.data)+len(rec) > slabSize {
		c.filling = cacheSlabs.Get().(*cacheSlab)
	}
	s, at := c.filling, len(c.filling.data)
	s.data = append(s.data, rec...)
	return s, s.data[at:]
}

func (c *tailCache) evictLocked(now time.Time) {
	for limit := c.pressure.CacheLimit(c.limit); c.evicted < len(c.pieces); c.evicted++ {
		p := &c.pieces[c.evicted]
		if c.bytes <= limit && (c.bytes <= minRecentBytes || now.Sub(p.since) <= recentTime) {
			break
		}
		// Slabs are filled in order, so the first piece of one slab proves that the previous slab
		// has none left.
		if s := c.oldest; p.slab != nil && p.slab != s {
			c.oldest = p.slab
			if s != nil && !s.shared && (!c.lent || p.first <= c.lentAt) {
				s.data = s.data[:0]
				cacheSlabs.Put(s)
			}
		}
		c.bytes -= int64(len(p.data))
		*p = piece{}
	}
	if c.evicted > len(c.pieces)/2 {
		n := copy(c.pieces, c.pieces[c.evicted:])
		clear(c.pieces[n:])
		c.pieces, c.evicted = c.pieces[:n], 0
	}
}

// findLocked appends to dst the pieces that overlap the range [from, to), up to its capacity. It
// appends none if the cache does not have the first offset.
func (c *tailCache) findLocked(dst []piece, from, to int64) []piece {
	live := c.pieces[c.evicted:]
	if len(live) == 0 || from < live[0].first {
		return dst
	}
	live = live[sort.Search(len(live), func(i int) bool { return live[i].next > from }):]
	for ; len(live) > 0 && len(dst) < cap(dst) && live[0].first < to; live = live[1:] {
		dst = append(dst, live[0])
	}
	return dst
}

// share is findLocked for a reader. The bytes of the pieces never change afterward.
func (c *tailCache) share(dst []piece, from, to int64) []piece {
	c.mu.Lock()
	defer c.mu.Unlock()
	dst = c.findLocked(dst, from, to)
	for i := range dst {
		if s := dst[i].slab; s != nil {
			s.shared = true
		}
	}
	return dst
}

// borrow is findLocked for the indexer. The pieces are valid until it calls giveBack.
func (c *tailCache) borrow(dst []piece, from, to int64) []piece {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lent, c.lentAt = true, from
	return c.findLocked(dst, from, to)
}

func (c *tailCache) giveBack() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lent = false
}

// has reports whether the cache reaches back to offset.
func (c *tailCache) has(offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted < len(c.pieces) && offset >= c.pieces[c.evicted].first
}

// get returns the message at offset, or false if the cache has no message there.
func (c *tailCache) get(offset int64) (rec store.Record, found bool) {
	var h header
	for _, p := range c.share(make([]piece, 0, 1), offset, offset+1) {
		for encoded := range p.records(&h, offset, offset+1) {
			found = h.kind == kindMessage
			if found {
				decodeMessage(&rec, &h, encoded[recordHeader:])
			}
		}
	}
	return rec, found
}
