package index

import (
	"math"
	"slices"
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Range is the half-open range of offsets [From, To).
type Range struct{ From, To int64 }

// maxSpan is the maximum length of a span with postings, because postings are 32-bit offsets into
// their span.
const maxSpan = math.MaxUint32

// span is a range of one queue that a memtable or a run covers completely. Each span has its own
// posting lists. Spans never overlap.
type span struct {
	Range
	queue   store.Queue
	number  uint32 // index among the spans of its memtable or run
	witness witness

	memtable *memtable // exactly one of memtable and run is set
	run      *run
}

// witness identifies the last record of a span. See Index.Verify.
type witness struct {
	offset int64 // -1 if the span has no record
	sum    uint64
}

// coverage holds the spans of each queue, sorted by offset.
type coverage map[store.Queue][]*span

// after returns the first span of q that ends above offset, or nil.
func (c coverage) after(q store.Queue, offset int64) *span {
	spans := c[q]
	if i := sort.Search(len(spans), func(i int) bool { return spans[i].To > offset }); i < len(spans) {
		return spans[i]
	}
	return nil
}

// gap returns the first range at or after offset that the index does not cover. The last gap ends
// at MaxInt64.
func (c coverage) gap(q store.Queue, offset int64) Range {
	for {
		s := c.after(q, offset)
		switch {
		case s == nil:
			return Range{offset, math.MaxInt64}
		case s.From > offset:
			return Range{offset, s.From}
		}
		offset = s.To
	}
}

func (c coverage) overlaps(s *span) bool {
	next := c.after(s.queue, s.From)
	return next != nil && next.From < s.To
}

func (c coverage) insert(all ...*span) {
	for _, s := range all {
		spans := c[s.queue]
		i := sort.Search(len(spans), func(i int) bool { return spans[i].From > s.From })
		c[s.queue] = slices.Insert(spans, i, s)
	}
}

func (c coverage) remove(all []*span) {
	for _, s := range all {
		if spans := slices.DeleteFunc(c[s.queue], func(o *span) bool { return o == s }); len(spans) > 0 {
			c[s.queue] = spans
		} else {
			delete(c, s.queue)
		}
	}
}
