package main

import (
	"strings"
	"testing"
	"time"
)

// The idle cost is subtracted for the whole duration of a sample, and noise cannot make a cost
// negative.
func TestCostPerEvent(t *testing.T) {
	idle := sample{took: 10 * time.Second, costs: []float64{160, 0, 1000, 50}}
	s := sample{events: 100, took: 2 * time.Second, costs: []float64{322, 200, 123_660, 5}}
	var costs []string
	for _, cost := range s.perEvent(idle.perSecond()) {
		costs = append(costs, rounded(cost))
	}
	if got, want := strings.Join(costs, " "), "2.9 2 1,235 0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
