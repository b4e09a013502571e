package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/chart"
)

// chartsDir is the directory for the charts, relative to RESULTS.md.
const chartsDir = "charts"

// group is a set of scenarios that share a chart.
type group struct {
	file      string
	title     string
	value     string
	figure    func(*outcome) float64
	scenarios []string
}

func groups() []group {
	return []group{
		{
			"devices.svg", "Devices and backends at QoS 1 (higher is better)", perSecond.name, value,
			[]string{"devices", "devices-group", "devices-tls", "backend-4k"},
		},
		{
			"qos0.svg", "QoS 0 throughput (higher is better)", perSecond.name, value,
			[]string{"qos0-1to1", "qos0-4to4", "fanout", "fanin-qos0", "filters", "retained"},
		},
		{
			"qos1.svg", "QoS 1 and 2 throughput (higher is better)", perSecond.name, value,
			[]string{"qos1-1to1", "qos1-4to4", "fanin-qos1", "qos2-1to1", "qos2-4to4", "offline"},
		},
		{
			"tail.svg", "99th percentile delivery latency (lower is better)", "p99 µs", quantile(latencyOf, 0.99),
			[]string{"rate-qos0", "rate-qos1"},
		},
		{"cost.svg", "CPU time per message at a fixed rate (lower is better)", "µs", perMsg, []string{"rate-qos0", "rate-qos1"}},
		{"connects.svg", "Connect and subscribe rates (higher is better)", "per second", value, []string{"storm", "subscribe"}},
		{"memory.svg", "Memory per connection and per retained message (lower is better)", kib.name, value, []string{"idle", "kept"}},
	}
}

// measuredScenarios returns the scenarios of g that have results.
func (t *table) measuredScenarios(g group) []scenario {
	return slices.DeleteFunc(slices.Clone(t.scenarios), func(s scenario) bool {
		return !slices.Contains(g.scenarios, s.name) || len(t.outcomes[s.name]) == 0
	})
}

// charts draws a chart for each group that has results, and returns them by file name.
func (t *table) charts() (map[string][]byte, error) {
	all := map[string][]byte{}
	for _, g := range groups() {
		scenarios := t.measuredScenarios(g)
		if len(scenarios) == 0 {
			continue
		}
		bars := &chart.Bars{Chart: chart.Chart{Title: g.title, Value: g.value}}
		for _, s := range scenarios {
			bars.Groups = append(bars.Groups, s.title)
		}
		for i, k := range t.kinds {
			row := chart.Series{Name: k.Name, Color: i}
			for _, s := range scenarios {
				rounds := t.outcomes[s.name][k.Name]
				// A broker that fails to reach the target rate gets no bar. Its latency grows with
				// the length of the run and would dwarf the other bars.
				if slices.ContainsFunc(rounds, func(o *outcome) bool { return o.missedRate }) {
					rounds = nil
				}
				row.Values = append(row.Values, summarize(rounds, g.figure).Median)
			}
			if slices.Max(row.Values) > 0 {
				bars.Series = append(bars.Series, row)
			}
		}
		svg, err := bars.SVG()
		if err != nil {
			return nil, fmt.Errorf("chart %s: %w", g.file, err)
		}
		all[g.file] = svg
	}
	return all, nil
}

func writeChartLinks(b *strings.Builder, t *table) {
	b.WriteString("\n")
	for _, g := range groups() {
		if len(t.measuredScenarios(g)) > 0 {
			fmt.Fprintf(b, "![%s](%s/%s)\n", g.title, chartsDir, g.file)
		}
	}
}
