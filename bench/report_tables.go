package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

func writeRow(b *strings.Builder, cells ...string) {
	fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | "))
}

func writeHeader(b *strings.Builder, names ...string) {
	writeRow(b, names...)
	writeRow(b, slices.Repeat([]string{"---"}, len(names))...)
}

// writeOverview compares rocketmqtt with the best other broker in each metric of each scenario.
func writeOverview(b *strings.Builder, t *table) {
	b.WriteString("\n## Overview\n\n")
	writeHeader(b, "scenario", "unit", "rocketmqtt", "best other broker", "ratio")
	for _, s := range t.scenarios {
		for _, m := range s.metrics() {
			writeRow(b, t.overviewRow(s, m)...)
		}
	}
}

func (t *table) overviewRow(s scenario, m metric) []string {
	var names []string
	var rivals []stats.Summary
	for _, k := range t.kinds {
		if rounds := t.outcomes[s.name][k.Name]; len(rounds) > 0 && k.Program != peer.Ours && k.Program != "floor" {
			names, rivals = append(names, k.Name), append(rivals, summarize(rounds, m.figure))
		}
	}
	rival := "-"
	if len(rivals) > 0 {
		best := m.bestOf(rivals)
		rival = number(rivals[best].Median) + " (" + names[best] + ")"
	}
	ours := summarize(t.outcomes[s.name][peer.Ours], m.figure)
	return []string{s.title, m.name, numberOrDash(ours.Median), rival, m.ratioCell(ours, rivals...)}
}

func writeScenario(b *strings.Builder, t *table, s scenario) {
	fmt.Fprintf(b, "\n## %s\n\n%s\n\n", s.title, s.about)
	first := true
	for _, k := range t.kinds {
		if len(t.outcomes[s.name][k.Name]) == 0 {
			continue
		}
		names, cells := t.scenarioRow(s, k.Name)
		if first {
			writeHeader(b, names...)
		}
		first = false
		writeRow(b, cells...)
	}

	ours := summarize(t.outcomes[s.name][peer.Ours], value)
	if disk := stats.Summarize(t.diskRates); s.stores > 0 && disk.N > 0 && ours.N > 0 {
		stored := ours.Median * float64(s.stores)
		fmt.Fprintf(b, "\nrocketmqtt stores %s MB/s of payload, which is %s of the disk's own rate. Just before each round, "+
			"a loop that appends 1 MiB and syncs it wrote %s MB/s (%s to %s).\n",
			number(stored/1e6), percent(stored/disk.Median), number(disk.Median/1e6), number(disk.Min/1e6), number(disk.Max/1e6))
	}
	for i, n := range append(t.faultNotes(s), t.notes[s.name]...) {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(b, "- %s\n", n)
	}
}

// faultNotes returns a line for each broker that had faults in the scenario.
func (t *table) faultNotes(s scenario) (notes []string) {
	for _, k := range t.kinds {
		if text := faultText(faultsOf(t.outcomes[s.name][k.Name])); text != "" {
			notes = append(notes, "Faults of "+k.Name+":"+text)
		}
	}
	return notes
}

// scenarioRow returns the column names of a scenario's table, and the cells for one broker.
func (t *table) scenarioRow(s scenario, broker string) (names, cells []string) {
	add := func(name, cell string) { names, cells = append(names, name), append(cells, cell) }
	rounds := t.outcomes[s.name][broker]
	add("broker", broker)
	for _, m := range s.metrics() {
		v := summarize(rounds, m.figure)
		result, ratio := fmt.Sprintf("%s (%s to %s)", number(v.Median), number(v.Min), number(v.Max)), "-"
		if slices.ContainsFunc(rounds, func(o *outcome) bool { return o.missedRate }) {
			result += ", below the target rate"
		}
		if broker != peer.Ours {
			ratio = m.ratioCell(summarize(t.outcomes[s.name][peer.Ours], m.figure), v)
		}
		add(m.name, result)
		add("ratio", ratio)
	}

	if t.onRocketMQ {
		add("CPU µs", numberOrDash(summarize(rounds, perMsg).Median))
		add("RocketMQ CPU µs", numberOrDash(summarize(rounds, rocketmqMsg).Median))
	}
	if s.latency && !s.ackOnly {
		add("delivery p50 / p99 µs", latencyCell(rounds, latencyOf))
	} else if s.latency {
		add("ack p50 / p99 µs", latencyCell(rounds, ackOf))
	}
	return names, cells
}

func latencyCell(rounds []*outcome, h func(*outcome) *stats.Histogram) string {
	return numberOrDash(summarize(rounds, quantile(h, 0.5)).Median) + " / " + numberOrDash(summarize(rounds, quantile(h, 0.99)).Median)
}
