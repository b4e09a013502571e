package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// operatorFeatures are woven into a finished script, so that their steps meet all of its faults.
var operatorFeatures = []feature{
	{"edits", 25, 6, (*generator).edit},
	{"removals", 15, 4, (*generator).removeOrAdd},
	{"discards", 15, 3, func(g *generator) {
		g.add(g.pick("discard", "rewind"), g.consumer(), g.with("removals", 20, "former"),
			"by="+g.pick(0, 5, 3600), g.with("rocketmq", 50, "node=1"))
	}},
	{"settings", 15, 3, (*generator).changeSetting},
	{"rollback", 10, 3, func(g *generator) {
		if slices.ContainsFunc(g.script, func(s step) bool { return s.verb() == "backup" }) && g.chance(70) {
			g.add("restore older", g.maybe(50, "force"))
		} else {
			g.add("backup")
		}
	}},
	{"import", 10, 2, func(g *generator) {
		g.add("migrate", g.maybe(70, "running"), g.oneOf(g.topics), g.oneOf(g.qosLevels), g.maybe(50, "for=3"))
	}},
}

func (g *generator) addOperator(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0x6f70))
	g.enable(operatorFeatures, with, without)
	urn, steps := g.fillUrn(operatorFeatures), g.script
	if len(urn) == 0 {
		return
	}
	g.script = nil
	actions := 5
	if g.chance(10) {
		actions = 25
	}
	for _, s := range steps {
		g.script = append(g.script, s)
		if !s.declares() && g.IntN(len(steps)) < actions {
			g.intervene(urn[g.IntN(len(urn))])
		}
	}
}

// intervene adds an operator's action. Operators tend to act while a consumer is down and has a
// backlog, and the next messages show whether the action has left a gap.
func (g *generator) intervene(act func(*generator)) {
	publish := func(counts ...any) {
		if g.chance(50) {
			g.add("publish", g.client(), g.message(), g.with("races", 40, "&"))
		} else {
			g.add("publish", g.client(), g.oneOf(g.topics), "qos="+g.pick(1, 2), "count="+g.pick(counts...), g.with("races", 40, "&"))
		}
	}
	leaf := 5 + g.IntN(20)
	g.changeValues(leaf)
	down := g.chance(60)
	if down {
		g.add(g.anyFault())
	}
	g.changeValues(leaf)
	if g.enabled["disk"] && g.chance(30) {
		g.flood()
	}
	publish(1, 3, 3, 6, 25, 25, 120, 300) // the largest counts exceed the consumers' windows
	act(g)
	if g.chance(40) {
		g.raceWithNext()
	}
	publish(1, 3, 25)
	if down && g.chance(70) {
		g.add("repair")
		g.add("wait", g.maybe(70, "for=", 2, 20))
	}
}

// changeValues changes retained messages on both sides of the bridge. The other steps leave their
// topics alone, so a wrong value is still there at the end.
func (g *generator) changeValues(leaf int) {
	if !g.enabled["retained"] || !g.enabled["bridge"] {
		return
	}
	for i, level := range "abccc" {
		site := map[rune]string{'b': "site=1", 'c': g.maybe(50, "site=1")}[level]
		g.add("inject", fmt.Sprintf("topic=%c/%d", level, leaf+i), g.oneOf(g.qosLevels), g.pick("retain", "retain", "clear"), site)
	}
	g.add("wait for=1")
}

// anyFault returns a fault of one of the script's features, preferably that of a consumer.
func (g *generator) anyFault() string {
	all := []string{"wait"}
	for _, f := range []struct{ feature, faults string }{
		{"bridge", "break-link,break-link,break-link " + g.fuse()},
		{"webhook", "break-webhook,break-webhook reject"},
		{"handler", "break-webhook"},
		{"disk", "fill"},
		{"http", "break-http"},
		{"memory", "break-memory"},
		{"rocketmq", "break-rocketmq"},
		{"half-failures", "break-slave,break-writes,break-path"},
	} {
		if g.enabled[f.feature] {
			all = append(all, strings.Split(f.faults, ",")...)
		}
	}
	return g.oneOf(all)
}

func (g *generator) removeOrAdd() {
	kind, verb := g.consumer(), g.pick("rename", "remove")
	changes := where(g.script, func(s step) bool {
		return s.client() == kind && slices.Contains([]string{"edit", "rename", "remove", "add"}, s.verb())
	})
	if len(changes) > 0 && changes[len(changes)-1].verb() == "remove" {
		verb = "add"
	}
	g.add(verb, kind, g.method())
}

// consumer returns one of the kinds that the script has, if it has any.
func (g *generator) consumer() string {
	if present := where(kinds, func(kind string) bool { return g.enabled[kind] }); present != nil {
		return g.oneOf(present)
	}
	return bridgeKind
}

// method chooses how a new configuration is applied. The default is a reload.
func (g *generator) method() string { return g.pick("", "", "", "restart", "crash") }

func (g *generator) edit() {
	filter := func() string { return step{"", g.oneOf(g.topics)}.text("topic")[:1] + g.pick("/#", "/+", "/1", "/2") }
	switch kind := g.consumer(); kind {
	case bridgeKind:
		g.add("edit", kind, "filter="+filter(), g.maybe(40, "qos=", 0, 1), g.maybe(15, "direction=", "in", "out", "both"), g.method())
	case webhookKind:
		g.add("edit", kind, "filter="+g.pick("#", "+/+", filter(), filter()+",+/1", filter()+",#"), g.method())
	default:
		g.add("edit", kind, "filter="+g.pick("#", "+/+", "+/1", filter()), g.method())
	}
}

func (g *generator) changeSetting() {
	limit := g.with("limits", 50, "maxQueuedMessages=", 2, 10, 1000)
	switch kind := g.pick(g.consumer(), g.consumer(), "broker"); {
	case kind == bridgeKind && g.enabled[kind]:
		g.add("set", kind, g.pick("maxInflight=2", "maxInflight=50", "protocolVersion=5", "reconnectMin=100ms"), limit, g.method())
	case kind == webhookKind:
		g.add("set", kind, "batchSize="+g.pick(1, 3, 100), g.method())
	default:
		g.add("set", "maxInflight="+g.pick(1, 3, 100), limit, g.method())
	}
}
