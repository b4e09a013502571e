package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// addAnyNode weaves the feature "any-node" into a finished script: the operator looks at clients
// and acts on them through random nodes, mostly while something is broken or has just changed.
func (g *generator) addAnyNode(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0xa27d))
	g.enable([]feature{{name: "any-node", percent: 60}}, with, without)
	g.enabled["any-node"] = g.enabled["any-node"] && g.enabled["rocketmq"]
	if !g.enabled["any-node"] {
		return
	}

	nodes := 2
	if g.chance(30) {
		nodes = 3
	}
	steps, percent := g.script, 0
	g.script = nil
	for _, s := range steps {
		switch s.verb() {
		case "world":
			g.add("world", fmt.Sprint("nodes=", nodes), step(s.options()).String())
		case "connect", "kick", "delete":
			g.add(s[:2].String(), g.oneNodeOf(nodes), s[2:].String())
		case "diagnose":
			g.add("diagnose", g.oneNodeOf(nodes))
		default:
			g.script = append(g.script, s)
		}

		percent = max(percent*2/3, 5)
		if s.beginsFault() || slices.Contains([]string{"repair", "promote", "restart", "crash", "stop-node", "retire"}, s.verb()) {
			percent = 50
		}
		if !s.declares() && g.chance(percent) {
			g.operateCluster(nodes)
		}
	}
}

func (g *generator) operateCluster(nodes int) {
	client, breaks := g.client(), g.chance(20)
	reconnect := func() {
		if g.chance(40) {
			g.add("connect", client, g.oneNodeOf(nodes), g.with("races", 40, "&"))
		}
	}

	if breaks {
		g.add("break-rocketmq channel", g.pick("for=1", "for=2", "for=5", "denied"))
	}
	reconnect()
	g.add(g.pick("show", "show", "kick", "delete"), client, g.oneNodeOf(nodes))
	reconnect() // a late or repeated request would hit this connection
	if breaks && g.chance(70) {
		g.add("repair")
	}
}

// addDrains follows some of the operator's looks at a client with the drain of a node.
func (g *generator) addDrains(seed uint64) {
	g.Rand = rand.New(rand.NewPCG(seed, 0xd7a1))
	steps := g.script
	g.script = nil
	for _, s := range steps {
		g.script = append(g.script, s)
		if s.verb() == "show" && g.chance(40) {
			g.add("drain", g.oneNodeOf(3))
		}
	}

	// No client of a script reaches this limit, or its share of it.
	if i := slices.IndexFunc(g.script, func(s step) bool { return s.verb() == "drain" }); i >= 0 && g.chance(40) {
		g.script[i] = append(g.script[i], "full")
		g.addSettings("maxConn=500")
	}
}

func (g *generator) oneNodeOf(nodes int) string { return fmt.Sprint("node=", g.IntN(nodes)) }
