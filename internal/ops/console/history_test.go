package console

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Charts convert their series to the stated unit, and are left out if the node measures nothing.
func TestCharts(t *testing.T) {
	s := admin.Series{Times: []int64{10, 20}, Values: map[string][]float32{
		"cpu": {0.5, 0.0123456}, "memory": {123_456_789, 45_678_901}, "lag": {123_456, 7}, "syncSeconds": {0, 0.0021},
	}}
	summaries := func(standalone bool) (all []string) {
		for _, c := range append(resourceCharts(s, time.Hour, standalone), chartsOf(s, time.Hour, trafficCharts)...) {
			all = append(all, c.Summary())
		}
		return all
	}
	got := summaries(true)
	for _, want := range []string{
		"CPU: latest 1.23 %, maximum 50 %.", "Resident: latest 43.6 MiB, maximum 118 MiB.", "Lag: latest 7, maximum 123456.",
		"Wait: latest 2.1 ms, maximum 2.1 ms.",
	} {
		if !slices.Contains(got, want) {
			t.Errorf("%q is not in %q", want, got)
		}
	}
	s.Values["memory"] = []float32{0, 0}
	if few := summaries(false); len(few) != len(got)-2 || slices.Contains(few, got[3]) {
		t.Errorf("without CPU, memory and disk: %q", few)
	}
}
