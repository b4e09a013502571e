package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// figure is one number of an outcome.
type figure struct {
	name string // empty for the scenario's own
	unit unit
	of   func(*outcome) float64
}

// tail is the 99.9th percentile of delivery, in µs.
func tail(o *outcome) float64 { return float64(o.latency.Quantile(0.999)) / float64(time.Microsecond) }

// goal is what the median of one of our figures must reach: limit times that of another broker in the
// same run, or the limit itself if there is no other.
type goal struct {
	scenario string
	ours     string
	figure   figure
	limit    float64
	other    string
}

func allGoals() []goal {
	const ours, async = peer.Ours, peer.Ours + " async"
	own, cpu, p999 := figure{of: value}, figure{"CPU", micros, perMsg}, figure{"99.9th percentile", micros, tail}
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
		// These were set for a machine with two cores.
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

// row returns the goal's row of the table, or "" if it was not measured.
func (g *goal) row(t *table) string {
	median := func(broker string) float64 { return of(t.outcomes[g.scenario][broker], g.figure.of).Median }
	s, _ := t.median(g.scenario, g.ours)
	title, unit, here, wanted := s.title, s.unit, median(g.ours), g.limit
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
	if here == 0 || wanted == 0 {
		return ""
	}
	side, holds := "least", here >= wanted
	if unit.smaller {
		side, holds = "most", here <= wanted
	}
	return fmt.Sprintf("| %s | at %s %s %s | %s | %s |\n", title, side, number(wanted), unit.name, number(here), yes(holds))
}

// overSync is what a durable PUBACK may take beyond what the disk takes.
const overSync = 300 * time.Microsecond

// goals says which hold.
func goals(b *strings.Builder, t *table, m *machine) {
	b.WriteString("\n## Goals\n\n| goal | wanted | here | holds |\n| --- | --- | --- | --- |\n")
	for _, g := range allGoals() {
		b.WriteString(g.row(t))
	}
	if s, ours := t.median("puback", peer.Ours); ours > 0 {
		most := float64(m.fsync.Quantile(0.5)+overSync) / float64(time.Microsecond)
		fmt.Fprintf(b, "| %s: at most fdatasync and %s | %s µs | %s µs | %s |\n", s.title, overSync, number(most), number(ours), yes(ours <= most))
	}
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "**no**"
}

// median is the figure of a broker; 0: it has none.
func (t *table) median(name, broker string) (scenario, float64) {
	for _, s := range t.scenarios {
		if s.name == name {
			return s, of(t.outcomes[name][broker], value).Median
		}
	}
	return scenario{}, 0
}
