package admin

import "time"

const (
	finePoints    = 360
	finePerCoarse = 6 // the number of 10-second points that are averaged into one per-minute point
	coarsePoints  = 1440
)

// timeline holds the last hour and the last day of several series. The zero value is empty.
type timeline struct {
	fine   points // one point per RecordInterval
	coarse points // one point per minute
	sums   []float64
	summed int
}

// add appends one value for each series.
func (t *timeline) add(at time.Time, values []float64) {
	t.fine.put(finePoints, at, values)
	if t.sums == nil {
		t.sums = make([]float64, len(values))
	}
	for i, v := range values {
		t.sums[i] += v / finePerCoarse
	}

	t.summed++
	if t.summed == finePerCoarse {
		t.coarse.put(coarsePoints, at, t.sums)
		clear(t.sums)
		t.summed = 0
	}
}

// read returns a copy of the last hour or the last day of all count series.
func (t *timeline) read(day bool, count int, name func(series int) string) Series {
	p := &t.fine
	if day {
		p = &t.coarse
	}

	out := Series{Times: append([]int64{}, p.times...), Values: map[string][]float32{}}
	for i := range count {
		values := make([]float32, len(p.times))
		for j := range values {
			values[j] = p.values[j*count+i]
		}
		out.Values[name(i)] = values
	}
	return out
}

// points holds the values of all series over time, oldest first.
type points struct {
	times  []int64 // Unix seconds
	values []float32
}

// put adds a point. At the capacity, it drops the oldest one.
func (p *points) put(capacity int, at time.Time, values []float64) {
	// shifting is cheap, because the slices are short and points are added rarely
	if len(p.times) == capacity {
		p.times = append(p.times[:0], p.times[1:]...)
		p.values = append(p.values[:0], p.values[len(values):]...)
	}
	p.times = append(p.times, at.Unix())
	for _, v := range values {
		p.values = append(p.values, float32(v))
	}
}
