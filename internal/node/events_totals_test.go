package node_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const withEvents = "clientEventTopic=events"

// recordingConn keeps a copy of the bytes that a client has written and read.
type recordingConn struct {
	net.Conn
	written, read []byte
}

func (c *recordingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.written = append(c.written, b[:n]...)
	return n, err
}

func (c *recordingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read = append(c.read, b[:n]...)
	return n, err
}

// countingClient is a client that counts its own traffic.
type countingClient struct {
	*mqtttest.Client
	id   string
	conn *recordingConn
}

func connectCounting(t *testing.T, nc net.Conn, id string, options ...mqtttest.Option) *countingClient {
	t.Helper()
	hello, conn := mqtttest.Hello(id, options...), &recordingConn{Conn: nc}
	c := &countingClient{mqtttest.New(t, conn, hello.Version), id, conn}
	c.Handshake(hello)
	return c
}

// finish reads until the connection has ended, and returns the totals that the broker must report.
func (c *countingClient) finish() events.Totals {
	_ = c.conn.SetReadDeadline(time.Now().Add(testutil.Timeout))
	_, _ = io.Copy(io.Discard, c.conn) // each transport has its own error for a closed connection
	_ = c.Close()
	return c.totals()
}

func (c *countingClient) totals() events.Totals {
	return events.Totals{
		Received: countPublishes(c.conn.written), ReceivedBytes: int64(len(c.conn.written)),
		Sent: countPublishes(c.conn.read), SentBytes: int64(len(c.conn.read)),
	}
}

func countPublishes(stream []byte) (n int64) {
	for {
		h, size, err := mqtt.ParseHeader(stream)
		if err != nil || size == 0 || size+h.Length > len(stream) {
			return n
		}
		if h.Type == mqtt.PUBLISH {
			n++
		}
		stream = stream[size+h.Length:]
	}
}

// exchange sends and receives messages of each QoS. A large payload is not copied into the output
// queue, and a run of small messages is queued as a batch.
func (c *countingClient) exchange() {
	c.Lenient = true
	c.Subscribe(c.id, 2)
	for qos := range byte(3) {
		for _, payload := range []string{"", strings.Repeat("x", 60_000)} {
			c.Publish(c.id, payload, qos)
			c.ReceiveMessage(c.id, payload, qos)
		}
	}

	run := make([]wire.Packet, 20)
	for i := range run {
		run[i] = c.Message(c.id, "run", 0)
	}
	c.MustSend(run...)
	for range run {
		c.Receive()
	}
	c.Ping()
}

func dialTCP(t *testing.T, n *nodetest.Node) net.Conn {
	t.Helper()
	nc, err := memnet.Dialer(t)(t.Context(), "tcp", n.Node().Addr().String())
	testutil.Must(t, err)
	return nc
}

// watchEvents returns a persistent session that subscribes to the events of a client.
func watchEvents(n *nodetest.Node, id string) *mqtttest.Client {
	watcher := n.Connect("watcher", mqtttest.Persistent)
	watcher.Subscribe("events/"+id, 1)
	return watcher
}

// nextDisconnect returns the next disconnect event.
func nextDisconnect(t *testing.T, watcher *mqtttest.Client) events.Body {
	t.Helper()
	for {
		var e events.Body
		payload := watcher.Receive().Payload
		testutil.Must(t, json.Unmarshal(payload, &e))
		if e.Event == "disconnect" {
			return e
		}
		if e.Totals != nil {
			t.Errorf("a connect event has totals: %s", payload)
		}
	}
}

func expectTotals(t *testing.T, watcher *mqtttest.Client, want events.Totals) {
	t.Helper()
	if e := nextDisconnect(t, watcher); e.Totals == nil || *e.Totals != want {
		t.Errorf("%s (%s) has the totals %+v, want %+v", e.ClientID, e.Reason, e.Totals, want)
	}
}

// endings are the ways to end a connection that need neither a timeout nor a restart.
var endings = map[string]func(*nodetest.Node, *countingClient){
	"DISCONNECT": func(_ *nodetest.Node, c *countingClient) { c.MustSend(&mqtt.Disconnect{}) },
	"network":    func(_ *nodetest.Node, c *countingClient) { _ = c.Close() },
	"takeover": func(n *nodetest.Node, c *countingClient) {
		n.Dial(mqtt.V5).MustSend(mqtttest.Hello(c.id))
	},
	"kick":           func(n *nodetest.Node, c *countingClient) { n.Node().Sessions().Client(c.id).Disconnect() },
	"protocol error": func(_ *nodetest.Node, c *countingClient) { c.MustSend(mqtttest.Hello(c.id)) },
}

// QUIC and the event loops need real sockets, so this test runs on the real clock.
func TestTotalsOnEachTransport(t *testing.T) {
	ca := certtest.Root(t, "root")
	cert, key := ca.Issue("broker").Files()
	secure := &tls.Config{RootCAs: ca.Pool()}
	settings := []string{withEvents, "listener.web.port=0", "listener.web.protocol=websocket"}
	for name, protocol := range map[string]string{"secure": "mqtt", "secureweb": "websocket", "udp": "quic"} {
		for _, setting := range []string{"port=0", "protocol=" + protocol, "certFile=" + cert, "keyFile=" + key} {
			settings = append(settings, "listener."+name+"."+setting)
		}
	}
	cfg := nodetest.Config(t, "", settings...)
	n := nodetest.Start(t, cfg, nodetest.Options{})

	over := func(listener string, o client.Options) func() (net.Conn, error) {
		o.Addr = n.Node().AddrOf(listener)
		return func() (net.Conn, error) { return client.Open(t.Context(), &o) }
	}
	transports := map[string]func() (net.Conn, error){
		"tcp":  over("tcp", client.Options{}),
		"tls":  over("secure", client.Options{TLS: secure}),
		"ws":   over("web", client.Options{WebSocket: "/mqtt"}),
		"wss":  over("secureweb", client.Options{WebSocket: "/mqtt", TLS: secure}),
		"quic": func() (net.Conn, error) { return quic.Dial(t.Context(), n.Node().AddrOf("udp"), "127.0.0.1", secure) },
		"dial": n.Node().Dial,
	}
	connect := func(transport, id string) *countingClient {
		nc, err := transports[transport]()
		testutil.Must(t, err)
		c := connectCounting(t, nc, id)
		c.exchange()
		return c
	}

	watcher := watchEvents(n, "none")
	for transport := range transports {
		for name, end := range endings {
			id := transport + "-" + strings.ReplaceAll(name, " ", "-")
			watcher.Subscribe("events/"+id, 1)
			c := connect(transport, id)
			end(n, c)
			expectTotals(t, watcher, c.finish())
			watcher.Unsubscribe("events/" + id)
		}
	}

	// The events of a shutdown are read after a restart.
	var clients []*countingClient
	for transport := range transports {
		clients = append(clients, connect(transport, transport))
		watcher.Subscribe("events/"+transport, 1)
	}
	watcher.Disconnect()
	n.BeginStop()
	want := map[string]events.Totals{}
	for _, c := range clients {
		want[c.id] = c.finish()
	}
	n.Stop()

	watcher = nodetest.Start(t, cfg, nodetest.Options{}).Connect("watcher", mqtttest.Persistent)
	for range clients {
		if e := nextDisconnect(t, watcher); e.Totals == nil || *e.Totals != want[e.ClientID] {
			t.Errorf("%s has the totals %+v at shutdown, want %+v", e.ClientID, e.Totals, want[e.ClientID])
		}
	}
}

func TestTotalsOfEachEnding(t *testing.T) {
	for version, options := range map[string][]mqtttest.Option{"MQTT 5": nil, "MQTT 3": {mqtttest.V311}} {
		run := func(name string, end func(*nodetest.Node, *countingClient)) {
			testutil.Simulate(t, version+", "+name, func(t *testing.T) {
				s := simulate(t, withEvents)
				watcher := watchEvents(s.harness, "pump")
				keepAlive := func(p *mqtt.Connect) { p.KeepAlive = 5 }
				c := connectCounting(t, dialTCP(t, s.harness), "pump", append(options, keepAlive)...)
				c.exchange()
				end(s.harness, c)
				expectTotals(t, watcher, c.finish())
			})
		}
		for name, end := range endings {
			run(name, end)
		}
		run("keep-alive", func(*nodetest.Node, *countingClient) { time.Sleep(10 * time.Second) })
	}
}

// The DISCONNECT of a shutdown is sent after the event, and its size depends on the settings.
func TestTotalsAtShutdown(t *testing.T) {
	// With these two, the DISCONNECT is too large to be sent, even without its reason string.
	smallPackets := func(p *mqtt.Connect) { p.MaximumPacketSize = 64 }
	longReference := "serverReference=" + strings.Repeat("x", 60) + ":1883"

	for name, test := range map[string]struct {
		settings []string
		options  []mqtttest.Option
	}{
		"MQTT 5":           {},
		"MQTT 3":           {options: []mqtttest.Option{mqtttest.V311}},
		"server reference": {settings: []string{"serverReference=other:1883"}},
		"small packets":    {options: []mqtttest.Option{smallPackets}, settings: []string{longReference}},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			start := prepareRestarts(t, append(test.settings, withEvents)...)
			s := start()
			watchEvents(s.harness, "pump").Disconnect()
			c := connectCounting(t, dialTCP(t, s.harness), "pump", test.options...)
			c.Publish("state", "on", 1)

			s.BeginStop()
			want := c.finish()
			s.Stop()
			expectTotals(t, start().Connect("watcher", mqtttest.Persistent), want)
		})
	}
}

func TestTotalsOfEachDeliveryPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withEvents)
		watcher, backEnd := watchEvents(s.harness, "pump"), s.Connect("back-end")
		backEnd.PublishRetained("config", "retained", 1)
		s.Connect("other").Subscribe("orders", 0)

		first := connectCounting(t, dialTCP(t, s.harness), "pump", mqtttest.Persistent)
		first.Subscribe("config", 1)
		first.ReceiveMessage("config", "retained", 1)
		first.Subscribe("$share/pumps/jobs", 1)
		backEnd.Publish("jobs", "shared", 1)
		first.ReceiveMessage("jobs", "shared", 1)
		first.Subscribe("orders", 1)
		backEnd.Publish("orders", "resent", 1)
		first.ExpectMessage("orders", "resent", 1)
		first.MustSend(first.Message("events/forged", "refused", 1))
		first.ExpectCode(mqtt.PUBACK, mqtt.TopicNameInvalid)

		inAPI, _ := s.Node().Sessions().Client("pump").State()
		first.Disconnect()
		want := first.finish()
		expectTotals(t, watcher, want)
		if inAPI.Received != want.Received || inAPI.Sent != want.Sent {
			t.Errorf("the API has %d and %d messages, want %+v", inAPI.Received, inAPI.Sent, want)
		}

		// The next connection of the session starts at zero.
		const missed = 10
		for i := range missed {
			backEnd.Publish("orders", fmt.Sprint(i), 1)
		}
		second := connectCounting(t, dialTCP(t, s.harness), "pump", mqtttest.Persistent)
		for range 1 + missed {
			second.Receive()
		}
		second.Disconnect()
		expectTotals(t, watcher, second.finish())
	})
}

// A throttled client's input is read by another goroutine, which also answers PINGREQ.
func TestTotalsOfThrottledClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withEvents, "maxPublishRate=2")
		watcher := watchEvents(s.harness, "pump")
		c := connectCounting(t, dialTCP(t, s.harness), "pump")
		for range 10 {
			c.MustSend(c.Message("state", "on", 0))
		}
		c.Ping()
		c.MustSend(&mqtt.Disconnect{})
		time.Sleep(10 * time.Second)
		expectTotals(t, watcher, c.finish())
	})
}

// A client that leaves without waiting for its acknowledgments still gets them after its session
// has ended.
func TestTotalsIncludeLastAcknowledgments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withEvents)
		watcher := watchEvents(s.harness, "pump")
		c := connectCounting(t, dialTCP(t, s.harness), "pump")
		s.slowDown(errorfs.OpFileSyncData, 2*time.Second)
		c.MustSend(c.Message("state", "off", 1), c.Message("state", "gone", 2), &mqtt.Disconnect{})
		c.ExpectCode(mqtt.PUBACK, mqtt.Success)
		expectTotals(t, watcher, c.finish())
	})
}

// An in-memory connection is unbuffered, so the broker has written only what the client has read.
func TestTotalsExcludeDiscardedBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withEvents)
		watcher := watchEvents(s.harness, "pump")
		nc, err := s.Node().Dial()
		testutil.Must(t, err)
		c := connectCounting(t, nc, "pump")
		c.Subscribe("firmware", 1)
		s.Connect("back-end").Publish("firmware", strings.Repeat("x", 60_000), 1)
		_, err = io.ReadFull(c.conn, make([]byte, 1000))
		testutil.Must(t, err)

		s.Node().Sessions().Client("pump").Disconnect()
		time.Sleep(time.Minute) // the broker gives up writing
		want := c.totals()
		want.Sent++
		expectTotals(t, watcher, want)
	})
}

func TestTotalsAreAbsentAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := startUnevenCluster(t)
		doomed, survivor := cluster.start(0, withEvents), cluster.start(0, withEvents)
		watcher := watchEvents(survivor.harness, "pump")
		c := connectCounting(t, dialTCP(t, doomed.harness), "pump")
		c.MustSend(c.Message("fleet/state", "on", 1), &mqtt.Disconnect{})
		expectTotals(t, watcher, c.finish())

		doomed.Connect("pump").Publish("fleet/state", "on", 1)
		doomed.crash(survivor)
		if e := nextDisconnect(t, watcher); e.Reason != "the node failed" || e.Totals != nil {
			t.Errorf("got the reason %q and the totals %+v", e.Reason, e.Totals)
		}
	})
}
