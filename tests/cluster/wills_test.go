//go:build rocketmq || long

package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

const (
	willGrace = 6 * time.Second // time that clients have to reconnect after a shutdown
	quietTime = 5 * time.Second // how long to watch for unexpected wills
)

// willKind describes a client with a will message, and whether the will is expected when its node
// dies.
type willKind struct {
	name       string
	v          mqtt.Version
	persistent bool
	qos        byte
	delay      uint32
	// The field then selects what the client does: "" does nothing, "resumes" resumes the session
	// on another node, "begins" starts a clean session on another node, and "left" sends DISCONNECT
	// before the node dies.
	then     string
	expected bool
}

func willKinds() []willKind {
	return []willKind{
		{name: "clean", v: mqtt.V5, qos: 1, expected: true},
		{name: "clean3", v: mqtt.V311, qos: 1, expected: true},
		{name: "qos0", v: mqtt.V5, expected: true},
		{name: "kept", v: mqtt.V5, persistent: true, qos: 2, expected: true},
		{name: "delayed", v: mqtt.V5, persistent: true, qos: 1, delay: 1, expected: true},
		{name: "later", v: mqtt.V5, persistent: true, qos: 1, delay: 3600},
		{name: "left", v: mqtt.V5, persistent: true, qos: 1, then: "left"},
		{name: "in-time", v: mqtt.V5, persistent: true, qos: 1, delay: 3600, then: "resumes"},
		{name: "resumes", v: mqtt.V5, persistent: true, qos: 2, then: "resumes", expected: true},
		{name: "begins", v: mqtt.V5, persistent: true, qos: 1, delay: 3600, then: "begins", expected: true},
		{name: "clean-begins", v: mqtt.V311, qos: 1, then: "begins", expected: true},
	}
}

// willClient is a connected client of one willKind.
type willClient struct {
	willKind
	id   string
	conn *wire.Conn
}

// willScenario is a set of clients with will messages, and a subscriber that counts the wills.
type willScenario struct {
	t          *testing.T
	firstLevel string // first level of the will topics
	all        []*willClient
	hasGrace   bool // the wills of clients that reconnect within willGrace are not published

	mu   sync.Mutex
	got  map[string]int // number of wills received, by client ID
	last time.Time      // when the last will arrived
}

// newWillScenario connects the clients with wills to the node at the first address, and the
// subscriber to the node at the second.
func newWillScenario(t *testing.T, firstLevel, addr, watch string) *willScenario {
	t.Helper()
	m := &willScenario{t: t, firstLevel: firstLevel, got: map[string]int{}}
	w := m.open(watch, &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(firstLevel + "-watch"), CleanStart: true, ReceiveMaximum: 65535})
	testutil.Must(t, w.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte(firstLevel + "/#"), QoS: 2}}}))
	if p, err := w.Read(replyTimeout); err != nil {
		t.Fatalf("no SUBACK: %T, %v", p, err)
	}
	go m.read(w)
	for _, k := range willKinds() {
		for i := range testutil.Scale(t, 5) {
			c := &willClient{willKind: k, id: fmt.Sprint(firstLevel, "-", k.name, "-", i)}
			c.conn = m.open(addr, c.hello(firstLevel))
			if c.then == "left" {
				testutil.Must(t, c.conn.Send(&mqtt.Disconnect{}))
				_, _ = c.conn.Read(replyTimeout) // wait for the node to close the connection
			}
			m.all = append(m.all, c)
		}
	}
	return m
}

func (c *willClient) hello(firstLevel string) *mqtt.Connect {
	p := &mqtt.Connect{
		Version: c.v, ClientID: []byte(c.id), CleanStart: !c.persistent, ReceiveMaximum: 65535, HasWill: true,
		Will: mqtt.Will{Topic: []byte(firstLevel + "/" + c.id), Payload: []byte("gone"), QoS: c.qos, Delay: c.delay},
	}
	if c.persistent {
		p.SessionExpiry = forever
	}
	return p
}

// open connects a client. The connection is closed when the test ends.
func (m *willScenario) open(addr string, p *mqtt.Connect) *wire.Conn {
	m.t.Helper()
	conn, _, err := mqtttest.OpenRetrying(addr, p)
	testutil.Must(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// read counts the incoming wills until the connection ends.
func (m *willScenario) read(w *wire.Conn) {
	for {
		p, err := w.Read(idleTimeout)
		if err != nil {
			return
		}
		var ack *mqtt.Ack
		switch p := p.(type) {
		case *mqtt.Publish:
			m.mu.Lock()
			m.got[strings.TrimPrefix(string(p.Topic), m.firstLevel+"/")]++
			m.last = time.Now()
			m.mu.Unlock()
			ack = (&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
			if p.QoS == 2 {
				ack.Type = mqtt.PUBREC
			} else if p.QoS == 0 {
				continue
			}
		case *mqtt.Ack:
			ack = &mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID}
		}
		if ack != nil && w.Send(ack) != nil {
			return
		}
	}
}

// reconnect connects to the node at addr every client that is meant to resume its session or start
// a new one. The clients connect concurrently, because each may have to wait for its unresponsive
// previous node.
func (m *willScenario) reconnect(addr string) {
	m.t.Helper()
	var going sync.WaitGroup
	for _, c := range m.all {
		if c.then != "resumes" && c.then != "begins" {
			continue
		}
		going.Go(func() {
			p := c.hello(m.firstLevel)
			p.HasWill, p.CleanStart = false, c.then == "begins"
			conn, _, err := mqtttest.OpenRetrying(addr, p)
			if err != nil {
				m.t.Errorf("%s: %v", c.id, err)
				return
			}
			m.t.Cleanup(func() { _ = conn.Close() })
		})
	}
	going.Wait()
}

// expectsWill reports whether the will of a client should be published.
func (m *willScenario) expectsWill(c *willClient) bool {
	return c.expected && (!m.hasGrace || c.then == "")
}

// missing lists the clients whose expected will has not arrived.
func (m *willScenario) missing() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []string
	for _, c := range m.all {
		if m.expectsWill(c) && m.got[c.id] == 0 {
			list = append(list, c.id)
		}
	}
	return strings.Join(list, " ")
}

// awaitWills waits until all expected wills have arrived, and logs the delay between the given time
// and the arrival of the last will.
func (m *willScenario) awaitWills(since time.Time) {
	m.t.Helper()
	testutil.Eventually(m.t, "all expected wills arrive", func() bool { return m.missing() == "" }, m.missing)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.t.Logf("the last will arrived after %v", m.last.Sub(since).Round(time.Millisecond))
}

// checkExactlyOnce waits for a while, and then fails the test if any will arrived twice or was not
// expected.
func (m *willScenario) checkExactlyOnce() {
	m.t.Helper()
	began := time.Now()
	testutil.WaitUntil(began.Add(quietTime))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.all {
		want := 0
		if m.expectsWill(c) {
			want = 1
		}
		if n := m.got[c.id]; n != want {
			m.t.Errorf("the will of %s arrived %d times, want %d", c.id, n, want)
		}
	}
}

// willOptions returns the options for nodes with the meta module on.
func willOptions(c *rocketmqtest.Cluster, timers broker.Timers, set ...string) broker.Options {
	o := nodeOptions(c, timers, append(set, "enableMetaModule=true")...)
	o.AllowErrors = true // a node logs that it was declared dead
	return o
}

func TestWills(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, *rocketmqtest.Cluster){
		"killed node":                 willsOfAKilledNode,
		"two killed nodes":            willsOfTwoKilledNodes,
		"paused node":                 willsOfAPausedNode,
		"partitioned node":            willsOfAPartitionedNode,
		"stopped node":                willsOfAStoppedNode,
		"meta module off on one node": willsWithoutMetaOnOneNode,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, rocketmqtest.Shared(t))
		})
	}
}

// When a node is killed, the will of each of its clients is published once, unless the client
// reconnects in time.
func willsOfAKilledNode(t *testing.T, cluster *rocketmqtest.Cluster) {
	nodes := startNodes(t, 3, willOptions(cluster, broker.Failover(), "willGrace=10s"))
	m := newWillScenario(t, "wills-killed", nodes[0].TCP, nodes[2].TCP)
	m.hasGrace = true
	began := time.Now()
	nodes[0].Kill()
	m.reconnect(nodes[1].TCP)
	m.awaitWills(began)
	m.checkExactlyOnce()
}

// Each will is published once even if a second node is killed while it is publishing them.
func willsOfTwoKilledNodes(t *testing.T, cluster *rocketmqtest.Cluster) {
	nodes := startNodes(t, 3, willOptions(cluster, broker.Failover(), "willGrace=0"))
	m := newWillScenario(t, "wills-two", nodes[0].TCP, nodes[2].TCP)
	nodes[0].Kill()
	m.reconnect(nodes[1].TCP)
	pending := strings.Count(m.missing(), " ")
	testutil.Eventually(t, "some wills arrive", func() bool { return strings.Count(m.missing(), " ") < pending-pending/2 }, m.missing)
	began := time.Now()
	nodes[1].Kill()
	m.awaitWills(began)
	m.checkExactlyOnce()
}

// A node that is paused until it is declared dead does not publish the wills again when it resumes.
func willsOfAPausedNode(t *testing.T, cluster *rocketmqtest.Cluster) {
	nodes := startNodes(t, 3, willOptions(cluster, broker.Failover(), "willGrace=0"))
	m := newWillScenario(t, "wills-halted", nodes[0].TCP, nodes[2].TCP)
	began := time.Now()
	nodes[0].Pause()
	m.reconnect(nodes[1].TCP)
	m.awaitWills(began)
	nodes[0].Resume()
	m.awaitDisconnected()
	m.checkExactlyOnce()
}

// awaitDisconnected waits until the first node has closed the clients' connections.
func (m *willScenario) awaitDisconnected() {
	m.t.Helper()
	for _, c := range m.all {
		for {
			if _, err := c.conn.Read(testutil.Timeout); err != nil {
				break
			}
		}
	}
}

// A node that could not reach RocketMQ does not publish the wills again when the network heals.
func willsOfAPartitionedNode(t *testing.T, cluster *rocketmqtest.Cluster) {
	cut := relay.New(t, cluster)
	nodes := startWithRelay(t, cut, willOptions(cluster, broker.Failover(), "willGrace=0"))
	m := newWillScenario(t, "wills-cut", nodes[0].TCP, nodes[2].TCP)
	began := time.Now()
	cut.Cut()
	m.reconnect(nodes[1].TCP)
	m.awaitWills(began)
	cut.Heal()
	m.awaitDisconnected()
	m.checkExactlyOnce()
}

// When a node shuts down, other nodes publish the wills of its clients, except for clients that
// reconnect in time.
func willsOfAStoppedNode(t *testing.T, cluster *rocketmqtest.Cluster) {
	nodes := startNodes(t, 3, willOptions(cluster, broker.NoFailover(), "willGrace="+willGrace.String()))
	m := newWillScenario(t, "wills-stopped", nodes[0].TCP, nodes[2].TCP)
	m.hasGrace = true
	began := time.Now()
	nodes[0].Stop()
	m.reconnect(nodes[1].TCP)
	m.awaitWills(began)
	m.checkExactlyOnce()
}

// Nodes with and without the meta module run together, as they do while enableMetaModule is being
// changed. A node without the module does not accept wills from its own clients. It also does not
// publish wills that other nodes accepted. It withdraws the wills of the clients that reconnect to
// it, and the nodes that have the module publish the others.
func willsWithoutMetaOnOneNode(t *testing.T, cluster *rocketmqtest.Cluster) {
	off := nodeOptions(cluster, broker.Failover(), "willGrace=0")
	off.AllowErrors = true // it logs an error when it refuses a will
	nodes := append(startNodes(t, 2, willOptions(cluster, broker.Failover(), "willGrace=0")), startNodes(t, 1, off)...)
	m := newWillScenario(t, "wills-mixed", nodes[0].TCP, nodes[2].TCP)
	m.hasGrace = true // the withdrawal has the same effect
	if _, _, err := mqtttest.Open(nodes[2].TCP, m.all[0].hello("elsewhere")); !mqtttest.IsRefused(err, mqtt.ImplementationSpecific) {
		t.Errorf("CONNECT with a will returned %v, want Implementation Specific Error", err)
	}
	began := time.Now()
	nodes[0].Kill()
	m.reconnect(nodes[2].TCP)
	m.awaitWills(began)
	m.checkExactlyOnce()
}
