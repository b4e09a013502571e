package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestCapacity runs the command against the real broker, as a user would. The generated page must
// have figures and a chart for every growth experiment.
func TestCapacity(t *testing.T) {
	out := filepath.Join(t.TempDir(), "CAPACITY.md")
	if err := compare(options{
		quick: true, grow: true, measure: 200 * time.Millisecond, out: out, dir: t.TempDir(), module: ".",
	}); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range growths() {
		row := "\n| " + count(g.steps[1]) + " | "
		_, section, _ := strings.Cut(string(page), "\n### "+capitalize(g.items)+"\n")
		if !strings.Contains(section, row) {
			t.Errorf("%s: missing %q in %s", g.name, row, section)
		}
		if svg, err := os.ReadFile(filepath.Join(filepath.Dir(out), "capacity", g.name+".svg")); err != nil ||
			!strings.Contains(string(svg), g.items) {
			t.Errorf("chart of %s: %v %s", g.name, err, svg)
		}
	}
}

// An estimate is the broker's share of a resource, divided by the cost of one item. Items
// that are stored on disk get no estimate.
func TestEstimates(t *testing.T) {
	c := &capacity{
		growths: []growth{
			{name: "connections", items: "idle connections"}, {name: "retained", items: "retained messages", persistent: true},
		},
		steps: map[string][]step{"connections": {{n: 1000, memory: 1000 * 4096}}, "retained": {{n: 1000, memory: 50 << 20}}},
		base: map[string]*outcome{
			baseStart: {memory: 24 << 20}, baseQoS0: {perMsg: 1}, baseQoS1: {perMsg: 2.5, written: 400}, baseConnect: {perMsg: 100},
			baseDevices: {perMsg: 50, written: 400}, basePuback: {value: 1100},
		},
		disk: disk{syncLatency: time.Millisecond, writeRate: 800e6}, storedBytes: 200,
	}
	var b strings.Builder
	c.writeEstimates(&b)
	for _, row := range []string{
		"| idle connections | 250,000 | 510,000 | 8,300,000 |\n| QoS 1",
		"one device with one message at a time | 90 | 900 | 900 |",
		"devices with one message at a time | 4,000 (CPU) | 20,000 (CPU) | 160,000 (CPU) |",
		"pipelined clients | 12,000 (write rate) | 400,000 (CPU) | 510,000 (sync latency) |",
		"pipelined clients | 200,000 (CPU) | 1,000,000 (CPU) | 8,000,000 (CPU) |",
		"CONNECTs per second | 2,000 (CPU) | 10,000 (CPU) | 80,000 (CPU) |",
		"3 days | 300 | 960 | 19,000 |",
	} {
		if !strings.Contains(b.String(), row) {
			t.Errorf("missing %s in %s", row, b.String())
		}
	}
}

func TestDescribeTrend(t *testing.T) {
	steps := func(costs ...float64) (all []step) {
		n := 1
		for _, cost := range costs {
			n *= 10
			all = append(all, step{n: n, deliveries: &outcome{perMsg: cost}})
		}
		return all
	}
	if s := describeTrend(steps(100, 90, 120), "filters"); s != "The cost of a delivery stays about the same up to 1,000 filters." {
		t.Error(s)
	}
	if s := describeTrend(steps(100, 90, 180),
		"filters"); s != "**With 1,000 filters, a delivery costs 2.0 times as much** as it does at best with fewer." {
		t.Error(s)
	}
}
