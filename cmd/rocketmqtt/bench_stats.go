package main

import (
	"encoding/binary"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// receiver tracks the messages that one subscriber has received.
type receiver struct {
	l         *benchRun
	sequences []sequence // one per publisher; only the session's goroutine uses it

	distinct, duplicates, late atomic.Int64
	latency                    histogram
}

// sequence is a bitmap of the sequence numbers received from one publisher.
type sequence struct {
	bits []uint64
	next uint64 // highest number received, plus one
}

// add records the sequence number n. It reports whether n is new, and whether n is late, meaning
// that it does not exceed the highest number received so far.
func (s *sequence) add(n uint64) (isNew, late bool) {
	for uint64(len(s.bits)) <= n/64 {
		s.bits = append(s.bits, 0)
	}
	isNew = s.bits[n/64]>>(n%64)&1 == 0
	s.bits[n/64] |= 1 << (n % 64)
	late = n < s.next
	s.next = max(s.next, n+1)
	return isNew, late
}

// add implements tools.ClientOptions.Received.
func (s *receiver) add(m *mqtt.Publish) {
	if len(m.Payload) < benchHeader {
		return // not a message from this benchmark
	}
	from, n := binary.LittleEndian.Uint32(m.Payload), binary.LittleEndian.Uint64(m.Payload[4:])
	sent := scheduledTime(m)
	if int64(from) >= int64(len(s.sequences)) || n > s.sequences[from].next+1<<24 {
		return // not a message from this benchmark
	}
	isNew, late := s.sequences[from].add(n)
	if !isNew {
		s.duplicates.Add(1)
		return
	}
	if late {
		s.late.Add(1)
	}
	s.latency.add(time.Since(s.l.began) - sent)
	s.distinct.Add(1)
}

// histogram records durations in nanoseconds with a relative error of at most 2%. It has 64 buckets
// for each power of two.
type histogram struct {
	counts  [64 * 58]atomic.Int64
	maximum atomic.Int64
}

const histogramSteps = 6 // log2 of the buckets per power of two

func (h *histogram) add(d time.Duration) {
	n := max(int64(d), 0)
	for longest := h.maximum.Load(); n > longest && !h.maximum.CompareAndSwap(longest, n); longest = h.maximum.Load() {
	}
	h.counts[bucketOf(n)].Add(1)
}

func bucketOf(n int64) int {
	shift := max(bits.Len64(uint64(n))-histogramSteps-1, 0) //nolint:gosec // n is never negative
	return shift<<histogramSteps + int(n>>shift)
}

// bucketMax returns the longest duration that falls into a bucket.
func bucketMax(bucket int) time.Duration {
	shift := max(bucket>>histogramSteps-1, 0)
	return time.Duration(int64(bucket-shift<<histogramSteps+1)<<shift - 1)
}

func (h *histogram) merge(other *histogram) {
	for i := range h.counts {
		h.counts[i].Add(other.counts[i].Load())
	}
	h.maximum.Store(max(h.maximum.Load(), other.maximum.Load()))
}

// percentiles holds latency percentiles in milliseconds.
type percentiles struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99.9"`
	Max  float64 `json:"max"`
}

func (h *histogram) percentiles() percentiles {
	var all int64
	for i := range h.counts {
		all += h.counts[i].Load()
	}
	longest := time.Duration(h.maximum.Load())
	at := func(part float64) float64 {
		remaining := int64(part * float64(all))
		for i := range h.counts {
			remaining -= h.counts[i].Load()
			if remaining < 0 {
				return milliseconds(min(bucketMax(i), longest))
			}
		}
		return milliseconds(longest)
	}
	return percentiles{at(0.5), at(0.9), at(0.99), at(0.999), milliseconds(longest)}
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
