package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A generator writes the script of a seed. Each seed enables only some of the features, because a
// program that does everything keeps destroying the state that a bug needs ("swarm testing").
type generator struct {
	*rand.Rand
	enabled map[string]bool
	script  script

	clients, publishers, topics, filters, qosLevels, retainFlags []string
}

// A feature is enabled in the given percentage of the scripts. It adds options to the steps of
// other features, or has steps of its own, which are chosen in proportion to their weight.
type feature struct {
	name    string
	percent int
	weight  int
	steps   func(*generator)
}

var features = []feature{
	{"publish", 100, 24, func(g *generator) {
		g.add("publish", g.publisher(), g.message(), g.maybe(40, "count=", 2, 3, 6, 25, "3 mixed", "8 mixed"))
	}},
	{"large", 25, 2, func(g *generator) {
		g.add("publish", g.publisher(), "size=300KB", g.anyTopic(), g.message(), g.maybe(50, "count=", 2, 2, 8))
	}},
	{"subscribe", 100, 5, func(g *generator) { g.subscribe(g.client()) }},
	{"connect", 100, 8, func(g *generator) { g.connect(g.client()) }},
	{"leave", 90, 7, func(g *generator) { g.add(g.pick("disconnect", "vanish"), g.client()) }},
	{"wait", 90, 5, func(g *generator) { g.add("wait", "for="+g.pick(1, 1, 3, 3, 7, 20)) }},
	{"unsubscribe", 40, 3, func(g *generator) { g.add("unsubscribe", g.client(), g.oneOf(g.filters)) }},
	{"acl", 40, 4, func(g *generator) { g.deny(g.client()) }},
	{"operator", 25, 3, (*generator).operate},
	{"bans", 15, 3, (*generator).ban},
	{"backup", 10, 1, func(g *generator) { g.add("restore") }},
	{"export", 15, 1, func(g *generator) { g.add("migrate") }},
	{"retention", 15, 8, (*generator).flood},
	{"disk", 10, 10, (*generator).strainDisk},
	{"bridge", 50, 10, (*generator).disturbBridge},
	{"rocketmq", 12, 1, func(g *generator) { g.fault("break-rocketmq") }},
	{"http", 40, 2, func(g *generator) { g.fault("break-http", g.maybe(30, "hang")) }},
	{"memory", 15, 2, func(g *generator) { g.fault("break-memory", g.maybe(50, "percent=85")) }},
	{"cuts", 50, 6, func(g *generator) { g.add("cut", g.client(), g.fuse()) }},
	{"stalls", 40, 5, func(g *generator) { g.add(g.pick("stall", "stall", "resume"), g.client(), g.maybe(40, "reading")) }},
	{"restarts", 35, 2, func(g *generator) { g.add("restart", g.target(), g.maybe(40, "for=", 2, 8)) }},
	{"crashes", 45, 3, (*generator).crash},
	{name: "epilogue", percent: 25},
	{name: "sleeper", percent: 50},
	{name: "races", percent: 50},
	{name: "clean", percent: 50},
	{name: "groups", percent: 40},
	{name: "retained", percent: 60},
	{name: "wills", percent: 40},
	{name: "expiry", percent: 25},
	{name: "delayed", percent: 25},
	{name: "replay", percent: 20},
	{name: "limits", percent: 40},
	{name: "slow", percent: 25},
}

func generate(seed uint64, with, without []string) script {
	return runGenerator(seed, with, without).script
}

func runGenerator(seed uint64, with, without []string) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), enabled: map[string]bool{}}
	on := g.enabled
	g.enable(features, with, without)
	// Some features need others, exclude others, or matter most in combination.
	on["http"] = on["http"] && on["acl"]
	on["retention"] = on["retention"] || (on["disk"] && g.chance(25))
	on["large"] = on["large"] || (on["bridge"] && g.chance(25))
	floods := on["retention"] || on["disk"]
	on["slow"] = on["slow"] && !floods
	on["rocketmq"] = on["rocketmq"] && !floods
	g.chooseVocabulary()
	g.declareBroker()
	g.declareClients()
	urn := g.fillUrn(features)
	steps := 20 + g.IntN(100)
	if floods {
		steps /= 3 // a flood costs as much as a hundred other steps
	}
	for range steps {
		urn[g.IntN(len(urn))](g)
		if on["races"] && g.chance(40) {
			g.raceWithNext()
		}
	}
	if on["epilogue"] { // stale state often does harm only when the next process reuses its IDs
		g.script = append(g.script, parseScript("repair\nwait for=7\nrestart\nwait for=1")...)
		g.add("publish", g.client(), g.oneOf(g.topics), "qos=2 count=80")
	}
	g.limitBridge()
	g.addCommands(seed, with, without)
	g.script = orderGroups(g.script, seed, with, without)
	g.addConsumers(seed, with, without)
	g.amend(rand.NewPCG(seed, 0xdec0), with, without, []feature{
		{"provenance", 30, 0, (*generator).addProvenance},
		{"markers", 30, 0, (*generator).addMarkers},
		{"half-failures", 50, 0, (*generator).addHalfFailures},
	})
	g.addOperator(seed, with, without)
	g.Rand = rand.New(rand.NewPCG(seed, 0xc10c))
	g.enable([]feature{{name: "clock", percent: 25}}, with, without)
	on["clock"] = on["clock"] && !on["rocketmq"]
	if on["clock"] {
		g.addClockSteps()
	}
	g.addPast(seed, with, without)
	g.addUsers(seed, with, without)
	g.addDiagnoses(seed, with, without)
	g.addCompaction(seed, with, without)
	g.addAnyNode(seed, with, without)
	g.amend(rand.NewPCG(seed, 0x1057), with, without, []feature{
		{"wrong-clocks", 50, 0, (*generator).addWrongClocks},
		{"lost-clients", 60, 0, (*generator).addLostClients},
		{"isolation", 40, 0, (*generator).addIsolation},
		{"max-expiry", 25, 0, (*generator).addMaxExpiry},
	})
	g.addDrains(seed)
	g.amend(rand.NewPCG(seed, 0x9a7e), with, without, []feature{{"programs", 50, 0, (*generator).addPrograms}})
	g.amend(rand.NewPCG(seed, 0x1e41), with, without, []feature{{"oversized", 50, 0, (*generator).addOversized}})
	g.amend(rand.NewPCG(seed, 0x7a11), with, without, []feature{{"validation", 25, 0, (*generator).addValidation}})
	g.amend(rand.NewPCG(seed, 0x5ba7), with, without, []feature{{"exclusions", 40, 0, (*generator).addExclusions}})
	g.amend(rand.NewPCG(seed, 0xf03e), with, without, []feature{{"foreign-topics", 40, 0, (*generator).addForeignTopics}})
	g.amend(rand.NewPCG(seed, 0x4e3e), with, without, []feature{{"renewals", 25, 0, (*generator).addRenewals}})
	g.amend(rand.NewPCG(seed, 0x4e12), with, without, []feature{{"heirs", 30, 0, (*generator).addHeirs}})
	g.amend(rand.NewPCG(seed, 0x9050), with, without, []feature{{"queued-qos0", 30, 0, (*generator).addQueuedQoS0}})
	g.enabled["ordered"] = g.script.declaration("broker").text("orderedGroups") != ""
	return g
}

func (g *generator) enable(some []feature, with, without []string) {
	for _, f := range some {
		g.enabled[f.name] = (g.chance(f.percent) || slices.Contains(with, f.name)) && !slices.Contains(without, f.name)
	}
}

// fillUrn returns the steps of the enabled features, repeated according to their weights.
func (g *generator) fillUrn(some []feature) (urn []func(*generator)) {
	for _, f := range some {
		if g.enabled[f.name] {
			urn = append(urn, slices.Repeat([]func(*generator){f.steps}, f.weight*(1+g.IntN(2)))...)
		}
	}
	return urn
}

func (g *generator) raceWithNext() {
	last := &g.script[len(g.script)-1]
	*last = append(*last, "&")
}

// limitBridge may bound the backlog of the bridge.
func (g *generator) limitBridge() {
	for i, step := range g.script {
		if step[0] == "bridge" {
			g.script[i] = append(step, strings.Fields(g.with("limits", 30, "maxQueuedMessages=", 2, 10))...)
		}
	}
}

// amend adds features that only amend a finished script. They draw from a random stream of
// their own, so that the other steps of a seed stay the same.
func (g *generator) amend(stream rand.Source, with, without []string, some []feature) {
	g.Rand = rand.New(stream)
	for _, f := range some {
		g.enable([]feature{f}, with, without)
		if g.enabled[f.name] {
			f.steps(g)
		}
	}
}

// chooseVocabulary picks few names and values, so that the steps collide.
func (g *generator) chooseVocabulary() {
	g.clients = []string{"ann", "bob", "cat", "dan", "eve"}[:2+g.IntN(4)]
	g.publishers = g.clients[:min(1+g.IntN(5), len(g.clients))] // the others can stay offline
	g.retainFlags = []string{"retain"}
	for range 1 + g.IntN(4) {
		g.retainFlags = append(g.retainFlags, g.pick("", "retain", "clear"))
		level, leaf := g.pick("a", "b", "c", "c"), g.pick("/1", "/2")
		g.topics = append(g.topics, "topic="+level+leaf)
		filter := g.pick("#", "#", level+"/#", level+leaf, "+"+leaf)
		g.filters = append(g.filters, "filter="+filter+" "+g.with("groups", 60, "group=", "g", "h"))
		g.qosLevels = append(g.qosLevels, "qos="+g.pick(0, 1, 1, 2, 2))
	}
}

func (g *generator) declareBroker() {
	world := []string{"world", g.with("rocketmq", 100, "nodes=", 1, 2, 2)}
	broker := []string{"broker", g.with("limits", 40, "maxInflight=", 1, 3), g.with("limits", 55, "maxQueuedMessages=", 2, 10)}
	if g.enabled["http"] {
		world = append(world, "acl="+g.pick("http", "go-auth"))
	} else if g.enabled["acl"] {
		world = append(world, "acl=file")
	}
	broker = append(broker, g.with("retention", 100, "retention", "Time=1m", "Bytes=4MB", "Bytes=12MB", "Bytes=12MB"))
	if g.enabled["disk"] {
		world = append(world, "disk="+g.pick("16MB", "16MB", "24MB", "64MB"))
		broker = append(broker, g.maybe(50, "diskReserve=", "1MB", "4MB", "4MB"))
	}
	if g.enabled["bridge"] {
		world = append(world, "remotes="+g.pick(1, 2),
			g.with("slow", 100, "rate=", "10KB", "100KB"), g.with("slow", 60, "buffer=", "8KB", "128KB"))
		g.add("remote", g.with("large", 50, "maxPacketSizeInByte=128KB"))
		version := "protocolVersion=3.1.1"
		if g.chance(60) {
			version = "" // MQTT 5, with its fallback
		}
		g.add("bridge", version, g.with("limits", 30, "maxInflight=2"),
			g.maybe(25, "cleanSession=true localCleanSession=false"),
			g.maybe(30, "notifications=local"), g.maybe(20, "notificationTopic="+bridgeStateTopic))
	}
	g.add(world...)
	g.add(broker...)
}

func (g *generator) declareClients() {
	const sleeper = "zoe" // subscribes, and then stays offline until the end
	names := g.clients
	if g.enabled["sleeper"] {
		names = append([]string{sleeper}, names...)
	}
	for _, name := range names {
		expiry := "expiry=86400"
		if g.enabled["clean"] && g.chance(40) {
			expiry = g.maybe(50, "expiry=", 2, 6)
		}
		g.add("client", name, expiry, g.maybe(40, "version=", 3, 4, 4), g.maybe(10, "noLocal"), g.with("bridge", 45, "site=1"),
			g.with("limits", 40, "window=", 1, 2, 5), g.with("large", 20, "maxPacket=2KB"))
	}
	for _, name := range names {
		if g.enabled["acl"] && g.chance(60) {
			g.deny(name)
		}
		if name == sleeper || g.chance(70) {
			g.connect(name)
			g.subscribe(name)
		}
		if name == sleeper || (g.enabled["leave"] && g.chance(15)) {
			g.add("disconnect", name)
		}
	}
}

func (g *generator) connect(client string) {
	will := g.with("wills", 70, "will")
	if will != "" {
		will = fmt.Sprintln(will, g.oneOf(g.topics), g.oneOf(g.qosLevels), g.with("retained", 40, "retain"), g.maybe(30, "delay=", 1, 4))
	}
	g.add("connect", client, g.with("clean", 20, "clean"), g.with("rocketmq", 50, "node=1"), strings.TrimSpace(will))
}

func (g *generator) subscribe(client string) {
	g.add("subscribe", client, g.oneOf(g.filters), g.oneOf(g.qosLevels), g.with("replay", 50, "replay=", 1, 600))
}

func (g *generator) message() string {
	return strings.Join([]string{
		g.oneOf(g.topics), g.oneOf(g.qosLevels), g.with("retained", 80, g.oneOf(g.retainFlags)),
		g.with("expiry", 40, "expiry=", 1, 5), g.with("delayed", 50, "delay=", 1, 2, 5), g.with("large", 20, "size=5KB"),
	}, " ")
}

// anyTopic may return a topic that the other steps leave alone.
func (g *generator) anyTopic() string {
	return g.pick(g.oneOf(g.topics), "topic="+g.pick("a", "b", "c")+"/3")
}

func (g *generator) deny(client string) {
	g.add("deny", client, g.maybe(70, "read=", "a", "c", "ab", "ac", "bc", "abc"), g.maybe(20, "write=", "a", "b", "c"))
}

func (g *generator) operate() {
	g.add(g.pick("kick "+g.client(), "delete "+g.client(), "inject "+g.message(), "cancel"))
}

func (g *generator) ban() {
	if verb, client := g.pick("ban", "unban", "unban"), g.client(); verb == "ban" {
		g.add(verb, client, g.maybe(60, "purge"))
	} else {
		g.add(verb, client)
	}
}

func (g *generator) crash() {
	if g.enabled["rocketmq"] || g.chance(50) {
		g.add("crash", g.target(), g.maybe(30, "for=", 2, 8), g.with("rocketmq", 30, "wipe"))
	} else {
		g.add("doom", g.target(), fmt.Sprint("operation=", 1+g.IntN(12)), g.maybe(40, "eio"))
	}
}

// flood publishes enough to fill segments, to any topic, and sometimes lets them grow old.
func (g *generator) flood() {
	g.add("publish", g.publisher(), g.anyTopic(), "qos=1 size=100KB paced",
		g.with("delayed", 50, "delay=", 5, 60), g.with("disk", 50, "count=150"), "count="+g.pick(12, 25))
	if g.chance(20) {
		g.add("wait for=70")
	}
}

func (g *generator) strainDisk() {
	if g.chance(70) {
		g.flood()
	} else {
		g.fault("fill", g.maybe(30, "free=", "1", "300KB"), g.maybe(40, "quota"))
	}
}

func (g *generator) disturbBridge() {
	g.fault(g.pick("break-link", "break-link "+g.fuse(), "break-link "+g.fuse(), "fill"), "site="+g.pick(1, 1, 1, 2))
}

// fault either begins a fault, or ends the current ones.
func (g *generator) fault(words ...string) {
	for _, s := range slices.Backward(g.script) {
		if s.verb() == "repair" {
			break
		}
		if s.beginsFault() {
			g.add("wait", g.maybe(50, "for=", 2, 12))
			g.add("repair")
			g.add("wait", g.maybe(50, "for=", 2, 7))
			return
		}
	}
	g.add(words...)
	g.add("wait", g.maybe(50, "for=2")) // the broker may or may not have noticed
}

func (g *generator) fuse() string {
	return fmt.Sprint("packet=", 1+g.IntN(8), " ", g.maybe(50, "before"))
}

func (g *generator) target() string {
	return g.with("rocketmq", 50, "node=1") + " " + g.with("bridge", 30, "site=1")
}

// add appends a step. If an option is given twice, the first value applies.
func (g *generator) add(words ...string) {
	s := step{}
	for _, word := range strings.Fields(strings.Join(words, " ")) {
		if key, _, _ := strings.Cut(word, "="); len(s) == 0 || s.text(key) == "" {
			s = append(s, word)
		}
	}
	g.script = append(g.script, s)
}

func (g *generator) chance(percent int) bool   { return g.IntN(100) < percent }
func (g *generator) client() string            { return g.oneOf(g.clients) }
func (g *generator) publisher() string         { return g.oneOf(g.publishers) }
func (g *generator) oneOf(all []string) string { return all[g.IntN(len(all))] }
func (g *generator) pick(all ...any) string    { return fmt.Sprint(all[g.IntN(len(all))]) }

// maybe returns an option with one of its values, or "".
func (g *generator) maybe(percent int, option string, values ...any) string {
	switch {
	case !g.chance(percent):
		return ""
	case len(values) == 0:
		return option
	}
	return option + g.pick(values...)
}

// with is like maybe, for an option that belongs to a feature.
func (g *generator) with(feature string, percent int, option string, values ...any) string {
	if !g.enabled[feature] {
		return ""
	}
	return g.maybe(percent, option, values...)
}
