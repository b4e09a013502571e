package retained

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

const (
	maxSpans       = 64 // beyond it, two neighbors are merged
	minSpanRecords = 8
)

// volume is an amount of records.
type volume struct {
	records, bytes int64
	originals      int64 // the records that are not rewritten copies
}

func (v *volume) add(o volume) {
	v.records += o.records
	v.bytes += o.bytes
	v.originals += o.originals
}

func (v *volume) size() float64 { return float64(v.bytes + v.records*recordOverhead) }

func (v *volume) scale(factor float64) {
	for _, n := range []*int64{&v.records, &v.bytes, &v.originals} {
		*n = int64(float64(*n) * factor)
	}
}

// span is a range of a queue's offsets, which begins where the previous span ends.
type span struct {
	volume
	end    int64
	stored int64         // store time of its last record, in Unix milliseconds; 0 if unknown
	readAt time.Duration // when that record was read; see Options.Elapsed
}

// history counts the records that a new node would read from one queue. The end of each span is a
// candidate for the next starting point. The counts only steer that choice, and may be estimates.
type history struct {
	from  int64 // where the first span begins
	spans []span
	total volume
	// examined is the result of obsolete when compaction last turned out not to be worthwhile.
	examined int64
}

// add counts a record that has just been read.
func (h *history) add(e *entry, now time.Duration) {
	if n := len(h.spans); n == 0 || (h.spans[n-1].records >= minSpanRecords && h.spans[n-1].end <= e.offset) {
		h.beginSpan(e.stored)
	}
	one := volume{records: 1, bytes: int64(len(e.raw))}
	if !e.rec.rewritten {
		one.originals = 1
	}
	last := &h.spans[len(h.spans)-1]
	last.end, last.stored, last.readAt = e.offset+1, max(last.stored, e.stored), now
	last.add(one)
	h.total.add(one)
}

func (h *history) beginSpan(stored int64) {
	if n := len(h.spans); n > 0 && h.spans[n-1].stored == 0 {
		h.spans[n-1].stored = stored
	}
	if len(h.spans) == maxSpans {
		i := h.leastUsefulEnd()
		h.merge(i, i+1)
	}
	h.spans = append(h.spans, span{})
}

// leastUsefulEnd returns the span that, together with the next one, is smallest compared with all
// records after it. A starting point can then be placed within a fraction of what remains to read.
func (h *history) leastUsefulEnd() (index int) {
	rest, least := h.total.records, math.Inf(1)
	for i := range len(h.spans) - 1 {
		if share := float64(h.spans[i].records+h.spans[i+1].records) / float64(rest); share < least {
			index, least = i, share
		}
		rest -= h.spans[i].records
	}
	return index
}

// merge joins the spans from first to last, inclusive.
func (h *history) merge(first, last int) {
	joined := &h.spans[last]
	for _, s := range h.spans[first:last] {
		joined.add(s.volume)
		joined.stored = max(joined.stored, s.stored)
	}
	h.spans = slices.Delete(h.spans, first, last)
}

// noteIgnored is called after add if the entry prev has overridden the late record e. It rules out
// the starting points from which a node would accept e.
func (h *history) noteIgnored(e, prev *entry) {
	since := prev.stored
	switch {
	case e.rec.Queue != prev.rec.Queue: // The order may depend on any recent record of the topic.
		since = min(since, e.stored-tombstoneTTL)
	case prev.kind() == keyRetained && !prev.expiresBefore(e):
		return // A copy of prev would override e too.
	}

	if first := slices.IndexFunc(h.spans, func(s span) bool { return s.stored >= since }); first >= 0 {
		h.merge(first, len(h.spans)-1)
	}
}

// trim forgets the records below an offset.
func (h *history) trim(offset int64) {
	if offset <= h.from {
		return
	}

	for len(h.spans) > 0 && h.spans[0].end <= offset {
		h.from, h.spans = h.spans[0].end, h.spans[1:]
	}
	if len(h.spans) > 0 {
		first := &h.spans[0]
		first.scale(float64(first.end-offset) / float64(first.end-h.from))
	}
	h.from, h.total, h.examined = offset, sum(h.spans), 0
}

func sum(spans []span) (total volume) {
	for i := range spans {
		total.add(spans[i].volume)
	}
	return total
}

// settled returns the spans after which no late record could be stored any more at the given time.
func (h *history) settled(now time.Duration) []span {
	n := 0
	for n < len(h.spans) && now-h.spans[n].readAt >= tombstoneTTL*time.Millisecond {
		n++
	}
	return h.spans[:n]
}

// obsolete returns a lower bound on the number of settled records that no node needs, given the
// queue's number of retained messages.
func (h *history) obsolete(now time.Duration, messages int64) int64 {
	return max(sum(h.settled(now)).records-messages, 0)
}

// encode stores only the totals, up to the offset next. The ends of the spans would not be safe
// after a rollback, because 0.5 does not maintain them.
func (h *history) encode(next int64) []byte {
	b := make([]byte, 0, 5*binary.MaxVarintLen64)
	for _, n := range []int64{h.from, next, h.total.records, h.total.bytes, h.total.originals} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// loadHistory returns the history of a queue that has just been opened, as one span. b is the
// result of encode, or nil. Each message that 0.5 has read counts as one record of average size.
func loadHistory(b []byte, qu *queue, now time.Duration) history {
	d := view.Decoder{B: b}
	from, counted := d.Int(), d.Int()
	total := volume{records: d.Int(), bytes: d.Int(), originals: d.Int()}
	if d.Err != nil || counted > qu.next {
		from, counted, total = 0, 0, volume{}
	}
	if from >= qu.next {
		return history{from: qu.next}
	}

	messages := qu.next - counted
	total.add(volume{records: messages, bytes: messages * (qu.bytes / max(qu.count, 1)), originals: messages})
	return history{from: from, spans: []span{{volume: total, end: qu.next, readAt: now}}, total: total}
}
