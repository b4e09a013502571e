package model

import (
	"slices"
	"time"
)

// An instant is a time on the fake clock, counted from the start of a run. The clock advances only
// when every goroutine is idle, so events at the same instant are concurrent.
type instant = time.Duration

// never is later than the end of any run, and small enough that adding to it does not overflow.
const never instant = 1 << 60

// A span is an interval that includes both ends.
type span struct{ from, to instant }

func at(t instant) span    { return span{t, t} }
func since(t instant) span { return span{t, never} }

func (s span) overlaps(o span) bool { return s.from <= o.to && o.from <= s.to }

// surrounds reports whether s begins before o and ends after it, without a race at either end.
func (s span) surrounds(o span) bool { return s.from < o.from && o.to < s.to }

func (s span) shift(d time.Duration) span { return span{s.from + d, s.to + d} }
func (s span) widen(d time.Duration) span { return span{s.from - d, s.to + d} }

// end ends s at t, unless it has already ended.
func (s *span) end(t instant) { s.to = min(s.to, t) }

// spans is a set of instants. Its elements may overlap.
type spans []span

func (all spans) overlaps(s span) bool { return slices.ContainsFunc(all, s.overlaps) }

func (all spans) end(t instant) {
	for i := range all {
		all[i].end(t)
	}
}

// afterGap returns the end of the first interval of length d that begins at or after t and is
// outside the set. The result is at least never if there is no such interval.
func (all spans) afterGap(t instant, d time.Duration) instant {
	for {
		i := slices.IndexFunc(all, span{t, t + d}.overlaps)
		if i < 0 {
			return t + d
		}
		t = all[i].to + 1
	}
}

// extend returns a copy in which each span lasts longer.
func (all spans) extend(d time.Duration) (longer spans) {
	for _, s := range all {
		longer = append(longer, span{s.from, s.to + d})
	}
	return longer
}

func (all spans) intersect(others spans) (common spans) {
	for _, s := range all {
		for _, other := range where(others, s.overlaps) {
			common = append(common, span{max(s.from, other.from), min(s.to, other.to)})
		}
	}
	return common
}

// gapBefore returns the end of the last interval of length d that ends at or before t and is
// outside the set.
func (all spans) gapBefore(t instant, d time.Duration) instant {
	for {
		i := slices.IndexFunc(all, span{t - d, t}.overlaps)
		if i < 0 {
			return t
		}
		t = all[i].from - 1
	}
}
