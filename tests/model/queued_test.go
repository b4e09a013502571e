package model

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// addQueuedQoS0 sets queueQos0, lowers the QoS of some steps, and lets QoS 0 messages meet
// subscribers that are offline or behind.
func (g *generator) addQueuedQoS0() {
	if g.chance(85) { // otherwise, the subscriptions are older than the key
		g.addSettings(g.queuedTopics())
	}
	for i, s := range g.script {
		if (s.verb() == "publish" || s.verb() == "subscribe") && s.text("qos") != "" && g.chance(25) {
			g.script[i] = slices.Clone(s)
			g.script[i][slices.Index(s, "qos="+s.text("qos"))] = "qos=0"
		}
	}

	g.weave(3, g.missQoS0)
	g.weave(2, g.interruptStream)
	if g.chance(40) || g.script.declaration("broker").text("queueQos0") == "" {
		g.weave(2, g.editQueuedTopics)
	}
}

func (g *generator) queuedTopics() string {
	name := step{"", g.oneOf(g.topics)}.text("topic")
	return "queueQos0=" + g.pick("#", "#", "#", name, name[:1]+"/#", "+"+name[1:]+";c/#")
}

func (g *generator) editQueuedTopics() {
	g.add("set", g.maybe(40, "queueQos0=none"), g.queuedTopics(), g.with("crashes", 30, "crash"), "restart")
}

func (g *generator) publishQoS0(publisher, topic string) {
	g.add("publish", publisher, topic, "qos=0", g.maybe(60, "count=", 2, 3, 25, "4 mixed"),
		g.with("expiry", 30, "expiry=", 1, 5), g.with("large", 30, "size=100KB"), g.with("races", 30, "&"))
}

// missQoS0 publishes while a subscriber or a consumer cannot take the messages, and afterward.
func (g *generator) missQoS0() {
	client, publisher, topic := g.client(), g.publisher(), g.oneOf(g.topics)
	if g.chance(60) {
		g.add("subscribe", client, g.pick(g.oneOf(g.filters), "filter=#"), "qos="+g.pick(0, 0, 1, 2))
	}
	obstacles := []string{"disconnect " + client, "vanish " + client, "stall " + client + " reading"}
	if g.enabled["disk"] && g.chance(60) {
		g.add("repair") // two fills in a row would use up the ballast
		g.add(g.oneOf(obstacles))
		g.add("fill free=300KB")
		g.add("wait", g.maybe(50, "for=2"))
		g.publishQoS0(publisher, topic)
		g.add("repair")
	} else {
		g.add(g.oneOf(append(obstacles, g.anyFault())))
		g.publishQoS0(publisher, topic)
	}

	switch {
	case g.chance(25):
		g.editQueuedTopics()
	case g.enabled["crashes"] && g.chance(30):
		g.crash()
	}
	if g.chance(70) {
		g.add("repair")
		g.add(g.pick("connect", "resume"), client, g.anyNode(), g.with("races", 50, "&"))
		g.publishQoS0(publisher, topic)
	}
}

// interruptStream changes a subscriber in the middle of a stream of messages. On a slow disk, some
// of them have then been delivered but are not durable yet.
func (g *generator) interruptStream() {
	client, publisher, topic := g.client(), g.publisher(), g.oneOf(g.topics)
	filters := []string{g.oneOf(g.filters), "filter=" + step{"", topic}.text("topic"), "filter=#"}
	g.add("subscribe", client, g.oneOf(filters), "qos="+g.pick(0, 0, 1, 2))
	g.add("meter", publisher, topic, "count="+g.pick(8, 20, 30))
	if !g.enabled["rocketmq"] && g.chance(80) {
		g.add("slow-sync")
	}

	for range 1 + g.IntN(4) {
		switch {
		case g.enabled["crashes"] && g.chance(10):
			g.add("crash", g.target())
		case g.enabled["restarts"] && g.chance(15):
			g.add("restart", g.target())
		case g.chance(25):
			g.publishQoS0(publisher, topic)
		case g.chance(60):
			g.add(g.pick("disconnect", "vanish", "connect", "connect", "stall"), client, g.anyNode())
		default:
			g.add(g.pick("subscribe", "subscribe", "unsubscribe"), client, g.oneOf(filters), "qos="+g.pick(0, 0, 1))
		}
	}
	g.add("wait", g.maybe(60, "for=1"))
}

// usesQueueQoS0 reports whether the local broker has the key at some time.
func (s script) usesQueueQoS0() bool {
	return slices.ContainsFunc(s, func(st step) bool { return st.text("queueQos0") != "" })
}

// A meter is the state of the step "meter".
type meter struct {
	message step
	left    int
	next    instant
}

// startMeter makes the client publish QoS 0 messages while the following steps run, and in
// particular while they wait for a CONNACK or a restart.
func (c *client) startMeter(s step) {
	if !c.online() {
		c.w.skip("the client cannot connect")
		return
	}
	c.meter = meter{step{"publish", "topic=" + s.text("topic")}, max(s.number("count"), 1), c.w.now()}
}

// pollMeter sends the next message if it is due, and reports whether it was. A meter that has lost
// its connection stays offline.
func (c *client) pollMeter() bool {
	const interval = 53 * time.Millisecond
	if c.meter.left == 0 || c.w.now() < c.meter.next {
		return false
	}
	if c.conn != nil && c.conn.session != nil && c.w.repaired == 0 {
		c.publish(c.meter.message)
	}
	c.meter.left, c.meter.next = c.meter.left-1, c.w.now()+interval
	time.AfterFunc(interval, func() { syncutil.Wake(c.w.host.Readable) })
	return true
}

// slowSync is how long a sync takes after the step "slow-sync". Otherwise it takes no time, and
// only a race could separate the delivery of a QoS 0 message from its storage.
const slowSync = 300 * time.Millisecond

func (b *broker) slowDownSyncs() {
	if b.clustered {
		b.w.skip("a node on RocketMQ has no log")
		return
	}
	slow := span{b.w.now(), b.w.now() + time.Second + slowSync}
	b.faults, b.slowSyncs = append(b.faults, slow), append(b.slowSyncs, slow)
	b.slowUntil.Store(time.Now().Add(time.Second).UnixNano())
}

// slowDisk delays the syncs of the log's segments that begin before a time, in Unix nanoseconds.
type slowDisk struct {
	vfs.FS
	until *atomic.Int64
}

// Create implements vfs.FS.
func (d slowDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, c)
	return d.wrap(name, f), err
}

// OpenReadWrite implements vfs.FS.
func (d slowDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name, c, opts...)
	return d.wrap(name, f), err
}

func (d slowDisk) wrap(name string, f vfs.File) vfs.File {
	if f == nil || d.PathBase(d.PathDir(name)) != "log" {
		return f
	}
	return slowFile{f, d.until}
}

type slowFile struct {
	vfs.File
	until *atomic.Int64
}

// SyncData implements vfs.File.
func (f slowFile) SyncData() error {
	if time.Now().UnixNano() < f.until.Load() {
		time.Sleep(slowSync)
	}
	return f.File.SyncData()
}
