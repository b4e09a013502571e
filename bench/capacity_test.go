package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The command as a user runs it, on the real broker: it measures every growth, and writes a page with figures and a curve for each.
func TestCapacity(t *testing.T) {
	out := filepath.Join(t.TempDir(), "capacity.md")
	if err := compare(options{quick: true, grow: true, measure: 200 * time.Millisecond, out: out, dir: t.TempDir(), module: "."}); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range growths() {
		row := "\n| " + count(g.steps[1]) + " | "
		_, section, _ := strings.Cut(string(page), "\n### "+sentence(g.things)+"\n")
		if !strings.Contains(section, row) {
			t.Errorf("%s: %q is not in %s", g.name, row, section)
		}
		if svg, err := os.ReadFile(filepath.Join(filepath.Dir(out), "capacity", g.name+".svg")); err != nil || !strings.Contains(string(svg), g.things) {
			t.Errorf("the curve of %s: %v %s", g.name, err, svg)
		}
	}
}

// What a machine carries is its share of memory and processors, divided by what one thing takes. Things on disk have no such row.
func TestWhatMachinesCarry(t *testing.T) {
	c := &capacity{
		growths: []growth{{name: "connections", things: "idle connections"}, {name: "retained", things: "retained messages", stays: true}},
		steps:   map[string][]step{"connections": {{n: 1000, memory: 1000 * 4096}}, "retained": {{n: 1000, memory: 50 << 20}}},
		base:    map[string]*outcome{baseStart: {memory: 24 << 20}, baseQoS0: {perMsg: 1}, baseQoS1: {perMsg: 2.5}, baseConnect: {perMsg: 100}},
	}
	var b strings.Builder
	c.hosts(&b)
	for _, row := range []string{
		"| idle connections | 250,000 | 510,000 | 8,300,000 |\n| deliveries of QoS 0 a second | 500,000 | 1,000,000 | 8,000,000 |",
		"| deliveries of QoS 1 a second | 200,000 | 400,000 | 3,200,000 |",
		"| CONNECTs of persistent sessions a second | 5,000 | 10,000 | 80,000 |",
		"- 1,000 retained messages: 50.0 MiB",
	} {
		if !strings.Contains(b.String(), row) {
			t.Errorf("%s is not in %s", row, b.String())
		}
	}
}

func TestBend(t *testing.T) {
	steps := func(costs ...float64) (all []step) {
		n := 1
		for _, cost := range costs {
			n *= 10
			all = append(all, step{n: n, beside: &outcome{perMsg: cost}})
		}
		return all
	}
	if s := bend(steps(100, 90, 120), "filters"); s != "Up to 1,000 filters a delivery costs about the same." {
		t.Error(s)
	}
	if s := bend(steps(100, 90, 180), "filters"); s != "**With 1,000 a delivery costs 2.0 times as much** as with fewer." {
		t.Error(s)
	}
}
