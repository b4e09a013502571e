package model

import (
	"fmt"
	"slices"
)

// addRenewals makes RocketMQ forget, and lets clients sleep through that.
func (g *generator) addRenewals() {
	if !g.enabled["rocketmq"] {
		g.enabled["renewals"] = false
		return
	}

	const sleeper = "sam" // which the other steps leave alone
	i := slices.IndexFunc(g.script, func(s step) bool { return s.verb() == "world" })
	steps := g.script
	g.script = slices.Clone(steps[:i])
	g.add(steps[i].String(), "forgetful")
	g.add("client", sleeper, "expiry=86400", g.maybe(30, "version=", 3, 4), g.maybe(40, "window=", 1, 2, 5))
	g.script = append(g.script, steps[i+1:]...)

	sleeps := 1 + g.IntN(2)
	steps, g.script = g.script, nil
	for i, s := range steps {
		g.script = append(g.script, s)
		for !s.declares() && g.IntN(len(steps)-i) < sleeps {
			g.sleepThroughRenewals(g.pick(sleeper, sleeper, g.client()))
			sleeps--
		}
	}
}

// sleepThroughRenewals gives a client a backlog, and disturbs its renewals.
func (g *generator) sleepThroughRenewals(client string) {
	topics := []string{g.oneOf(g.topics), g.oneOf(g.topics), "topic=c/1"} // in the default topic
	filter := func() string {
		return g.pick("filter=#", "filter=+/1", g.oneOf(g.filters), "filter="+step{"", g.oneOf(topics)}.text("topic"))
	}
	publisher := g.publisher()
	publish := func() {
		g.add("publish", publisher, g.oneOf(topics), g.maybe(75, "qos=", 1, 2, 2), g.maybe(60, "count=", 2, 3, 6, "5 mixed"),
			g.with("expiry", 30, "expiry=", 45, 100, 1000), g.maybe(15, "size=2KB"), g.maybe(30, g.message()))
	}

	g.add("repair")
	g.add("connect", client, g.anyNode(), g.with("wills", 50, "will qos=1 delay=", 0, 4, 45))
	g.add("subscribe", client, g.pick("filter=#", filter()), "qos="+g.pick(1, 2, 2))
	for range g.IntN(3) {
		g.add("subscribe", client, filter(), "qos="+g.pick(0, 1, 2, 2))
	}
	for range 1 + g.IntN(3) {
		if g.chance(60) { // messages stay in flight, and some of them never arrive
			g.add(g.pick("stall "+client, "stall "+client+" reading", "cut "+client+" "+g.fuse()))
			publish()
		}
		if g.chance(15) {
			g.add("crash", g.anyNode())
		}
		g.add(g.pick("disconnect", "vanish"), client)
		publish()
		publish()

		if g.chance(25) { // without the option pinned, the copies then fail over
			faults := []string{"break-writes", "break-writes", g.anyFault(), g.anyFault(), "break-rocketmq channel", "break-clock days=10"}
			if g.enabled["bridge"] {
				faults = append(faults, "fill site=1")
			}
			g.add(g.oneOf(faults), g.maybe(50, "broker=1"), g.anyNode())
		}
		g.add("await-copy", g.pick("", "afterMs=1000", "afterMs=1875", "lateMs=400", "lateMs=400", "lateMs=7000",
			"record lateMs=400", "record lateMs=7000", "lose=1", "lose=100"), g.maybe(50, "&"))
		// A message of another node can pass the copies.
		if g.script[len(g.script)-1].number("lateMs") > 0 && g.chance(50) {
			for node := range 2 {
				g.add("connect", publisher, fmt.Sprint("node=", node), "&")
				g.add("publish", publisher, "topic=c/1 qos=2 &")
				g.add("publish", publisher, "topic=c/2 qos=1")
			}
		}
		for range g.IntN(4) {
			g.disturbRenewal(client, filter(), publish)
		}
		g.add("wait", g.maybe(70, "for=", 2, 8))
		g.add("repair")
		if g.chance(50) {
			g.add("vanish", client)
			g.add("wait", "for="+g.pick(45, 80, 130))
			g.disturbRenewal(client, filter(), publish)
			g.add("repair")
		}
	}
	g.add("vanish", client)
	g.add("wait for=80")
}

func (g *generator) disturbRenewal(client, filter string, publish func()) {
	switch n := g.IntN(100); {
	case n < 35:
		g.add(g.pick("wait", "cut "+client+" "+g.fuse()), "&")
		g.add("connect", client, g.anyNode(), g.maybe(20, "early"), g.maybe(50, "&"))
		g.add(g.pick("wait", "stall "+client, "subscribe "+client+" qos="+g.pick(1, 2), "unsubscribe "+client), filter)
		g.add(g.pick("wait", "vanish", "disconnect"), client)
	case n < 60:
		publish()
	case n < 75:
		g.add(g.pick("crash", "crash wipe", "restart"), g.anyNode())
	case n < 87:
		g.add(g.anyFault(), g.maybe(50, "broker=1"), g.anyNode())
	case g.enabled["acl"] && g.chance(50):
		g.deny(client)
	case g.enabled["export"] && g.chance(50):
		g.add("migrate")
	default:
		g.add("rewind", client, "by="+g.pick(0, 20, 33, 3600), g.anyNode())
	}
}
