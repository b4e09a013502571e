package main

import (
	"testing"
	"time"
)

// The idle cost is subtracted for the whole duration of a sample, and noise cannot make a cost
// negative.
func TestCostPerEvent(t *testing.T) {
	idle := sample{took: 10 * time.Second, costs: []float64{160, 0, 1000, 50}}
	s := sample{events: 100, took: 2 * time.Second, costs: []float64{322, 200, 123_660, 5}}
	r := row{target: onRocketMQ, what: "event", values: s.perEvent(idle.perSecond())}
	if got, want := r.String(), "| rocketmq | event | 2.9 | 2 | 1,235 | 0 |"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
