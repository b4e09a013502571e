package bridge_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// broker is a node in this process, which can be restarted with the same data and ports.
type broker struct {
	t                  *testing.T
	addr, console, dir string
	node               *nodetest.Node // nil until the first start
	http               *http.Client
}

func newBroker(t *testing.T) *broker {
	return &broker{t: t, addr: porttest.Addr(t), console: porttest.Addr(t), dir: t.TempDir(), http: memnet.HTTPClient(t)}
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// configure returns a configuration. A setting that begins with a dot belongs to the bridge up.
func (b *broker) configure(settings ...string) *config.Config {
	set := []string{
		"mqttPort=" + portOf(b.addr), "consolePort=" + portOf(b.console), "consoleAddress=127.0.0.1", "flushDiskType=ASYNC_FLUSH",
	}
	if slices.ContainsFunc(settings, func(s string) bool { return s[0] == '.' }) {
		settings = append([]string{".clientId=edge", ".reconnectMin=10ms", ".reconnectMax=30ms"}, settings...)
	}
	for _, s := range settings {
		if s[0] == '.' {
			s = "bridge.up" + s
		}
		set = append(set, s)
	}
	return nodetest.Config(b.t, b.dir, set...)
}

// start starts or restarts the broker.
func (b *broker) start(settings ...string) *broker {
	b.t.Helper()
	b.stop()
	b.node = nodetest.Start(b.t, b.configure(settings...), nodetest.Options{})
	return b
}

func (b *broker) stop() {
	if b.node != nil {
		b.node.Stop()
	}
}

func (b *broker) get(path string) string { return b.call(http.MethodGet, path) }

func (b *broker) call(method, path string) string {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.console+"/api/v1"+path, http.NoBody)
	testutil.Must(b.t, err)
	r.Close = true
	testutil.Settle(b.t)
	resp, err := b.http.Do(r)
	testutil.Must(b.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	testutil.Must(b.t, err)
	testutil.Settle(b.t)
	return string(body)
}

// await waits until the status of the broker's only bridge satisfies ok.
func (b *broker) await(what string, ok func(*admin.Bridge) bool) *admin.Bridge {
	b.t.Helper()
	var all []admin.Bridge
	testutil.Eventually(b.t, what, func() bool {
		all = nil
		testutil.Must(b.t, json.Unmarshal([]byte(b.get("/bridges")), &all))
		return ok(&all[0])
	}, func() string { return b.get("/bridges") })
	return &all[0]
}

func (b *broker) awaitState(state string) *admin.Bridge {
	b.t.Helper()
	return b.await("the bridge is "+state, func(s *admin.Bridge) bool { return s.State == state })
}

func (b *broker) client(id string, options ...mqtttest.Option) *mqtttest.Client {
	b.t.Helper()
	return b.node.Connect(id, options...)
}

func (b *broker) subscriber(id, filter string) *mqtttest.Client {
	b.t.Helper()
	c := b.client(id)
	c.Subscribe(filter, 2)
	return c
}

// script is a remote broker whose every packet the test decides.
type script struct {
	t        *testing.T
	listener net.Listener
	addr     string
}

func newScript(t *testing.T) *script { return newScriptAt(t, "127.0.0.1:0") }

func newScriptAt(t *testing.T, addr string) *script {
	l := memnet.Listen(t, addr)
	return &script{t, l, l.Addr().String()}
}

// edge starts a broker that bridges to the script without notifications.
func (s *script) edge(settings ...string) *broker {
	return newBroker(s.t).start(s.settings(settings...)...)
}

func (s *script) settings(more ...string) []string {
	return append([]string{".address=" + s.addr, ".notifications=false", ".attemptUnsubscribe=false", ".protocolVersion=3.1.1"}, more...)
}

// peer is one connection of a bridge to a script.
type peer struct {
	t       *testing.T
	nc      net.Conn
	in      *bufio.Reader
	connect mqtt.Connect
}

// accept reads the next CONNECT, and answers it with a.
func (s *script) accept(a *mqtt.Connack) *peer {
	s.t.Helper()
	timeout := time.AfterFunc(testutil.Timeout, func() { _ = s.listener.Close() })
	nc, err := s.listener.Accept()
	timeout.Stop()
	testutil.Must(s.t, err)
	s.t.Cleanup(func() { _ = nc.Close() })
	p := &peer{t: s.t, nc: nc, in: bufio.NewReader(nc)}
	p.expect(mqtt.CONNECT, &p.connect)
	if a != nil {
		p.send(a)
	}
	return p
}

func (p *peer) send(packet wire.Packet) {
	p.t.Helper()
	_, err := p.nc.Write(packet.Append(nil, p.connect.Version))
	testutil.Must(p.t, err)
	testutil.Settle(p.t)
}

func (p *peer) close() {
	_ = p.nc.Close()
	testutil.Settle(p.t)
}

// read returns the next packet other than PINGREQ, or false at the end of the connection.
func (p *peer) read() (h mqtt.Header, body []byte, ok bool) {
	p.t.Helper()
	defer testutil.Settle(p.t)
	testutil.Must(p.t, p.nc.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	for head := []byte(nil); ; {
		b, err := p.in.ReadByte()
		if mqtttest.IsClosed(err) {
			return h, nil, false
		}
		testutil.Must(p.t, err)
		head = append(head, b)
		h, n, err := mqtt.ParseHeader(head)
		testutil.Must(p.t, err)
		if h.Type == mqtt.PINGREQ {
			head = nil
		} else if n > 0 {
			body = make([]byte, h.Length)
			_, err = io.ReadFull(p.in, body)
			return h, body, err == nil
		}
	}
}

func (p *peer) expect(kind mqtt.Type, into interface {
	Decode(v mqtt.Version, flags byte, body []byte) error
},
) {
	p.t.Helper()
	h, body, ok := p.read()
	if !ok || h.Type != kind {
		p.t.Fatalf("got %v %q (open: %v), want %v", h.Type, body, ok, kind)
	}
	testutil.Must(p.t, into.Decode(p.connect.Version, h.Flags, body))
}

func (p *peer) expectPublish(payload string) *mqtt.Publish {
	p.t.Helper()
	var m mqtt.Publish
	p.expect(mqtt.PUBLISH, &m)
	if string(m.Payload) != payload {
		p.t.Fatalf("got the message %.80q, want %q", m.Payload, payload)
	}
	return &m
}

func (p *peer) expectAck(kind mqtt.Type, id uint16) {
	p.t.Helper()
	a := mqtt.Ack{Type: kind}
	p.expect(kind, &a)
	if a.PacketID != id {
		p.t.Fatalf("got %v for packet ID %d, want %d", kind, a.PacketID, id)
	}
}

func (p *peer) ack(kind mqtt.Type, id uint16) { p.send(&mqtt.Ack{Type: kind, PacketID: id}) }

func (p *peer) grantSubscription(code mqtt.ReasonCode) {
	p.t.Helper()
	var s mqtt.Subscribe
	p.expect(mqtt.SUBSCRIBE, &s)
	p.send(&mqtt.Suback{Type: mqtt.SUBACK, PacketID: s.PacketID, Codes: []mqtt.ReasonCode{code}})
}

func message(topic, payload string, qos byte, id uint16) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, PacketID: id}
}

// expectRefusal checks that the broker refuses a client ID.
func (b *broker) expectRefusal(id string, code mqtt.ReasonCode) {
	b.t.Helper()
	if _, err := mqtttest.Handshake(b.node.Dial(mqtt.V5).Conn, mqtttest.Hello(id)); !mqtttest.IsRefused(err, code) {
		b.t.Errorf("a client with the ID %s got %v, want %v", id, err, code)
	}
}
