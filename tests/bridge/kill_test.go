//go:build long

package bridge_test

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// link is a bridge with one stream in each direction. Both topics match a rule for both directions,
// so each side also has a subscriber that would see a loop.
type link struct {
	t           *testing.T
	edge        *edge
	out, in     *stream
	here, there *sink
}

func startLink(t *testing.T, remote string, settings ...string) *link {
	l := &link{t: t, there: startSink(t, remote, "sink", "site/#")}
	l.edge = startEdge(t, broker.Options{}, remote, append(settings, `topics=# both 1 here/ site/`)...)
	l.here = startSink(t, l.edge.TCP, "sink", "here/#")
	l.edge.awaitState("connected")
	l.out, l.in = startStream(t, l.edge.TCP, "here/out", 50), startStream(t, remote, "site/in", 50)
	return l
}

// load starts count more messages on the streams, and returns while they are crossing the bridge.
func (l *link) load(count int64, streams ...*stream) {
	l.t.Helper()
	sent := l.edge.status().Sent
	for _, s := range streams {
		s.limit.Add(count)
	}
	testutil.Eventually(l.t, "messages are crossing", func() bool { return l.edge.status().Sent > sent+count/10 }, l.edge.describe)
}

// settle checks that every message has crossed in order.
func (l *link) settle(step string) {
	l.t.Helper()
	out, in := l.out.limit.Load(), l.in.limit.Load()
	crossed := l.there.await("site/out", out, l.edge.describe) + l.here.await("here/in", in, l.edge.describe)
	returned := l.here.await("here/out", out) + l.there.await("site/in", in)
	testutil.Eventually(l.t, "the lag is 0", func() bool { return l.edge.status().Lag == 0 }, l.edge.describe)
	l.t.Logf("%s: %d out and %d in, with %d duplicates across the bridge and %d at the origin", step, out, in, crossed, returned)
}

// checkNoLoop runs both streams without faults, and checks that no message returns to its origin.
func (l *link) checkNoLoop(count int64) {
	l.t.Helper()
	out, in := l.out.limit.Load(), l.in.limit.Load()
	l.load(count, l.out, l.in)
	l.settle("no faults")
	_, returnedHere := l.here.count("here/out", out)
	_, returnedThere := l.there.count("site/in", in)
	if returnedHere+returnedThere != 0 {
		l.t.Errorf("%d outgoing and %d incoming messages came back", returnedHere, returnedThere)
	}
}

// run kills each side under load, and ends with an outage of the remote broker.
func (l *link) run(remote process, killRemote func()) {
	count := int64(testutil.Scale(l.t, 5000))
	l.checkNoLoop(count)
	for range 3 {
		l.load(count, l.out, l.in)
		l.edge.Kill()
		l.edge.Start()
	}
	l.settle("edge killed")
	for range 3 {
		l.load(count, l.out)
		killRemote()
		remote.Start()
		l.settle("remote killed")
	}
	killRemote()
	l.out.limit.Add(4 * count)
	l.here.await("here/out", l.out.limit.Load())
	l.edge.Kill()
	l.edge.Start()
	remote.Start()
	l.settle("outage")
	l.checkNoLoop(count)
}

func TestKillsWithRocketmqtt(t *testing.T) {
	remote := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt})
	startLink(t, remote.TCP, "protocolVersion=5").run(remote, remote.Kill)
}

func TestKillsWithNATS(t *testing.T) {
	remote := startNATS(t)
	l := startLink(t, remote.addr)
	// After a connection loss, NATS resends unacknowledged messages only when ack_wait has passed,
	// and sends newer ones first. A subscriber that stays offline shows the order that NATS stored.
	l.here.unordered, l.there.unordered = "here/in", "*"
	recorder := mqtttest.ConnectAsync(t, remote.addr, "recorder", new(mqtttest.Inbox), mqtttest.V311, mqtttest.Persistent)
	testutil.Must(t, recorder.Subscribe(1, "site/out"))
	recorder.Disconnect()
	l.run(remote, remote.Kill)
	recorded := &sink{t: t}
	mqtttest.ConnectAsync(t, remote.addr, "recorder", &recorded.inbox, mqtttest.V311, mqtttest.Persistent)
	recorded.await("site/out", l.out.limit.Load())

	// NATS closes the connection for a topic with a space.
	device := mqtttest.ConnectAsync(t, l.edge.TCP, "device", new(mqtttest.Inbox))
	testutil.Must(t, device.Publish("here/a b", "0", 1))
	l.out.limit.Add(10)
	l.there.await("site/out", l.out.limit.Load(), l.edge.describe)
	if s := l.edge.status(); s.Dropped != 0 || s.SetAside != 1 || !strings.Contains(l.edge.Log(), `topic="here/a b"`) {
		t.Errorf("the refused message was not reported: %+v", s)
	}
}

func TestKillsWithMosquitto(t *testing.T) {
	for version, scheme := range map[string]string{"3.1.1": "ws", "5": "mqtt"} {
		t.Run(version+" over "+scheme, func(t *testing.T) {
			remote := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"max_inflight_messages 0"}})
			address := map[string]string{"ws": remote.WSURL(), "mqtt": remote.TCP}[scheme]
			l := startLink(t, remote.TCP, "protocolVersion="+version, "address="+address)
			remote.Stop() // mosquitto saves the sessions only now
			remote.Start()
			l.edge.awaitState("connected")
			// A killed mosquitto loses the messages that it has acknowledged and not delivered, so
			// let the subscriber read what has been written to it.
			l.run(remote, func() {
				remote.Pause()
				previous := -1
				testutil.Eventually(t, "the subscriber has read everything", func() bool {
					n := len(l.there.numbers("site/out"))
					defer func() { previous = n }()
					return n == previous
				})
				remote.Kill()
			})
		})
	}
}

// The backlog of an outage stays on disk, and doctor reports it.
func TestOutageMemory(t *testing.T) {
	const size, count, maxRSS = 16 << 10, 32 << 10, 200 << 20
	remote := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, NoRace: true})
	remote.Stop()
	e := startEdge(t, broker.Options{NoRace: true}, remote.TCP, "topics=t out 1")
	s := startStream(t, e.TCP, "t", size)
	for n := int64(1024); n <= count; n += 1024 {
		s.limit.Store(n)
		testutil.Eventually(t, "the messages are stored", func() bool { return s.acked.Load() == n })
	}
	if out := e.doctor(); !strings.Contains(out, "FAIL  bridge up: down, lag ") {
		t.Errorf("doctor printed:\n%s", out)
	}
	remote.Start()
	for n := int64(1024); n <= count; n += 1024 {
		testutil.Eventually(t, "the backlog is forwarded", func() bool { return e.status().Sent >= n }, e.describe)
	}
	peak, err := e.PeakRSS()
	testutil.Must(t, err)
	t.Logf("a backlog of %d MiB needed at most %d MiB of memory", size*count>>20, peak>>20)
	if peak > maxRSS {
		t.Errorf("the limit is %d MiB", maxRSS>>20)
	}
	if out := e.doctor(); !strings.Contains(out, "ok    bridge up: connected, lag ") {
		t.Errorf("doctor printed:\n%s", out)
	}
}

func (e *edge) doctor() string {
	program, err := broker.Binary()
	testutil.Must(e.t, err)
	_, tcp, _ := net.SplitHostPort(e.TCP)
	_, exporter, _ := net.SplitHostPort(e.Exporter)
	args := []string{"doctor", "--data-dir", e.Dir()}
	for _, s := range append(e.settings, "mqttPort="+tcp, "mqttWsPort=off", "exporterPort="+exporter) {
		args = append(args, "--set", s)
	}
	// the status is 1 while the bridge is down
	out, _ := exec.CommandContext(e.t.Context(), program, args...).Output()
	return string(out)
}

// One of the nodes that have the bridge runs it, and the other takes over when that node dies.
func TestCluster(t *testing.T) {
	remote := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt})
	there := startSink(t, remote.TCP, "sink", "bridged/#")
	o := broker.Options{Cluster: rocketmqtest.Shared(t), Timers: broker.Failover()}
	plain := broker.Start(t, o)
	nodes := []*edge{startEdge(t, o, remote.TCP, "topics=bridged/# both 1"), startEdge(t, o, remote.TCP, "topics=bridged/# both 1")}
	s := startStream(t, plain.TCP, "bridged/out", 50)
	for round := range 3 {
		var active, standby int
		testutil.Eventually(t, "one node runs the bridge", func() bool {
			states := []string{nodes[0].status().State, nodes[1].status().State}
			active, standby = slices.Index(states, "connected"), slices.Index(states, "standby")
			return active >= 0 && standby >= 0
		}, nodes[0].describe, nodes[1].describe)
		sent := nodes[active].status().Sent
		s.limit.Add(3000)
		testutil.Eventually(t, "messages are crossing", func() bool { return nodes[active].status().Sent > sent+300 },
			nodes[active].describe)
		if a, b := nodes[active].status(), nodes[standby].status(); a.Connects != 1 || b.Connects != 0 {
			t.Errorf("the nodes competed for the bridge: %+v and %+v", a, b)
		}
		if round == 1 {
			nodes[active].Stop()
		} else {
			nodes[active].Kill()
		}
		t.Logf("%d messages with %d duplicates", s.limit.Load(), there.await("bridged/out", s.limit.Load(), nodes[standby].describe))
		nodes[active].Start()
	}
}

// Another node takes over a bridge to the broker itself. It starts only after the crash, because
// the nodes have to use the same port, as they would on separate machines.
func TestCopyingInCluster(t *testing.T) {
	c := startCopier(t, broker.Options{Cluster: rocketmqtest.Shared(t), Timers: broker.Failover()})
	c.follow()
	c.checkCopiesSurvive(func() {
		c.Kill()
		c.startNode()
	})
}
