// Package model tests the features of the broker in combination.
//
// A seed becomes a script (generate_test.go). A world (world_test.go) runs the script on complete
// nodes, through MQTT, the HTTP API and the configuration, with a fake clock, network and disk. It
// records what the clients saw in a history (history_test.go), which the oracle (oracle_test.go)
// checks against the guarantees. A script that fails is shrunk and printed.
//
// The seed fixes the script and the clock, but not the scheduling of goroutines. A script that
// fails only sometimes has therefore found a race.
package model

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var (
	without = flag.String("without", "", "the features that the generator leaves out")
	with    = flag.String("with", "", "the features that every script has")

	duration        = flag.Duration("for", 0, "run consecutive seeds for this long")
	maxFindings     = flag.Int("findings", 0, "keep searching, and report this many scripts for each kind of finding")
	onlyKind        = flag.String("kind", "", "report only the findings whose kind contains this text")
	shrinkTime      = flag.Duration("shrink", 2*time.Minute, "the time limit for shrinking a script")
	compareCounters = flag.Bool("counters", true, "check the counters of dropped messages")
	scripts         = flag.String("scripts", "testdata/*.txt", "the files that TestScripts runs")
	shrinkScripts   = flag.Bool("minimize", false, "make TestScripts shrink a script that fails")
	traced          = flag.Bool("packets", false, "make TestScripts print each step, packet and warning")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(300) // each run allocates much, and keeps nothing
	m.Run()
}

// quickSeeds is the number of seeds in "make test". TestMoreSeeds and the flag -for run more.
const quickSeeds = 10

func TestModel(t *testing.T) { runSeeds(t, testutil.Seeds(t, quickSeeds, quickSeeds)) }

func TestQuickSeedsCoverBothStores(t *testing.T) {
	clusters := 0
	for i := range uint64(quickSeeds) {
		if generate(1+i, nil, nil).declaration("world").number("nodes") > 0 {
			clusters++
		}
	}
	if clusters == 0 || clusters == quickSeeds {
		t.Errorf("%d of %d seeds run on RocketMQ", clusters, quickSeeds)
	}
}

func runSeeds(t *testing.T, seeds []uint64) {
	began, reported := time.Now(), map[string]int{}
	n := 0
	for ; (*duration == 0 && n < len(seeds)) || time.Since(began) < *duration; n++ {
		seed := seeds[0] + uint64(n)
		s := generate(seed, strings.Split(*with, ","), strings.Split(*without, ","))
		for _, f := range run(t, s, nil) {
			reported[f.kind]++
			if reported[f.kind] > max(*maxFindings, 1) || !strings.Contains(f.kind, *onlyKind) {
				continue
			}
			t.Errorf("%s=%d, after %v: %s", testutil.SeedEnv, seed, time.Since(began).Round(time.Millisecond), f.kind)
			short, f := shrinkFinding(t, s, f)
			t.Logf("\n# %s: %s\n%v", f.kind, f.detail, short)
			if *maxFindings == 0 {
				return
			}
		}
	}
	t.Logf("ran %d seeds, starting with %d; findings: %v", n, seeds[0], reported)
}

// shrinkFinding returns a short script with a finding of the same kind.
func shrinkFinding(t *testing.T, s script, f finding) (script, finding) {
	began := time.Now()
	s = shrink(s, func(s script) bool {
		if time.Since(began) >= *shrinkTime {
			return false
		}
		found := run(t, s, nil)
		i := slices.IndexFunc(found, func(other finding) bool { return other.kind == f.kind })
		if i >= 0 {
			f = found[i]
		}
		return i >= 0
	})
	return s, f
}

// Each script in testdata has found a bug. Unlike a seed, it outlives changes to the generator.
func TestScripts(t *testing.T) {
	paths, err := filepath.Glob(*scripts)
	testutil.Must(t, err)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", *scripts)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			testutil.Must(t, err)
			var trace io.Writer
			if *traced {
				trace = os.Stdout
			}
			for _, f := range run(t, parseScript(string(text)), trace) {
				t.Errorf("%s: %s", f.kind, f.detail)
				if *shrinkScripts && strings.Contains(f.kind, *onlyKind) {
					short, f := shrinkFinding(t, parseScript(string(text)), f)
					t.Logf("\n# %s: %s\n%v", f.kind, f.detail, short)
				}
			}
		})
	}
}
