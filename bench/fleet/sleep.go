package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// filterKinds are the ways in which a device subscribes to FIRST/site/ID/cmd.
var filterKinds = []struct{ name, filter string }{
	{"exact", "FIRST/site/ID/cmd"},
	{"wildcard at the end", "FIRST/site/ID/cmd/#"},
	{"wildcard in the middle", "FIRST/+/ID/cmd"},
	{"wildcard at the start", "+/site/ID/cmd"},
}

// fleet is a set of devices. Each device can have one session in each of several groups, so that a
// single backlog serves several measurements.
type fleet struct {
	*lab
	devices int
}

func (f *fleet) session(group, i int) string { return fmt.Sprintf("%s-%d-%d", f.first, group, i) }

// createSessions creates an offline session for one in every stride devices. The callback picks
// each session's filter by returning an index into filterKinds.
func (f *fleet) createSessions(n *peer.Process, group, stride int, kind func(i int) int) {
	f.createTopic(n, f.first)
	f.each(f.devices/stride, 200, func(i int) {
		f.connect(n, device{id: f.session(group, i*stride), persistent: true, filter: f.filter(i*stride, kind(i))}).leave()
	})
}

func (f *fleet) filter(device, kind int) string {
	return strings.NewReplacer("FIRST", f.first, "ID", strconv.Itoa(device)).Replace(filterKinds[kind].filter)
}

func anyKind(i int) int { return i % len(filterKinds) }

// fillBacklog publishes telemetry for all devices, evenly interleaved with one command per device.
func (f *fleet) fillBacklog(n *peer.Process, telemetry int) {
	every := telemetry/f.devices + 1
	f.flood(n, func(dst []byte, i int) []byte {
		device, kind := (i-i/every)%f.devices, "/telemetry"
		switch {
		case i >= every*f.devices:
			return nil
		case i%every == every-1:
			device, kind = i/every, "/cmd"
		}
		dst = append(append(dst, f.first...), "/site/"...)
		return append(strconv.AppendInt(dst, int64(device), 10), kind...)
	})
	f.settle()
}

// returnAtOnce connects all devices of a group concurrently and waits for their commands. Latency
// is measured from CONNACK.
func (f *fleet) returnAtOnce(n *peer.Process, group int, t *latencies) []*client {
	clients := make([]*client, f.devices)
	f.each(f.devices, f.devices, func(i int) {
		var accepted time.Time
		clients[i] = f.connect(n, device{
			id: f.session(group, i), persistent: true, resumes: true,
			connected: func() { accepted = time.Now() },
			receive:   func([]byte) { t.add(time.Since(accepted)) },
		})
	})
	f.until("all devices have received their command", func() bool { return t.count() >= f.devices })
	return clients
}

func (l *lab) leaveAll(clients []*client) {
	l.each(len(clients), 200, func(i int) { clients[i].leave() })
}

var sleeping = scenario{
	name: "sleep", title: "Sleeping devices return one by one", per: "device", targets: allTargets,
	columns: []string{colCPU, colP99},
	sizes:   []int{100_000, 1_000_000, 10_000_000},
	about: "10,000 devices send telemetry under the same first-level topic that carries their commands. For each\n" +
		"kind of filter, 1,000 of them connect in turn, receive their one command and disconnect. Latency\n" +
		"is measured from the start of the connection.",
	run: func(l *lab, telemetry int) {
		const stride = 10
		f, n := &fleet{l, l.scaled(1000) * stride}, l.startNode()
		if n == nil {
			return
		}
		for kind := range filterKinds {
			f.createSessions(n, kind, stride, func(int) int { return kind })
		}
		f.fillBacklog(n, l.scaled(telemetry))
		for kind, k := range filterKinds {
			t := new(latencies)
			l.measure(fmt.Sprintf("%s messages, %s", grouped(int64(l.scaled(telemetry))), k.name), t, func() (int, string) {
				l.each(f.devices/stride, 1, func(i int) {
					began, got := time.Now(), make(chan struct{}, 1)
					c := l.connect(n, device{
						id: f.session(kind, i*stride), persistent: true, resumes: true, receive: func([]byte) { got <- struct{}{} },
					})
					select {
					case <-got:
						t.add(time.Since(began))
					case <-l.ctx.Done():
					case <-time.After(timeout):
						l.fail(fmt.Errorf("timed out waiting for the command of device %d", i*stride))
					}
					c.leave()
				})
				return t.count(), ""
			})
		}
	},
}

var returning = scenario{
	name: "return", title: "Sleeping devices return at once", per: "device", targets: allTargets, sizes: []int{1000, 10_000},
	columns: []string{colSeconds, colCPU},
	about: "The devices use all four kinds of filter. While they slept, 200 unrelated messages per device were published.\n" +
		"The run ends when the last device has received its command, and latency is measured from CONNACK.\n" +
		"The case without an index uses a new node on RocketMQ, and a restart with the index deleted in standalone mode.",
	run: func(l *lab, devices int) {
		f, n := &fleet{l, l.scaled(devices)}, l.startNode()
		if n == nil {
			return
		}
		f.createSessions(n, 0, 1, anyKind)
		f.createSessions(n, 1, 1, anyKind)
		before := l.usage().read
		f.fillBacklog(n, 200*f.devices)
		// On RocketMQ the node has read each message twice, once from its publisher and once from
		// the RocketMQ broker.
		backlog := l.usage().read - before - int64(201*f.devices)*publishSize
		if l.target == standalone {
			backlog = int64(l.metric(n, "store_log_bytes"))
		}
		what := grouped(int64(f.devices)) + " devices"
		var clients []*client
		t := new(latencies)
		l.measure(what, t, func() (int, string) {
			clients = f.returnAtOnce(n, 0, t)
			return f.devices, ""
		})
		l.leaveAll(clients)
		if l.target == mosquitto || l.ctx.Err() != nil {
			return
		}

		l.settle()
		n = l.withoutIndex(n)
		if n == nil {
			return
		}
		t = new(latencies)
		before = l.usage().read
		l.measure(what+", without an index", t, func() (int, string) {
			f.returnAtOnce(n, 1, t)
			return f.devices, fmt.Sprintf("read %.2f times the backlog", float64(l.usage().read-before)/float64(backlog))
		})
	},
}

// publishSize is roughly the number of bytes that a node reads from the publisher per telemetry
// message.
const publishSize = int64(payloadSize + len("fleet10/site/1234/telemetry") + 7)

func (l *lab) withoutIndex(n *peer.Process) *peer.Process {
	if l.target == onRocketMQ {
		l.nodes = nil
		l.check(n.Stop())
		return l.startNode()
	}
	n.Crash()
	if !l.check(os.RemoveAll(filepath.Join(n.DataDir(), "index"))) || !l.check(n.Resume()) {
		return nil
	}
	return n
}

var storm = scenario{
	name: "storm", title: "Reconnect storm", per: "device", targets: allTargets, sizes: []int{1000, 10_000},
	columns: []string{colSeconds, colCPU},
	about:   "All devices lose their connections and resume their sessions at once. Latency is the time until CONNACK.",
	run: func(l *lab, devices int) {
		f, n := &fleet{l, l.scaled(devices)}, l.startNode()
		if n == nil {
			return
		}
		clients := f.connectAll(n)
		l.settle()
		t := new(latencies)
		l.measure(grouped(int64(f.devices))+" devices", t, func() (int, string) {
			l.each(f.devices, f.devices, func(i int) {
				clients[i].drop()
				began := time.Now()
				l.connect(n, device{id: f.session(0, i), persistent: true, resumes: true})
				t.add(time.Since(began))
			})
			return f.devices, ""
		})
	},
}

func (f *fleet) connectAll(n *peer.Process) []*client {
	f.createSessions(n, 0, 1, anyKind)
	clients := make([]*client, f.devices)
	f.each(f.devices, 200, func(i int) {
		clients[i] = f.connect(n, device{id: f.session(0, i), persistent: true, resumes: true})
	})
	return clients
}

var nodeLoss = scenario{
	name: "loss", title: "Loss of a node", per: "device", targets: ourTargets, sizes: []int{1000, 10_000},
	columns: []string{colSeconds, colCPU},
	about: "The node that serves all devices is killed with `kill -9`. For each device, three telemetry messages and one command are\n" +
		"published, and then all devices connect at once: to a second node on RocketMQ, and to the restarted\n" +
		"node in standalone mode. Latency is measured from CONNACK to the arrival of the command.",
	run: func(l *lab, devices int) {
		f, lost := &fleet{l, l.scaled(devices)}, l.startNode()
		n := lost
		if l.target == onRocketMQ {
			n = l.startNode()
		}
		if n == nil {
			return
		}
		clients := f.connectAll(lost)
		l.pause(2 * time.Second) // the sessions write their progress once per second
		l.settle()
		if l.ctx.Err() != nil {
			return
		}
		for _, c := range clients {
			c.closed.Store(true)
		}
		l.crash(lost)
		l.each(f.devices, 1, func(i int) { clients[i].drop() })
		if n == lost {
			l.nodes = append(l.nodes, n)
			if !l.check(n.Resume()) {
				return
			}
		}
		f.fillBacklog(n, 3*f.devices)
		records := func() float64 {
			return l.metric(n, "rocketmq_session_records_appended_total") + l.metric(n, "store_next_offset")
		}
		t, before := new(latencies), records()
		l.measure(grouped(int64(f.devices))+" devices", t, func() (int, string) {
			f.returnAtOnce(n, 0, t)
			return f.devices, ""
		})
		l.pause(3 * time.Second)
		if l.ctx.Err() == nil {
			l.rows[0].note = fmt.Sprintf("%.2f session records per device", (records()-before)/float64(f.devices))
		}
	},
}

var firmware = scenario{
	name: "firmware", title: "Firmware for returning devices", per: "device", targets: allTargets, sizes: []int{200, 2000},
	columns: []string{colSeconds, colMemory},
	about: "One 4 MiB message (64 KiB smaller on RocketMQ, to fit its size limit) is pending for all devices, followed in the log by\n" +
		"200,000 other messages. rocketmqtt is restarted, so that it has to read the message from its log. The devices\n" +
		"connect at once and read nothing for 5 s. Latency is measured from CONNACK to the last byte.",
	run: func(l *lab, devices int) {
		f, n := &fleet{l, l.scaled(devices)}, l.startNode()
		if n == nil {
			return
		}
		name, size := l.first+"/firmware/model7", 4<<20
		if l.target == onRocketMQ {
			size -= 64 << 10
		}
		l.createTopic(n, l.first)
		l.each(f.devices, 200, func(i int) { l.connect(n, device{id: f.session(0, i), persistent: true, filter: name}).leave() })
		l.publishOne(n, name, size)
		f.fillBacklog(n, l.scaled(200_000))
		if l.target != mosquitto {
			_, err := n.Restart()
			l.check(err)
		}
		t := new(latencies)
		l.measure(grouped(int64(f.devices))+" devices", t, func() (int, string) {
			l.each(f.devices, f.devices, func(i int) {
				var accepted time.Time
				l.connect(n, device{
					id: f.session(0, i), persistent: true, resumes: true, stall: min(5*time.Second, l.duration),
					connected: func() { accepted = time.Now() },
					receive:   func([]byte) { t.add(time.Since(accepted)) },
				})
			})
			l.until("all devices have the firmware", func() bool { return t.count() >= f.devices })
			return f.devices, ""
		})
	},
}
