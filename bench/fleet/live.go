package main

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// pace calls f(0) through f(n-1) at even intervals over the duration d.
func (l *lab) pace(n int, d time.Duration, f func(i int)) {
	began := time.Now()
	for i := 0; i < n && l.ctx.Err() == nil; i++ {
		if ahead := d*time.Duration(i)/time.Duration(n) - time.Since(began); ahead > time.Millisecond {
			l.pause(ahead)
		}
		f(i)
	}
}

func (l *lab) pacedSeconds() int { return max(1, int(l.duration.Seconds()/6)) }

// onePerSecond makes each publisher send one 16-byte message per second to its own topic, and
// measures until all messages are delivered. The subscribe callback connects the subscribers.
func (l *lab) onePerSecond(publishers int, subscribe func(n *peer.Process, receive func([]byte))) {
	n := l.startNode()
	if n == nil {
		return
	}
	t := new(latencies)
	l.createTopic(n, l.first)
	subscribe(n, func(payload []byte) { t.add(age(payload)) })
	clients := make([]*client, publishers)
	l.each(publishers, 200, func(i int) { clients[i] = l.connect(n, device{id: fmt.Sprint("pub", i)}) })
	l.settle()
	l.measure(grouped(int64(publishers))+" publishers", t, func() (int, string) {
		seconds, payload := l.pacedSeconds(), make([]byte, 16)
		var out []byte
		l.pace(seconds*publishers, time.Duration(seconds)*time.Second, func(i int) {
			out = minimqtt.AppendPublish(out[:0], uint16(1+i/publishers), fmt.Appendf(nil, "%s/%d", l.first, i%publishers), stamp(payload))
			clients[i%publishers].write(out)
		})
		l.until("all messages are delivered", func() bool { return t.count() >= seconds*publishers })
		return t.count(), ""
	})
}

var pointToPoint = scenario{
	name: "p2p", title: "Open MQTT Benchmark Suite: point to point", per: "message", targets: allTargets, sizes: []int{900, 9000},
	columns: []string{colCPU, colP99},
	about: "Each publisher sends one 16-byte message per second to its own topic, which has one subscriber. The\n" +
		"suite specifies 50,000 pairs, but a limit of 20,000 open files allows only 9,000.",
	run: func(l *lab, pairs int) {
		l.onePerSecond(l.scaled(pairs), func(n *peer.Process, receive func([]byte)) {
			l.each(l.scaled(pairs), 200, func(i int) {
				l.connect(n, device{id: fmt.Sprint("sub", i), filter: fmt.Sprintf("%s/%d", l.first, i), receive: receive})
			})
		})
	},
}

var fanIn = scenario{
	name: "fanin", title: "Open MQTT Benchmark Suite: shared fan-in", per: "message", targets: allTargets, sizes: []int{1800, 18_000},
	columns: []string{colCPU, colP99},
	about: "Each publisher sends one 16-byte message per second to its own topic. One shared subscription with\n" +
		"one member per 100 publishers receives all messages. The suite specifies 50,000 publishers.",
	run: func(l *lab, publishers int) {
		l.onePerSecond(l.scaled(publishers), func(n *peer.Process, receive func([]byte)) {
			l.each(l.scaled(publishers/100), 200, func(i int) {
				l.connect(n, device{id: fmt.Sprint("sub", i), filter: "$share/benchmark/" + l.first + "/+", receive: receive})
			})
		})
	},
}

var fullLoad = scenario{
	name: "full", title: "The cost of the index at full load", per: "message", targets: ourTargets, sizes: []int{4, 1_000_000},
	columns: []string{colCPU},
	about: "Four publishers send as fast as they can to four subscribers, on one node with the topic index and on one with\n" +
		"`maxIndexBytes=0`. The nodes alternate, six turns each, so that both run under the same conditions. The cost of\n" +
		"a turn includes the index merges that it triggers. Afterwards, " +
		"a sleeping device reconnects to check that the index is up to date.",
	run: func(l *lab, topics int) {
		sides := []*loadedNode{{what: "index"}, {what: "no index", settings: []string{"maxIndexBytes=0"}}}
		for i, s := range sides {
			s.start(l, fmt.Sprint(l.first, "x", i), max(topics/l.divide, floodPublishers))
		}
		all := l.nodes
		defer func() { l.nodes = all }()
		const turns = 6
		for turn := 0; turn < 2*turns && l.ctx.Err() == nil; turn++ {
			sides[(turn+turn/2)%2].load(l, l.duration/turns)
		}
		for _, s := range sides {
			s.report(l)
		}
	},
}

// loadedNode is one of the two nodes that fullLoad compares.
type loadedNode struct {
	what     string
	settings []string
	node     *peer.Process
	first    string
	topics   int

	sent      int
	delivered atomic.Int64
	latencies latencies
	total     row
}

func (s *loadedNode) start(l *lab, first string, topics int) {
	s.node = l.startNode(s.settings...)
	if s.node == nil {
		return
	}
	s.first, s.topics = first, topics
	l.createTopic(s.node, first)
	l.connect(s.node, device{id: first + "-sleeper", persistent: true, filter: first + "/+/7/cmd"}).leave()
	for p := range floodPublishers {
		l.connect(s.node, device{
			id: fmt.Sprint(first, "-", p), filter: fmt.Sprintf("%s/%d/#", first, p),
			busy: true, receive: func(payload []byte) {
				if s.delivered.Add(1)%64 == 0 {
					s.latencies.add(age(payload))
				}
			},
		})
	}
}

func (s *loadedNode) load(l *lab, d time.Duration) {
	l.nodes = []*peer.Process{s.node}
	before, began := l.usage(), time.Now()
	var over atomic.Bool
	defer time.AfterFunc(d, func() { over.Store(true) }).Stop()
	base := s.sent / floodPublishers * floodPublishers
	s.sent += l.flood(s.node, func(dst []byte, i int) []byte {
		if over.Load() {
			return nil
		}
		dst = strconv.AppendInt(append(append(dst, s.first...), '/'), int64(i%floodPublishers), 10)
		return append(strconv.AppendInt(append(dst, '/'), int64((base+i)%s.topics), 10), "/telemetry"...)
	})
	l.until("all messages are delivered", func() bool { return s.delivered.Load() >= int64(s.sent) })
	s.total.took += time.Since(began)
	l.settle()
	after := l.usage()
	s.total.cpu += after.cpu - before.cpu
	s.total.rocketmqCPU += after.rocketmqCPU - before.rocketmqCPU
	s.total.read += after.read - before.read
	s.total.peak = after.peak
}

func (s *loadedNode) report(l *lab) {
	if l.ctx.Err() != nil {
		return
	}
	r := s.total
	r.target, r.what, r.count = l.target, grouped(int64(s.topics))+" topics, "+s.what, s.sent
	r.note = grouped(int64(float64(s.sent)/r.took.Seconds())) + " messages per second"
	if len(s.settings) == 0 {
		var woke atomic.Bool
		l.publishOne(s.node, s.first+"/site/7/cmd", 0)
		l.connect(s.node, device{id: s.first + "-sleeper", persistent: true, resumes: true, receive: func([]byte) { woke.Store(true) }})
		l.until("the sleeping device has received its command", woke.Load)
		metric := func(name string) float64 {
			return l.metric(s.node, "store_"+name) + l.metric(s.node, "rocketmq_"+name)
		}
		r.note += fmt.Sprintf("; index of %.1f bytes per message, %.0f offsets behind",
			metric("index_bytes")/float64(s.sent), metric("index_backfilled_offsets_total"))
	}
	s.latencies.mu.Lock()
	defer s.latencies.mu.Unlock()
	r.p50, r.p99 = s.latencies.h.Quantile(0.5), s.latencies.h.Quantile(0.99)
	l.rows = append(l.rows, r)
}

var scaleOut = scenario{
	name: "nodes", title: "Scaling out with a fixed fleet", per: "second", targets: []string{onRocketMQ}, sizes: []int{1, 3, 10},
	columns: []string{colCPU, colRocketMQCPU, colRead, colP99},
	about: "The same load is spread over a growing number of nodes, to check the [cost model](../docs/design/cost-model.md):\n" +
		"2,000 telemetry messages per second from 1,000 devices, 20 commands per second, and 50 reconnects per\n" +
		"second. No client subscribes to the telemetry. The latency column shows command delivery, or CONNACK for reconnects.",
	run: func(l *lab, nodes int) {
		for range nodes {
			l.startNode()
		}
		if l.ctx.Err() != nil {
			return
		}
		f, seconds := &fleet{l, l.scaled(1000)}, l.pacedSeconds()
		duration, commands := time.Duration(seconds)*time.Second, l.first+"cmd"
		l.createTopic(l.nodes[0], l.first)
		l.createTopic(l.nodes[0], commands)
		measure := func(what string, f func(t *latencies)) {
			t := new(latencies)
			l.settle()
			l.measure(fmt.Sprintf("cluster of %d, %s", nodes, what), t, func() (int, string) { f(t); return seconds, "" })
		}
		measure("idle", func(*latencies) { l.pause(duration) })
		var received atomic.Pointer[latencies]
		clients := make([]*client, f.devices)
		connect := func(group, i int, filter string) {
			clients[i] = l.connect(l.nodes[i%nodes], device{
				id: f.session(group, i), persistent: true, filter: filter,
				receive: func(payload []byte) { received.Load().add(age(payload)) },
			})
		}
		// The layout in which commands and telemetry share a first-level topic runs last. It makes
		// the nodes consume the telemetry, and they keep doing so afterward.
		for group, layout := range []struct{ what, first string }{
			{"commands in a separate first-level topic", commands}, {"commands in the same first-level topic as telemetry", l.first},
		} {
			l.each(f.devices, 200, func(i int) { connect(group, i, fmt.Sprintf("%s/%d/cmd", layout.first, i)) })
			l.pause(time.Second)
			measure(layout.what, func(t *latencies) {
				received.Store(t)
				total, payload := 2*f.devices*seconds, make([]byte, payloadSize)
				l.pace(total, duration, func(i int) {
					c, id := clients[i%f.devices], uint16(1+2*(i/f.devices))
					c.write(minimqtt.AppendPublish(nil, id, fmt.Appendf(nil, "%s/%d/telemetry", l.first, i%f.devices), payload))
					if i%100 == 0 {
						c.write(minimqtt.AppendPublish(nil, id+1, fmt.Appendf(nil, "%s/%d/cmd", layout.first, i/100%f.devices),
							stamp(payload)))
					}
				})
				l.until("all commands are delivered", func() bool { return t.count() >= (total+99)/100 })
			})
			if group == 0 {
				measure("reconnects", func(t *latencies) {
					l.pace(f.devices/20*seconds, duration, func(i int) {
						clients[i%f.devices].leave()
						began := time.Now()
						connect(group, i%f.devices, "")
						t.add(time.Since(began))
					})
				})
			}
			l.leaveAll(clients)
		}
	},
}
