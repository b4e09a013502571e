//go:build long

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Every scenario completes on every broker that supports it, and leaves no files behind.
func TestScenarios(t *testing.T) {
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "FLEET.md")
	testutil.Must(t,
		run(options{targets: strings.Join(allTargets, ","), out: out, dir: dir, module: "..", divide: 200, duration: time.Second}))
	b, err := os.ReadFile(out)
	testutil.Must(t, err)
	raw, err := os.ReadFile(filepath.Join(filepath.Dir(out), "fleet.csv"))
	testutil.Must(t, err)
	for _, s := range scenarios() {
		for _, target := range s.targets {
			record := regexp.MustCompile(`(?m)^` + s.name + "," + target + ",.*," + s.columns[0] + `,[\d.]+$`)
			if n := len(record.FindAll(raw, -1)); n < len(s.sizes) {
				t.Errorf("%s has %d measurements for %s:\n%s", s.name, n, target, b)
			}
		}
	}
	checkCounts(t, string(b))
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// checkCounts checks the counts that do not depend on timing. A metric that was renamed, or a node
// that bypasses its meter, would otherwise be reported as free.
func checkCounts(t *testing.T, report string) {
	t.Helper()
	atLeast := func(s *scenario, what, column string, want float64) {
		t.Helper()
		_, rest, found := strings.Cut(report, "| "+what+" |")
		if !found {
			t.Fatalf("no row %q in:\n%s", what, report)
		}
		cell := strings.Split(rest, "|")[slices.Index(s.columns, column)]
		got, err := strconv.ParseFloat(strings.NewReplacer(",", "", " ", "").Replace(cell), 64)
		if err != nil || got < want {
			t.Errorf("%s: %s is %q, want at least %v", what, column, cell, want)
		}
	}

	const devices = 50
	atLeast(&aged, "joins after 1 reconnect", "retained records", devices)
	atLeast(&aged, "joins after 1 reconnect", "session records", 1)
	atLeast(&aged, "returns after 10 reconnects", "requests", 1)
	atLeast(&aged, "returns after 10 reconnects", "retained log", (1+2*10)*devices)
	atLeast(&bystander, "broken link and reconnect, burst", "retained records", 2)
	atLeast(&bystander, "retained QoS 1 publish, burst", "retained records", 1)
}

// The stored fleet passes its own checks at both sizes, and leaves FLEET.md alone.
func TestStoredFleet(t *testing.T) {
	module, err := filepath.Abs("..")
	testutil.Must(t, err)
	t.Chdir(t.TempDir())
	testutil.Must(t, run(options{targets: onRocketMQ, dir: t.TempDir(), module: module, divide: 200, devices: 200}))

	report, err := os.ReadFile("STORED.md")
	testutil.Must(t, err)
	if !strings.Contains(string(report), "| figure | 20 devices | 200 devices |") {
		t.Errorf("a size is missing:\n%s", report)
	}
	if files, _ := filepath.Glob("*"); !slices.Equal(files, []string{"STORED.md", "stored.csv"}) {
		t.Errorf("wrote %v", files)
	}
}

// TestMain lets the connected scenarios start the test binary as their node.
func TestMain(m *testing.M) {
	serveIfHost()
	m.Run()
}

// The large node goes through every phase on both stores, and loses nothing.
func TestConnectedFleet(t *testing.T) {
	module, err := filepath.Abs("..")
	testutil.Must(t, err)
	t.Chdir(t.TempDir())
	testutil.Must(t, run(options{
		targets: strings.Join(allTargets, ","), dir: t.TempDir(), module: module, divide: 200,
		connected: 200, duration: 100 * time.Millisecond,
	}))

	report, err := os.ReadFile("CONNECTED.md")
	testutil.Must(t, err)
	for line, stores := range map[string]int{
		"| figure | 20 devices | 200 devices |":        2,
		"| broadcast, missing messages | 0 | 0 |":      2,
		"| shutdown, stored every session | 1 | 1 |":   2,
		"| all links break, missing wills | 0 | 0 |":   2,
		"| crash, missing wills | 0 | 0 |":             1,
		"| crash, refused CONNECTs of new client IDs ": 1,
	} {
		if n := strings.Count(string(report), line); n != stores {
			t.Errorf("%q occurs %d times, want %d:\n%s", line, n, stores, report)
		}
	}
	if files, _ := filepath.Glob("*"); !slices.Equal(files, []string{"CONNECTED.md", "connected.csv"}) {
		t.Errorf("wrote %v", files)
	}
}
