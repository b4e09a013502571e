package index

import (
	"math"
	"slices"
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Range is the offsets from From up to, but not including, To.
type Range struct{ From, To int64 }

// maxSpan is the length of the longest span that has postings. They are 32-bit offsets into it.
const maxSpan = math.MaxUint32

// span is a range of one queue that a memtable or a run covers completely. Each span has its own
// posting lists. Spans never overlap.
type span struct {
	Range
	queue   store.Queue
	number  uint32 // among the spans of its memtable or run
	witness witness

	memtable *memtable // either this or run is set
	run      *run
}

// witness identifies the last record of a span. See Index.Verify.
type witness struct {
	offset int64 // -1 if the span has no record
	sum    uint64
}

// coverage has the spans of each queue, sorted by offset.
type coverage map[store.Queue][]*span

// after returns the first span of q that ends above offset, or nil.
func (c coverage) after(q store.Queue, offset int64) *span {
	spans := c[q]
	if i := sort.Search(len(spans), func(i int) bool { return spans[i].To > offset }); i < len(spans) {
		return spans[i]
	}
	return nil
}

// gap returns the first range from offset on that is not covered. The last gap ends at MaxInt64.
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
