package model

import (
	"math/rand/v2"
	"slices"
)

// addPast weaves in the features that give a step unfinished business to deal with. Each has its
// own random numbers, so the rest of the script is the same with and without it.
func (g *generator) addPast(seed uint64, with, without []string) {
	for i, f := range []feature{
		{"refilter", 20, 0, (*generator).addFilterChanges},
		{"open-exchanges", 40, 0, (*generator).addOpenExchanges},
		{"damage", 15, 0, (*generator).addDamage},
		{"stored-users", 20, 0, (*generator).addStoredUsers},
	} {
		g.Rand = rand.New(rand.NewPCG(seed, 0x70617374+uint64(i)))
		g.enable([]feature{f}, with, without)
		if g.enabled[f.name] {
			f.steps(g)
		}
	}
}

// weave calls add after about n steps of the script.
func (g *generator) weave(n int, add func()) {
	steps := g.script
	g.script = nil
	for _, s := range steps {
		g.script = append(g.script, s)
		if !s.declares() && g.IntN(len(steps)) < n {
			add()
		}
	}
}

// addFilterChanges makes clients replace one filter with another, mostly while they have a backlog.
func (g *generator) addFilterChanges() {
	g.weave(2, func() {
		client, topic := g.client(), g.oneOf(g.topics)
		subscribe := func() (filter string) {
			name := step{"", topic}.text("topic")
			filter = "filter=" + g.pick("#", "+/+", name, name[:1]+"/#", "+"+name[1:], "+/1")
			g.add("subscribe", client, filter, "qos="+g.pick(0, 1, 1, 1, 2, 2, 2), g.with("races", 20, "&"))
			return filter
		}
		g.limitWindow(client)
		current := subscribe()
		for range 1 + g.IntN(3) {
			g.add("stall", client)
			g.add("publish", g.publisher(), topic, "qos="+g.pick(1, 2), "count="+g.pick(3, 8, 30))
			next := subscribe()
			g.add("unsubscribe", client, current, g.with("races", 40, "&"))
			current = next
		}
	})
}

// limitWindow makes a few messages enough for a backlog.
func (g *generator) limitWindow(client string) {
	for i, s := range g.script {
		if s.verb() == "client" && s.client() == client && s.text("window") == "" {
			g.script[i] = append(slices.Clip(s), "window="+g.pick(1, 2, 5))
		}
	}
}

// addOpenExchanges cuts a publisher off in the middle of a QoS 2 exchange before the broker's state
// is copied or reloaded. Afterward, the publisher reuses its packet IDs.
func (g *generator) addOpenExchanges() {
	steps, client := g.script, g.publisher()
	publish := func() { g.add("publish", client, g.oneOf(g.topics), "qos=2", g.maybe(40, "count=", 2, 3)) }
	g.script = nil
	for _, s := range steps {
		if !slices.Contains([]string{"backup", "restore", "migrate", "restart", "crash"}, s.verb()) {
			g.script = append(g.script, s)
			continue
		}
		if g.chance(70) {
			g.add("cut", client, "packet="+g.pick(1, 2, 3, 3, 4, 5), g.maybe(70, "before"))
			publish()
		}
		if s.verb() == "migrate" && g.chance(50) {
			s = append(slices.Clip(s), "late")
		}
		g.script = append(g.script, s)
		if g.chance(70) {
			publish()
		}
	}
}
