package model

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// addUsers weaves the feature "users" into a finished script. It has its own random numbers and
// separates no steps that race, so the rest of the script is the same with and without it.
func (g *generator) addUsers(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0x75736572))
	g.enable([]feature{{name: "users", percent: 20}}, with, without)
	if !g.enabled["users"] {
		return
	}
	steps, names := g.script, []string{"user=a", "user=b"}[:1+g.IntN(2)]
	g.script = nil
	for _, s := range steps {
		g.script = append(g.script, s)
		if s.declares() || s.has("&") {
			continue
		}
		if g.IntN(len(steps)) < 8 || (s.beginsFault() && g.chance(30)) {
			g.provision(g.oneOf(names))
		}
	}
}

// provision adds a few steps for one user, sometimes during a fault of their own.
func (g *generator) provision(user string) {
	broken := g.chance(20) || (g.enabled["half-failures"] && g.chance(30))
	if broken && g.enabled["half-failures"] && g.chance(60) { // cuts one node off, or splits them
		g.add("break-path broker=0", g.anyNode())
		g.add("break-path broker=1", g.anyNode())
	} else if broken {
		g.add(g.anyFault())
	}
	for range 1 + g.IntN(5) {
		switch n := g.IntN(100); {
		case n < 8:
			g.add("add-user", user, g.anyNode(), g.maybe(30, "", "chosen"))
		case n < 45:
			g.add("set-user", user, g.anyNode(), g.maybe(35, "", "chosen", "reuse=0", "reuse=0", "reuse=1"),
				g.maybe(50, "keep=", 1, 5, 20, 3600))
			if g.chance(30) {
				g.add("list-old", g.anyNode())
			}
		case n < 52:
			g.add("end-old", user, g.anyNode())
		case n < 65:
			g.add("delete-user", user, g.anyNode())
		case n < 72 && g.enabled["rocketmq"]:
			g.add("lose-users", g.maybe(40, "broker=", 0, 1), g.maybe(40, "after=", 1, 3))
		default:
			g.add("login", user, g.anyNode())
		}
		if g.enabled["races"] && g.chance(40) {
			g.raceWithNext()
		}
		if g.enabled["crashes"] && g.chance(8) {
			g.crash()
		}
	}
	g.add("wait", g.maybe(50, "for=2"))
	if broken {
		g.add("repair")
		g.add("wait", g.with("rocketmq", 60, "for=20")) // the next change would hide a wrong merge
	}
	g.add("login", user, g.anyNode())
}

func (g *generator) anyNode() string { return g.with("rocketmq", 50, "node=1") }

// addStoredUsers makes the clients log in as stored users, which are deleted, created again and
// given new passwords while their sessions have backlogs.
func (g *generator) addStoredUsers() {
	var users []string
	for i, s := range g.script {
		if s.verb() == "client" {
			g.script[i] = append(slices.Clip(s), "stored")
			users = append(users, "user="+s.client())
		}
	}
	deleted := ""
	g.weave(5, func() {
		if deleted == "" && g.chance(75) {
			deleted = g.pick(users[0], g.oneOf(users)) // the sleeper is the first
			g.add("delete-user", deleted, g.anyNode(), g.with("races", 40, "&"))
		} else {
			g.add("set-user", cmp.Or(deleted, g.oneOf(users)), g.anyNode(), g.maybe(30, "keep=", 1, 20))
			deleted = ""
		}
	})
}
