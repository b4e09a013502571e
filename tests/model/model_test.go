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

// quickSeeds is the number of seeds of TestModel. TestMoreSeeds and the flag -for run more.
const quickSeeds = 10

func TestModel(t *testing.T) {
	seeds := testutil.Seeds(t, quickSeeds, quickSeeds)
	if !testing.Short() {
		runSeeds(t, seeds)
		return
	}

	standalone, clustered := splitByStore(seeds)
	for _, seed := range slices.Concat(testutil.Sample(1, standalone), testutil.Sample(1, clustered)) {
		runSeeds(t, []uint64{seed})
	}
}

func TestQuickSeedsCoverBothStores(t *testing.T) {
	seeds := make([]uint64, quickSeeds)
	for i := range seeds {
		seeds[i] = 1 + uint64(i)
	}
	if standalone, clustered := splitByStore(seeds); len(standalone) == 0 || len(clustered) == 0 {
		t.Errorf("%d of %d seeds run on RocketMQ", len(clustered), quickSeeds)
	}
}

func splitByStore(seeds []uint64) (standalone, clustered []uint64) {
	for _, seed := range seeds {
		if generate(seed, nil, nil).declaration("world").number("nodes") > 0 {
			clustered = append(clustered, seed)
		} else {
			standalone = append(standalone, seed)
		}
	}
	return standalone, clustered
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

// shortScripts returns the scripts of "make test", one for each feature and each kind of fault.
func shortScripts() (paths []string) {
	for name := range strings.FieldsSeq(`
		backlog-behind-qos2 bridge-retained-after-crash clock-steps commands-standalone compaction-during-burst
		copies-qos2-standalone crash-after-rebuild delayed-order diagnose-clients disk-errors-end disk-quota edit-keeps-backlog
		event-will-after-power-loss expired-and-deleted export-after-promotion full-disk-will group-member-denied
		handler-counts-expired heir-cluster heir-standalone import-pending-retained
		lenient-copies lenient-full-disk lost-clients-expire
		member-without-grant memory-short mixed-qos-order replay-by-new-holder restore-keeps-revocations
		nodes-killed-and-stopped ordered-handover programs-cluster programs-full-disk
		programs-standalone programs-storm purge queue-limit-disk queued-qos0-edits queued-qos0-slow-disk
		renewal-in-flight renewal-return repair-keeps-intact-messages
		replay-across-hole restore-releases-packet-ids rewind-standalone send-not-ok subscribe-during-outage
		topic-only-on-retired-broker unlisted-topic-keeps-backlog users-standalone
		webhook-crash-standalone`) {
		paths = append(paths, filepath.Join("testdata", name+".txt"))
	}
	return paths
}

// Each script in testdata guards against one failure, which its comment names. Unlike a seed, a
// script outlives changes to the generator.
func TestScripts(t *testing.T) {
	paths, err := filepath.Glob(*scripts)
	testutil.Must(t, err)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", *scripts)
	}
	for _, path := range testutil.Short(shortScripts(), paths) {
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
