package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// TestCompare runs the command against the real broker, as a user would. It must write tables with
// results, lose no messages and leave no files behind.
func TestCompare(t *testing.T) {
	dir := t.TempDir()
	out := filepath.Join(t.TempDir(), "RESULTS.md")
	o := options{
		rounds: 2, measure: 100 * time.Millisecond, budget: 5 * time.Minute, filter: "1to1", brokers: "rocketmqtt,rocketmqtt async",
		out: out, dir: dir, module: ".",
	}
	if err := compare(o); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	row := regexp.MustCompile(
		`(?m)^\| rocketmqtt \| ([\d.,]+) \([\d.,]+ to [\d.,]+\) \| - \|$`)
	if n := len(row.FindAllString(text, -1)); n != 3 {
		t.Errorf("got %d rocketmqtt rows, want one per QoS:\n%s", n, text)
	}
	if strings.Contains(text, "Faults of") {
		t.Errorf("faults in:\n%s", text)
	}
	if n := strings.Count(text, "\n| rocketmqtt async | "); n != 3 {
		t.Errorf("got %d async rows, want one in the broker list and one each for QoS 1 and 2:\n%s", n, text)
	}
	for _, must := range []string{"fdatasync", "## QoS 2, one to one", "before PUBACK", "| QoS 0, one to one | deliveries/s | "} {
		if !strings.Contains(text, must) {
			t.Errorf("missing %q in:\n%s", must, text)
		}
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v %v", left, err)
	}
}

// Every scenario runs against the real broker at its smallest size.
func TestScenarios(t *testing.T) {
	base := t.TempDir()
	kinds, err := selectKinds("rocketmqtt")
	if err != nil {
		t.Fatal(err)
	}
	if err := build(options{module: "."}, base, kinds); err != nil {
		t.Fatal(err)
	}
	b := &bench{quick: true, measure: 100 * time.Millisecond, programs: base, base: base}
	try := b.newRound(kinds)
	for _, s := range scenarios() {
		o, err := try(s, kinds[0])
		if err != nil {
			t.Errorf("%s: %v", s.name, err)
			continue
		}
		f := o.faults
		if strings.Contains(s.title+s.about, "QoS 0") {
			f.Lost = 0 // QoS 0 messages may be lost
		}
		// An idle broker may sleep through the whole window.
		if !f.None() || (o.value <= 0 && s.name != "light-rest") || o.memory <= 0 {
			t.Errorf("%s: %v, %d bytes,%s", s.name, o.value, o.memory, faultText(o.faults))
		}
	}
}

func TestBrokersAreNamed(t *testing.T) {
	if _, err := selectKinds("vernemq"); err == nil || !strings.Contains(err.Error(), "NATS sync") {
		t.Errorf("unknown broker: got %v, want an error that lists the valid names", err)
	}
	for _, s := range scenarios() {
		if len(matching(s.name)) == 0 || s.title == "" || s.about == "" || (s.run == nil) == (s.atRest == nil) {
			t.Errorf("%+v", s)
		}
	}
}

func TestNumber(t *testing.T) {
	f := func(v float64, want string) {
		t.Helper()
		if got := number(v); got != want {
			t.Errorf("%v: %s, want %s", v, got, want)
		}
	}
	f(0, "0.00")
	f(9.876, "9.88")
	f(98.76, "98.8")
	f(987.6, "988")
	f(1234.5, "1,234")
	f(1234567, "1,234,567")
}

func TestFaultText(t *testing.T) {
	if s := faultText(load.Faults{Lost: 1, Reordered: 2}); s != " 1 lost, 2 out of order" {
		t.Errorf("%q", s)
	}
}

func TestTable(t *testing.T) {
	s := scenarios()[0]
	k, err := selectKinds("rocketmqtt")
	if err != nil {
		t.Fatal(err)
	}
	tab := newTable(k)
	tab.scenario(s)
	tab.scenario(s)
	for _, v := range []float64{5, 1, 3} {
		tab.add(s, k[0], &outcome{value: v, faults: load.Faults{Duplicates: 1}})
	}
	rounds := tab.outcomes[s.name][k[0].Name]
	if got := summarize(rounds, value); got != (stats.Summary{Min: 1, Median: 3, Max: 5, N: 3}) || len(tab.scenarios) != 1 {
		t.Errorf("%+v", got)
	}
	if f := faultsOf(rounds); f.Duplicates != 3 {
		t.Errorf("%+v", f)
	}
	var text strings.Builder
	writeScenario(&text, tab, s)
	if !strings.Contains(text.String(), "\n- Faults of rocketmqtt: 3 duplicated\n") {
		t.Errorf("the faults are missing from:\n%s", &text)
	}
	tab.note(s, "x")
	tab.note(s, "x")
	if len(tab.notes[s.name]) != 1 {
		t.Error("the note was recorded twice")
	}
}

func TestEmptyResultsAreNotWritten(t *testing.T) {
	if err := (&results{options: options{out: "-"}}).write(); err == nil {
		t.Error("writing empty results succeeded, want an error")
	}
}

func TestVariantsNameScenarios(t *testing.T) {
	for _, k := range peer.Kinds() {
		for _, name := range k.Only {
			if !slices.ContainsFunc(scenarios(), func(s scenario) bool { return s.name == name && s.atRest == nil }) {
				t.Errorf("%s cannot run in %s", k.Name, name)
			}
		}
	}
}

func TestBinaryReportsItsOwnVersion(t *testing.T) {
	binary, dir := filepath.Join(t.TempDir(), "old"), t.TempDir()
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho rocketmqtt 1.2.3+abcd go1 linux/amd64\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := build(options{binary: binary}, dir, []peer.Kind{peer.Node()}); err != nil {
		t.Fatal(err)
	}
	if got := peer.Version(".", dir, peer.Ours); got != "1.2.3+abcd" {
		t.Error(got)
	}
}
