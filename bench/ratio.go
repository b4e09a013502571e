package main

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// unit is the unit of a result. The name of a latency includes its percentile.
type unit struct {
	name          string
	lowerIsBetter bool
}

// costUnit returns a unit in which lower results are better.
func costUnit(name string) unit { return unit{name: name, lowerIsBetter: true} }

var (
	perSecond = unit{name: "deliveries/s"}
	kib       = costUnit("KiB")
)

// metric is a figure by which brokers are compared.
type metric struct {
	unit
	figure func(*outcome) float64
}

// metrics returns the scenario's result, followed by its extra figures.
func (s scenario) metrics() []metric { return append([]metric{{s.unit, value}}, s.extra...) }

func (u unit) better(a, b float64) bool { return a > b != u.lowerIsBetter && a != b }

// ratio formats the ratio of two results. It is above 1 if rocketmqtt's result is better.
func (u unit) ratio(ours, theirs float64) string {
	if ours <= 0 || theirs <= 0 {
		return "-"
	}
	ratio := ours / theirs
	if u.lowerIsBetter {
		ratio = theirs / ours
	}
	if ratio < 0.1 {
		return fmt.Sprintf("%.2g", ratio)
	}
	return number(ratio)
}

// leads reports whether every round of a is better than every round of b. A single round has no
// range, so it is never enough.
func (u unit) leads(a, b stats.Summary) bool {
	return a.N > 1 && b.N > 1 && u.better(a.Min, b.Max) && u.better(a.Max, b.Min)
}

// bestOf returns the index of the best median.
func (u unit) bestOf(results []stats.Summary) (best int) {
	for i, r := range results {
		if u.better(r.Median, results[best].Median) {
			best = i
		}
	}
	return best
}

// ratioCell formats the ratio to the best rival. It calls rocketmqtt ahead if it leads every rival,
// and behind if any rival leads it.
func (u unit) ratioCell(ours stats.Summary, rivals ...stats.Summary) string {
	if ours.N == 0 || len(rivals) == 0 {
		return "-"
	}
	ahead, behind := true, false
	for _, rival := range rivals {
		ahead, behind = ahead && u.leads(ours, rival), behind || u.leads(rival, ours)
	}
	ratio := u.ratio(ours.Median, rivals[u.bestOf(rivals)].Median)
	switch {
	case ahead:
		return ratio + " (ahead)"
	case behind:
		return ratio + " (behind)"
	}
	return ratio + " (no lead)"
}
