package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// table holds all results of a run.
type table struct {
	kinds     []peer.Kind
	scenarios []scenario
	outcomes  map[string]map[string][]*outcome // by scenario and broker, one per round
	notes     map[string][]string              // by scenario
	diskRates []float64                        // bytes per second, one per round
	finished  bool
	machine   *machine

	onRocketMQ bool // the tables include RocketMQ's CPU time
	properties int  // mean size, in bytes, of the properties that a node adds to a flood message
}

func newTable(kinds []peer.Kind) *table {
	return &table{kinds: kinds, outcomes: map[string]map[string][]*outcome{}, notes: map[string][]string{}}
}

func (t *table) scenario(s scenario) {
	if _, ok := t.outcomes[s.name]; !ok {
		t.scenarios = append(t.scenarios, s)
		t.outcomes[s.name] = map[string][]*outcome{}
	}
}

func (t *table) add(s scenario, k peer.Kind, o *outcome) {
	t.outcomes[s.name][k.Name] = append(t.outcomes[s.name][k.Name], o)
}

// note adds a note to a scenario, unless the scenario already has that note.
func (t *table) note(s scenario, text string) {
	if !slices.Contains(t.notes[s.name], text) {
		t.notes[s.name] = append(t.notes[s.name], text)
	}
}

// summarize summarizes one figure over all rounds.
func summarize(rounds []*outcome, f func(*outcome) float64) stats.Summary {
	var v []float64
	for _, o := range rounds {
		v = append(v, f(o))
	}
	return stats.Summarize(v)
}

func value(o *outcome) float64       { return o.value }
func perMsg(o *outcome) float64      { return o.perMsg }
func rocketmqMsg(o *outcome) float64 { return o.rocketmq }
func generator(o *outcome) float64   { return o.generator }
func others(o *outcome) float64      { return o.others }
func wakeups(o *outcome) float64     { return o.wakeups }
func anonymous(o *outcome) float64   { return float64(o.anonymous) / (1 << 20) }
func memory(o *outcome) float64      { return float64(o.memory) / (1 << 20) }

func quantile(h func(*outcome) *stats.Histogram, q float64) func(*outcome) float64 {
	return func(o *outcome) float64 { return float64(h(o).Quantile(q)) / float64(time.Microsecond) }
}

func latencyOf(o *outcome) *stats.Histogram { return &o.latency }
func ackOf(o *outcome) *stats.Histogram     { return &o.ack }
func behindOf(o *outcome) *stats.Histogram  { return &o.behind }

// faultsOf returns the total faults of all rounds.
func faultsOf(rounds []*outcome) (f load.Faults) {
	for _, o := range rounds {
		f.Add(o.faults)
	}
	return f
}

func faultText(f load.Faults) string {
	var s []string
	add := func(n uint64, what string) {
		if n > 0 {
			s = append(s, fmt.Sprintf("%d %s", n, what))
		}
	}
	add(f.Lost, "lost")
	add(f.Duplicates, "duplicated")
	add(f.Reordered, "out of order")
	add(f.Damaged, "invalid")
	add(f.Unanswered, "acknowledgments unexpected or missing")
	if len(s) == 0 {
		return ""
	}
	return " " + strings.Join(s, ", ")
}

// count formats an integer with thousands separators.
func count(n int) string {
	if n < 100 {
		return strconv.Itoa(n)
	}
	return number(float64(n))
}

// number formats v with two decimals below 10, one below 100, and thousands separators above that.
func number(v float64) string {
	switch {
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	s := fmt.Sprintf("%.0f", v)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// numberOrDash formats v, or returns a dash if v is 0.
func numberOrDash(v float64) string {
	if v == 0 {
		return "-"
	}
	return number(v)
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
