package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// figure selects one value of an outcome.
type figure struct {
	name string // empty for the scenario's main result
	unit unit
	of   func(*outcome) float64
}

// latencyP999 returns the 99.9th percentile of the delivery latency, in µs.
func latencyP999(o *outcome) float64 {
	return float64(o.latency.Quantile(0.999)) / float64(time.Microsecond)
}

// goal is a target for the median of one of rocketmqtt's figures. If the field other names a
// broker, the target is that broker's median in the same run, multiplied by the field limit.
// Otherwise the target is the limit itself.
type goal struct {
	scenario string
	ours     string
	figure   figure
	limit    float64
	other    string
}

func allGoals() []goal {
	const ours, async = peer.Ours, peer.Ours + " async"
	own, cpu, p999 := figure{of: value}, figure{"CPU", micros, perMsg}, figure{"99.9th percentile", micros, latencyP999}
	return []goal{
		{"rate-qos1", async, cpu, 1.2, "mosquitto"},
		{"rate-qos1", ours, cpu, 1.3, "floor"},
		{"rate-qos1", ours, own, 2, "floor"},
		{"qos1-4to4", async, own, 1, "FlashMQ"},
		{"qos1-4to4", async, p999, 10_000, ""},
		{"fanin-qos1", async, own, 1, "FlashMQ"},
		{"fanin-qos1", async, p999, 10_000, ""},
		{"qos1-4to4", ours, own, 0.7, "floor"},
		{"qos2-1to1", ours, own, 1, "rumqttd"},
		{"idle", ours, own, 2, "mosquitto"},
		{"qos0-1to1", ours, own, 1.5, "mochi"},
		{"qos1-4to4", ours, own, 1, "mosquitto"},
		{"fanout", ours, own, 1, "NATS"},
		{"filters", ours, own, 1, "NATS"},
		{"retained", ours, own, 1, "NATS"},
		{"offline", ours, own, 1, "NATS"},
		{"storm", ours, own, 1.2, "mosquitto"},
		{"subscribe", ours, own, 1.2, "mosquitto"},
		// These absolute targets assume a machine with two cores.
		{"rate-qos1", ours, own, 1000, ""},
		{"rate-qos1", ours, cpu, 120, ""},
		{"rate-qos1", async, cpu, 80, ""},
		{"qos2-1to1", ours, own, 150_000, ""},
		{"qos2-1to1", async, own, 250_000, ""},
		{"idle", ours, own, 2, ""},
		{"kept", ours, own, 0.25, ""},
		{"start", ours, own, 15, ""},
	}
}

// isInGoal reports whether the given broker's result in the given scenario is part of a goal that
// compares two brokers.
func isInGoal(scenario, broker string) bool {
	return slices.ContainsFunc(allGoals(), func(g goal) bool {
		return g.scenario == scenario && g.other != "" && (g.ours == broker || g.other == broker)
	})
}

// row returns the goal's row in the Markdown table, or "" if the goal was not measured.
func (g *goal) row(t *table) string {
	median := func(broker string) float64 { return summarize(t.outcomes[g.scenario][broker], g.figure.of).Median }
	s, _ := t.median(g.scenario, g.ours)
	title, unit, result, wanted := s.title, s.unit, median(g.ours), g.limit
	if g.ours != peer.Ours {
		title += ", without fsync"
	}
	if g.figure.name != "" {
		title, unit = title+", "+g.figure.name, g.figure.unit
	}
	if g.other != "" {
		wanted *= median(g.other)
		title += fmt.Sprintf(": %v x %s", g.limit, g.other)
	}
	if result == 0 || wanted == 0 {
		return ""
	}
	side, met := "least", result >= wanted
	if unit.lowerIsBetter {
		side, met = "most", result <= wanted
	}
	return fmt.Sprintf("| %s | at %s %s %s | %s | %s |\n", title, side, number(wanted), unit.name, number(result), yesOrNo(met))
}

// maxSyncOverhead is the most by which the latency of a durable PUBACK may exceed that of an
// fdatasync.
const maxSyncOverhead = 300 * time.Microsecond

// writeGoals writes the table that shows which goals are met.
func writeGoals(b *strings.Builder, t *table, m *machine) {
	b.WriteString("\n## Goals\n\n| goal | target | result | met |\n| --- | --- | --- | --- |\n")
	for _, g := range allGoals() {
		b.WriteString(g.row(t))
	}
	if s, ours := t.median("puback", peer.Ours); ours > 0 {
		limit := float64(m.fsync.Quantile(0.5)+maxSyncOverhead) / float64(time.Microsecond)
		fmt.Fprintf(b, "| %s: fdatasync plus %s | at most %s µs | %s µs | %s |\n",
			s.title, maxSyncOverhead, number(limit), number(ours), yesOrNo(ours <= limit))
	}
}

func yesOrNo(b bool) string {
	if b {
		return "yes"
	}
	return "**no**"
}

// median returns the named scenario and the broker's median result in it, or 0 if there is no
// result.
func (t *table) median(name, broker string) (scenario, float64) {
	for _, s := range t.scenarios {
		if s.name == name {
			return s, summarize(t.outcomes[name][broker], value).Median
		}
	}
	return scenario{}, 0
}
