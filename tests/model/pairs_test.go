//go:build long

package model

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// A pair is a kind of step, and either a feature of its script or a fault during which it began.
type pair struct{ step, with string }

// Lists of steps, features and faults, for the table of impossible pairs.
const (
	standaloneSteps = "backup,restore,restore older,doom,damage,set-clock,slow-sync"
	clusterFeatures = "rocketmq,half-failures,compaction,any-node,wrong-clocks,foreign-topics,renewals"
	clusterFaults   = "break-rocketmq,break-slave,break-writes,break-path,break-clock"
	clusterSteps    = clusterFaults + ",promote,lose-users,show,drain,await-copy," + compactionSteps
	compactionSteps = "age,truncate-retained,retire,stop-node,return-node,try-node"
)

var impossiblePairs = []struct{ steps, with, why string }{
	{standaloneSteps, clusterFeatures + "," + clusterFaults, "such a node has no log of its own"},
	{clusterSteps, "disk,retention,damage", "these features need the embedded log"},
	{clusterSteps, "clock", "a cluster has the feature wrong-clocks instead"},
	{"migrate,migrate running", clusterFaults, "an export needs RocketMQ, and the last state of the sessions in it"},
	{"deny,break-http", "events", "the oracle cannot count the events that a client may not read"},
	{"damage", "programs", "the oracle cannot tell whether a withdrawal or a status was lost"},
	{"ban,unban", clusterFaults, "the oracle cannot know which nodes have the change"},
}

func (p pair) isImpossible() bool {
	for _, row := range impossiblePairs {
		if slices.Contains(strings.Split(row.steps, ","), p.step) && slices.Contains(strings.Split(row.with, ","), p.with) {
			return true
		}
	}
	return false
}

// kindOf returns the verb of a step, with the options that make it a different action.
func kindOf(s step) string {
	variants := where(s.options(), func(option string) bool {
		return slices.Contains(kinds, option) || option == "older" || option == "running"
	})
	return strings.Join(append([]string{s.verb()}, variants...), " ")
}

// pairsOf leaves out the pairs of two faults, because the generator tends to repair the first one.
func pairsOf(ran []performance, features []string) map[pair]bool {
	pairs, seen := map[pair]bool{}, map[string]bool{}
	for _, p := range ran {
		kind := kindOf(p.step)
		for _, fault := range p.faults {
			if !p.step.beginsFault() && kind != "promote" {
				pairs[pair{kind, fault.verb()}] = true
			}
		}
		seen[kind] = true
	}
	for kind := range seen {
		for _, feature := range features {
			pairs[pair{kind, feature}] = true
		}
	}
	return pairs
}

// generateDense enables more features than usual, so that few scripts have all pairs.
func generateDense(seed uint64, features []string) (_ script, enabled []string) {
	r := rand.New(rand.NewPCG(seed, 1))
	g := runGenerator(seed, where(features, func(string) bool { return r.IntN(2) == 0 }), nil)
	return g.script, where(features, func(name string) bool { return g.enabled[name] })
}

// dryRun predicts what a script performs. It only guides the choice of scripts.
func dryRun(s script) []performance {
	var c coverage
	world, banned := s.declaration("world"), map[string]bool{}
	needsRocketMQ := func(word string) bool { // such a step ends the faults of a cluster
		const words = "restart,crash,migrate,inject,request,cancel,delete,rewind,discard," + compactionSteps
		return slices.Contains(strings.Split(words, ","), word)
	}
	for _, st := range where(s, func(st step) bool { return !st.declares() }) {
		if (st.verb() == "unban" && !banned[st.client()]) || (st.client() == bridgeKind && world.number("remotes") == 0) {
			continue
		}
		if st.verb() == "ban" || st.verb() == "unban" {
			banned[st.client()] = st.verb() == "ban"
		}
		c.observe(st, func(step) {})
		if world.number("nodes") > 0 && slices.ContainsFunc(st, needsRocketMQ) {
			c.ongoing = nil
		}
	}
	return c.performed
}

// allPairs combines each kind of step that the generator writes with all features and faults.
func allPairs(features []string) map[pair]bool {
	examples := map[string]step{}
	for seed := range uint64(batch) {
		s, _ := generateDense(seed, features)
		for _, p := range dryRun(s) {
			examples[kindOf(p.step)] = p.step
		}
	}
	var all []performance
	for _, s := range examples {
		all = append(all, performance{s, where(slices.Collect(maps.Values(examples)), step.beginsFault)})
	}
	return pairsOf(all, features)
}

// batch is the number of seeds from which the next script is chosen.
const batch = 500

// bestSeed returns the seed of a batch with the most missing pairs per step, if any has one.
func bestSeed(first uint64, features []string, missing map[pair]bool) (best uint64, ok bool) {
	most := 0.0
	for seed := first; seed < first+batch; seed++ {
		s, enabled := generateDense(seed, features)
		pairs := pairsOf(dryRun(s), enabled)
		maps.DeleteFunc(pairs, func(p pair, _ bool) bool { return !missing[p] })
		if perStep := float64(len(pairs)) / float64(len(s)); perStep > most {
			best, most = seed, perStep
		}
	}
	return best, most > 0
}

// TestEveryPairRuns keeps running scripts that have pairs which have not run yet.
func TestEveryPairRuns(t *testing.T) {
	const maxBatches, maxRuns = 2000, 600
	features := slices.Sorted(maps.Keys(runGenerator(0, nil, nil).enabled))
	missing := allPairs(features)
	total, runs := len(missing), 0
	maps.DeleteFunc(missing, func(p pair, _ bool) bool { return p.isImpossible() })
	possible := len(missing)
	for i := uint64(0); i < maxBatches && runs < maxRuns && len(missing) > 0; i++ {
		seed, ok := bestSeed(i*batch, features, missing)
		if !ok {
			continue
		}
		s, enabled := generateDense(seed, features)
		found, ran := runAndList(t, s, nil)
		for _, f := range found {
			t.Errorf("\n# %s: %s\n%v", f.kind, f.detail, s)
		}
		for p := range pairsOf(ran, enabled) {
			delete(missing, p)
		}
		runs++
		if runs%20 == 0 {
			t.Logf("after %d scripts, %d pairs are missing", runs, len(missing))
		}
	}
	for p := range missing {
		t.Errorf("the step %q never ran with %s", p.step, p.with)
	}
	t.Logf("%d scripts ran %d of %d pairs, and %d are impossible", runs, possible-len(missing), total, total-possible)
}
