package model

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	retainedTopic = "MQTT_SYS_RETAINED"
	// tombstoneTime is how long nodes remember a deletion, and how old a record must be before
	// compaction skips it.
	tombstoneTime = 10 * time.Minute
	// The step age updates enough topics to reach both queues of the retained log, and each of them
	// often enough to make its queue worth compacting.
	hotTopics, hotUpdates = 4, 40
)

// changeCluster performs the steps that concern the retained log or the members of a cluster. They
// begin by ending its faults, because only then is their outcome certain.
func (b *broker) changeCluster(s step) {
	if !b.clustered || !b.w.setup.has("spread") {
		b.w.skip("the world lacks the option nodes or spread")
		return
	}

	b.repair()
	b.awaitRecovery()
	switch s.verb() {
	case "age":
		b.ageRetainedLog()
	case "truncate-retained":
		b.truncateRetainedLog(s)
	case "retire":
		b.retire(s)
	case "stop-node":
		b.stopNode(s)
	case "return-node":
		b.returnNode(s)
	case "try-node":
		b.tryNode(s)
	}
}

func (b *broker) awaitRecovery() {
	if b.disturbed(at(b.w.now())) {
		b.w.sleep(b.grace() + pause)
	}
	b.w.supervise()
}

// ageRetainedLog writes obsolete records, and requires that a new node later skips them.
func (b *broker) ageRetainedLog() {
	w := b.w
	// The obsolete records must also outweigh the values that compaction has to rewrite.
	size := 3 * w.maxRetainedBytes() / hotUpdates
	c := w.client(auditorOf(b.site))
	for range hotUpdates {
		for i := range hotTopics {
			c.publish(stepf("publish topic=a/hot%d qos=1 retain size=%d", i, size))
		}
		w.await("an update", func() bool { return len(c.requests) == 0 })
		w.sleep(pause)
	}
	c.disconnect()

	w.sleep(tombstoneTime + time.Minute)
	b.tryNode(step{"try-node", "skips"})
}

// maxRetainedBytes returns an upper bound on the total size of the retained payloads.
func (w *world) maxRetainedBytes() (total int) {
	largest := map[string]int{}
	for _, m := range w.messages {
		if m.retain && m.size > largest[m.topic] {
			total += m.size - largest[m.topic]
			largest[m.topic] = m.size
		}
	}
	return total
}

// truncateRetainedLog removes only what a running node can restore, so nothing may be lost. That
// rules out the messages that are old enough for the nodes to have forgotten a deletion.
func (b *broker) truncateRetainedLog(s step) {
	w := b.w
	w.sleep(b.lag())
	oldest, removed := time.Now().Add(time.Minute-tombstoneTime), 0
	oldest = time.UnixMilli(max(oldest.UnixMilli(), b.rocketmq.forgetting.deletedBefore.Load()))
	for _, target := range b.rocketmq.cluster.Brokers {
		if s.text("broker") == "" || target == b.rocketmq.broker(s) {
			removed += target.LoseTail(retainedTopic, cmp.Or(s.number("back"), 1), oldest)
		}
	}
	w.record(&b.faults, &b.outages, &b.unreachable)()
	if removed == 0 {
		w.skip("the retained log has no recent message")
		return
	}

	b.truncations = append(b.truncations, at(w.now()))
	if s.has("crash") && len(b.nodes) > 1 {
		b.node(s).restart(append(step{"crash"}, s.options()...))
	}
	b.awaitRecovery()
}

// stopNode stops the last node until returnNode. The other nodes must provide full service.
func (b *broker) stopNode(s step) {
	if len(b.nodes) == 1 || b.stopped != nil {
		b.w.skip("no node can be spared")
		return
	}
	b.stopped = b.removeNode(s.has("crash"))
}

func (b *broker) returnNode(s step) {
	p := b.stopped
	if p == nil {
		b.w.skip("no node is stopped")
		return
	}
	b.stopped = nil
	b.addNode(p, s)
}

// tryNode adds a node for a short time. It has an empty dataDir, so it shows what the log holds.
func (b *broker) tryNode(s step) {
	const portOffset = 500 // beyond the ports of the permanent nodes
	p := &process{broker: b, machine: machine{port: b.nodes[0].port + portOffset}}
	p.replaceDisk()
	b.addNode(p, s)
	b.removeNode(false)
}

// addNode starts a node, and makes the auditor read its retained messages.
func (b *broker) addNode(p *process, s step) {
	w := b.w
	b.nodes = append(b.nodes, p)
	endOutage := b.beginOutage()
	p.start()
	endOutage()
	if read := p.countRetainedReads(); s.has("skips") && read >= hotTopics*hotUpdates/2 {
		w.abort("history not skipped", "node %d has read %d records of the retained log", p.port, read)
	}

	c := w.client(auditorOf(b.site))
	c.connect(stepf("connect node=%d", len(b.nodes)-1))
	c.subscribe(stepf("subscribe qos=1"))
	w.sleep(b.grace() + b.lag())
	c.disconnect()
	w.sleep(pause)
}

func (b *broker) removeNode(crash bool) *process {
	defer b.beginOutage()()
	last := len(b.nodes) - 1
	p := b.nodes[last]
	p.stop(crash)
	b.nodes = slices.Delete(b.nodes, last, last+1)
	for _, c := range where(b.clients(), func(c *client) bool { return c.node == p }) {
		c.node = b.nodes[0]
	}
	return p
}

var retainedReads = regexp.MustCompile(`(?m)^rocketmqtt_rocketmq_retained_records_read_total \d+$`)

func (p *process) countRetainedReads() int {
	page, err := p.w.request(p.port+2, "GET", "/metrics", nil)
	p.w.must("read the metrics", err)
	_, value, _ := strings.Cut(string(retainedReads.Find(page)), " ")
	n, err := strconv.Atoi(value)
	p.w.must("parse a counter", err)
	p.w.tracef("node %d has read %d records of the retained log", p.port, n)
	return n
}
