package stats

import "slices"

// Summary summarizes the results of several rounds.
type Summary struct {
	Min, Median, Max float64
	N                int // number of rounds
}

// Summarize returns the summary of values, which it does not modify. For an even count, the median
// is the mean of the two middle values.
func Summarize(values []float64) Summary {
	n := len(values)
	if n == 0 {
		return Summary{}
	}
	v := slices.Sorted(slices.Values(values))
	return Summary{Min: v[0], Median: (v[(n-1)/2] + v[n/2]) / 2, Max: v[n-1], N: n}
}
