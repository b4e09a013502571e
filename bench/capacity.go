package main

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/chart"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// capacity is what was measured to say how much machines carry.
type capacity struct {
	machine *machine
	base    map[string]*outcome // of scenarios, by name
	growths []growth
	steps   map[string][]step // by the name of the growth
	ends    map[string]string // the same: why there are no more steps
}

// The scenarios that say what a message and a CONNECT cost.
const (
	baseStart   = "start"
	baseQoS0    = "qos0-4to4"
	baseQoS1    = "qos1-4to4"
	baseConnect = "storm"
)

func baseScenarios() []string { return []string{baseStart, baseQoS0, baseQoS1, baseConnect} }

// host is a machine that somebody may have.
type host struct {
	name       string
	memory     float64 // bytes
	processors float64 // in those of the machine that was measured
}

const gib = 1 << 30

// piProcessor is what a processor of a Raspberry Pi 4 does beside one of a server. It is an assumption.
const piProcessor = 0.25

func hosts() []host {
	return []host{
		{"Raspberry Pi 4, 2 GiB, 4 processors", 2 * gib, 4 * piProcessor},
		{"4 GiB, 2 processors", 4 * gib, 2},
		{"64 GiB, 16 processors", 64 * gib, 16},
	}
}

// forBroker is the share of the memory and of the processors that the broker may use: the rest is for the system, and for peaks.
const forBroker = 0.5

// bends is by how much a delivery may cost more than with fewer things, before it is said.
const bends = 1.5

// write writes the page and its curves, which are beside it in a directory; - is standard output, without curves.
func (c *capacity) write(name string) error {
	if name == "-" {
		_, err := fmt.Print(c.page())
		return err
	}
	curves := map[string][]byte{}
	for _, g := range c.growths {
		if !c.hasCurve(g) {
			continue
		}
		svg, err := c.curve(g).SVG()
		if err != nil {
			return err
		}
		curves[g.name+".svg"] = svg
	}
	if err := writeCharts(strings.TrimSuffix(name, ".md"), curves); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(c.page()), 0o644)
}

// hasCurve reports whether there are points to join.
func (c *capacity) hasCurve(g growth) bool { return len(c.steps[g.name]) > 1 }

func (c *capacity) curve(g growth) *chart.Curve {
	l := chart.Line{}
	for _, s := range c.steps[g.name] {
		l.Points = append(l.Points, chart.Point{At: float64(s.n), Value: s.beside.perMsg})
	}
	return &chart.Curve{Chart: chart.Chart{Title: "Processor time of a delivery", Value: "µs"}, Below: g.things, Lines: []chart.Line{l}}
}

func (c *capacity) page() string {
	var b strings.Builder
	m := c.machine
	fmt.Fprintf(&b, `# Capacity

How much a machine carries, and how the cost of a thing grows with the number of it. Written by `+"`make capacity`"+`, with the embedded store but for [nodes](#nodes).
%s, %s, %d processors (%s), %s, rocketmqtt %s; load average %s before, %s after. Clients and broker share the processors.
`, m.began.Format("2006-01-02"), m.kernel, runtime.NumCPU(), m.cpu, runtime.Version(), m.versions[peer.Ours], m.before, m.after)
	c.hosts(&b)
	b.WriteString("\n## How cost grows\n\n*Memory* is by how much the broker grew. *CPU* is its processor time for a delivery: of 2,000 messages of QoS 1 a second, unless it says otherwise. " +
		"*Start* is how long the broker took that was started on them.\n")
	for _, g := range c.growths {
		c.section(&b, g)
	}
	return b.String()
}

// hosts is what machines carry, computed from what was measured.
func (c *capacity) hosts(b *strings.Builder) {
	fmt.Fprintf(b, `
## What machines carry

Computed from what is measured below: a broker that uses half of the memory and half of the processors. Each line is for itself, as if there were nothing else.
Two processors were measured; that more of them do as much each is an assumption, and so is that one of a Raspberry Pi 4 does %.0f %% of it.

`, 100*piProcessor)
	b.WriteString("| |")
	for _, h := range hosts() {
		fmt.Fprintf(b, " %s |", h.name)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(hosts())) + "\n")
	line := func(what string, of func(h host) float64) {
		fmt.Fprintf(b, "| %s |", what)
		for _, h := range hosts() {
			fmt.Fprintf(b, " %s |", number(roundDown(of(h))))
		}
		b.WriteString("\n")
	}
	for _, g := range c.growths {
		if each := c.bytesEach(g); each > 0 && g.apart == nil && g.deliver == nil && !g.stays {
			line(g.things, func(h host) float64 { return (forBroker*h.memory - float64(c.base[baseStart].memory)) / each })
		}
	}
	for _, s := range []struct{ what, base string }{
		{"deliveries of QoS 0 a second", baseQoS0}, {"deliveries of QoS 1 a second", baseQoS1}, {"CONNECTs of persistent sessions a second", baseConnect},
	} {
		line(s.what, func(h host) float64 { return forBroker * h.processors * 1e6 / c.base[s.base].perMsg })
	}
	b.WriteString("\nThe kernel's memory for sockets comes on top. `maxConn`, `maxPublishRate` and the other [limits](configuration.md) have to allow these numbers.\n")
	c.stored(b)
}

// stored lists the things that are on disk. Their memory is that of caches, so it cannot be divided by their number.
func (c *capacity) stored(b *strings.Builder) {
	b.WriteString("\nWhat the broker stores is limited by the disk, on each of these machines. It takes memory for caches:\n\n")
	for _, g := range c.growths {
		if all := c.steps[g.name]; g.stays && len(all) > 0 {
			last := all[len(all)-1]
			fmt.Fprintf(b, "- %s %s: %s MiB\n", count(last.n), g.things, number(float64(last.memory)/(1<<20)))
		}
	}
}

// bytesEach is the memory of one thing, where there were most of them; 0: it takes too little to be seen.
func (c *capacity) bytesEach(g growth) float64 {
	all := c.steps[g.name]
	if len(all) == 0 {
		return 0
	}
	last := all[len(all)-1]
	return max(float64(last.memory)/float64(last.n), 0)
}

// roundDown leaves two digits of a number.
func roundDown(v float64) float64 {
	step := 1.0
	for v/step >= 100 {
		step *= 10
	}
	return float64(int64(v/step)) * step
}

func (c *capacity) section(b *strings.Builder, g growth) {
	steps := c.steps[g.name]
	if len(steps) == 0 {
		fmt.Fprintf(b, "\n### %s\n\n%s\n", sentence(g.things), c.ends[g.name])
		return
	}
	fmt.Fprintf(b, "\n### %s\n\n%s %s\n\n", sentence(g.things), g.about, bend(steps, g.things))
	if c.hasCurve(g) {
		fmt.Fprintf(b, "![Processor time of a delivery](capacity/%s.svg)\n\n", g.name)
	}
	fmt.Fprintf(b, "| %s | memory MiB | bytes each | CPU µs | start ms |\n| --- | --- | --- | --- | --- |\n", g.things)
	for _, s := range steps {
		memory, each, start := "-", "-", "-"
		if g.deliver == nil { // else the things come with the deliveries, after the memory was measured
			memory, each = number(float64(s.memory)/(1<<20)), number(float64(s.memory)/float64(s.n))
		}
		if s.start > 0 {
			start = number(float64(s.start) / float64(time.Millisecond))
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", count(s.n), memory, each, number(s.beside.perMsg), start)
	}
	if end := c.ends[g.name]; end != "" {
		fmt.Fprintf(b, "\n%s\n", end)
	}
}

func sentence(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// bend says from which number on a delivery costs more.
func bend(steps []step, things string) string {
	least := 0.0
	for i, s := range steps {
		if i > 0 && s.beside.perMsg > bends*least {
			return fmt.Sprintf("**With %s a delivery costs %.1f times as much** as with fewer.", count(s.n), s.beside.perMsg/least)
		}
		if i == 0 || s.beside.perMsg < least {
			least = s.beside.perMsg
		}
	}
	return fmt.Sprintf("Up to %s %s a delivery costs about the same.", count(steps[len(steps)-1].n), things)
}
