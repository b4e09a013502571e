// Package stats provides an allocation-free latency histogram and a summary of several benchmark
// rounds.
package stats

import (
	"math/bits"
	"time"
)

const (
	subBits = 6 // 64 buckets per power of two give a precision of 1.6%
	steps   = 1 << subBits
	buckets = (64 - subBits) * steps
)

// Histogram is a histogram of durations. It takes 29 KiB, and the zero value is ready to use.
type Histogram struct {
	counts [buckets]uint64
	n      uint64
	max    int64
}

// Add records d. A negative duration counts as 0.
func (h *Histogram) Add(d time.Duration) {
	v := max(int64(d), 0)
	h.counts[bucket(uint64(v))]++
	h.n++
	h.max = max(h.max, v)
}

// Reset empties the histogram.
func (h *Histogram) Reset() { *h = Histogram{} }

// N returns the number of recorded durations.
func (h *Histogram) N() uint64 { return h.n }

// Max returns the longest recorded duration.
func (h *Histogram) Max() time.Duration { return time.Duration(h.max) }

// Quantile returns the q-quantile for 0 < q <= 1, or 0 if the histogram is empty.
func (h *Histogram) Quantile(q float64) time.Duration {
	want := uint64(q * float64(h.n))
	if float64(want) < q*float64(h.n) {
		want++
	}
	var seen uint64
	for i, c := range h.counts {
		seen += c
		if c > 0 && seen >= want {
			return time.Duration(min(int64(upper(i)), h.max))
		}
	}
	return h.Max()
}

// bucket returns the index of the bucket for v. Each value below 2*steps has its own bucket. Above
// that, each power of two is divided into steps buckets.
func bucket(v uint64) int {
	shift := max(bits.Len64(v)-subBits-1, 0)
	return shift*steps + int(v>>shift)
}

// upper returns the largest value in bucket i.
func upper(i int) uint64 {
	if i < 2*steps {
		return uint64(i)
	}
	shift := i/steps - 1
	return (uint64(i%steps+steps)+1)<<shift - 1
}
