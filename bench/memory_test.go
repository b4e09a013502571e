package main

import (
	"testing"
)

func TestSettle(t *testing.T) {
	check := func(wantSamples int64, size func(i int64) int64) {
		t.Helper()
		var samples int64
		got, err := settle(0, func() (int64, error) {
			samples++
			return size(samples - 1), nil
		})
		if err != nil || samples != wantSamples || got != size(samples-1) {
			t.Errorf("got %d after %d samples, want %d samples: %v", got, samples, wantSamples, err)
		}
	}
	check(settleSamples, func(i int64) int64 { return 1000 + i%2 })
	check(20+settleSamples, func(i int64) int64 { return 1000 + 100*min(i, 20) })
	check(5+settleSamples, func(i int64) int64 { return 1000 - 100*min(i, 5) })
	check(maxSettleSamples, func(i int64) int64 { return 1000 + 5*i })
}
