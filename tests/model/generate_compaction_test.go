package model

import (
	"math/rand/v2"
	"slices"
)

// addCompaction weaves the feature "compaction" into a finished script. It has its own random
// numbers, so the other steps are the same with and without it.
func (g *generator) addCompaction(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0xc0af))
	g.enable([]feature{{name: "compaction", percent: 20}}, with, without)
	g.enabled["compaction"] = g.enabled["compaction"] && g.enabled["rocketmq"]
	if !g.enabled["compaction"] {
		return
	}

	steps, plot := g.script, g.plotCompaction()
	g.script = nil
	for i, s := range steps {
		if s.verb() == "world" && !s.has("spread") {
			s = append(slices.Clip(s), "spread", "pinned")
		}
		g.script = append(g.script, s)
		// The last step is followed by all that is left of the plot.
		for !s.declares() && g.IntN(len(steps)-i) < len(plot) {
			for range g.IntN(4) {
				g.add("publish", g.publisher(), g.anyTopic(), "qos=1", g.pick("retain", "retain", "clear"))
			}
			g.add(plot[0])
			plot = plot[1:]
		}
	}
}

// plotCompaction returns the steps of the feature in their order. The log ages only once, because
// that costs more than the rest of a script.
func (g *generator) plotCompaction() []string {
	plot := []string{"age"}
	if g.chance(70) {
		plot = []string{"stop-node " + g.maybe(50, "crash"), "age", "return-node"}
	}
	insert := func(s string) { plot = slices.Insert(plot, g.IntN(len(plot)+1), s) }
	for range g.IntN(3) {
		insert("truncate-retained back=" + g.pick(1, 2, 3, 8, 100) + " " + g.maybe(40, "broker=", 0, 1) + " " +
			g.maybe(40, "crash ", "", "wipe") + " " + g.anyNode())
	}
	if g.chance(50) {
		insert("retire " + g.maybe(50, "broker=1") + " " + g.anyNode())
	}
	return append(plot, "try-node")
}
