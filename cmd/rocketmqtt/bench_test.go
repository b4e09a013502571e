package main

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"
)

// For any ratio of publishers to subscribers, every subscriber receives its messages and the totals
// add up.
func TestBench(t *testing.T) {
	to := startBroker(t, nil)
	for name, c := range map[string]struct {
		args           []string
		sent, received int64 // expected totals; 0 accepts any positive number
	}{
		"one to one":        {[]string{"--pub", "3", "--sub", "3", "--rate", "50"}, 75, 75},
		"fewer subscribers": {[]string{"--pub", "5", "--sub", "2", "--rate", "50", "-q", "2"}, 125, 125},
		"more subscribers":  {[]string{"--pub", "2", "--sub", "5", "--rate", "50", "-q", "1"}, 50, 125},
		"closed loop":       {[]string{"--size", "200"}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			code, out, stderr := run(t, append(append([]string{"bench", "--time", "0.5", "--json"}, c.args...), to...)...)
			var r benchResult
			if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 {
				t.Fatalf("exit status %d: %q %s", code, out, stderr)
			}
			if (c.sent != 0 && (r.Sent != c.sent || r.Received != c.received)) || r.Received == 0 ||
				r.Lost+r.Duplicates+r.OutOfOrder+r.Refused != 0 || r.Latency.P50 <= 0 || r.Latency.Max < r.Latency.P99 {
				t.Errorf("got %+v, want %+v", r, c)
			}
		})
	}
	if code, _, stderr := run(t, append([]string{"bench", "--pub", "0"}, to...)...); code != 2 || !strings.Contains(stderr,
		"at least one publisher") {
		t.Errorf("exit status %d: %s", code, stderr)
	}
}

// Duplicates and out-of-order messages are distinguished.
func TestSequence(t *testing.T) {
	var s sequence
	for i, c := range []struct {
		n           uint64
		isNew, late bool
	}{{0, true, false}, {1, true, false}, {1, false, true}, {200, true, false}, {70, true, true}, {70, false, true}, {201, true, false}} {
		if isNew, late := s.add(c.n); isNew != c.isNew || late != c.late {
			t.Errorf("step %d, message %d: new %v, late %v", i, c.n, isNew, late)
		}
	}
}

// Percentiles are accurate to 2% for durations from nanoseconds to years.
func TestHistogram(t *testing.T) {
	for _, unit := range []time.Duration{1, time.Microsecond, time.Second, 1000 * time.Hour} {
		var h histogram
		for i := range 1000 {
			h.add(time.Duration(i+1) * unit)
		}
		got := h.percentiles()
		for part, is := range map[float64]float64{0.5: got.P50, 0.9: got.P90, 0.99: got.P99, 1: got.Max} {
			if want := milliseconds(time.Duration(1000*part) * unit); math.Abs(is-want) > 0.02*want+0.001 {
				t.Errorf("unit %v, quantile %v: got %v ms, want %v", unit, part, is, want)
			}
		}
	}
	if bucketMax(bucketOf(math.MaxInt64)) != math.MaxInt64 {
		t.Error("the maximum duration has no bucket")
	}
}
