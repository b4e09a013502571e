package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	quicgo "github.com/quic-go/quic-go"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const quicListener = "tcp1.port=0 q.port=0 q.protocol=quic q.certFile=mqtt.crt q.keyFile=mqtt.key "

// quicFiles returns a CA, and the arguments of confDir for a certificate that it has issued.
func quicFiles(t *testing.T, more ...string) (*certtest.Cert, []string) {
	t.Helper()
	ca := certtest.Root(t, "root")
	leaf := ca.Issue("broker")
	return ca, append(more, "ca", certtest.PEM(ca), "mqtt.crt", certtest.PEM(leaf), "mqtt.key", leaf.KeyPEM())
}

func (s *site) dialQUIC(ca *certtest.Cert, own ...tls.Certificate) net.Conn {
	s.t.Helper()
	nc, err := quic.Dial(s.t.Context(), s.addrs["q"].String(), "127.0.0.1", &tls.Config{RootCAs: ca.Pool(), Certificates: own})
	testutil.Must(s.t, err)
	return nc
}

func TestQUICCarriesSessionsAndWills(t *testing.T) {
	ca, files := quicFiles(t)
	s := startSite(t, quicListener, files...)
	connect := func() *mqtttest.Client {
		return s.expect(s.dialQUIC(ca), mqtt.Success, "device", mqtttest.Persistent, willOn("up", 1, 0))
	}
	device, backEnd, large := connect(), s.connect("tcp1", "back-end"), strings.Repeat("x", 60_000)
	device.Subscribe("down", 2)
	backEnd.Subscribe("up", 2)
	for qos := range byte(3) {
		device.Publish("up", large, qos)
		backEnd.ReceiveMessage("up", large, qos)
		backEnd.Publish("down", large, qos)
		device.ReceiveMessage("down", large, qos)
	}
	device.Disconnect()
	backEnd.Publish("down", "queued", 1)
	device = connect()
	device.ReceiveMessage("down", "queued", 1)
	device.Publish("up", "no will so far", 1)
	backEnd.ReceiveMessage("up", "no will so far", 1)
	next := connect()
	expectDisconnect(t, device, mqtt.SessionTakenOver)
	backEnd.ReceiveMessage("up", "gone", 1)
	testutil.Must(t, next.Close())
	backEnd.ReceiveMessage("up", "gone", 1)
}

type quicStream struct {
	*quicgo.Stream
	*quicgo.Conn
}

func TestQUICClientWithASecondStreamIsClosed(t *testing.T) {
	ca, files := quicFiles(t)
	s := startSite(t, quicListener, files...)
	backEnd := s.connect("tcp1", "back-end")
	backEnd.Subscribe("up", 1)
	conn, err := quicgo.DialAddr(t.Context(), s.addrs["q"].String(), &tls.Config{RootCAs: ca.Pool(), NextProtos: []string{"mqtt"}}, nil)
	testutil.Must(t, err)
	defer func() { _ = conn.CloseWithError(0, "") }()
	first, err := conn.OpenStream()
	testutil.Must(t, err)
	device := s.expect(quicStream{first, conn}, mqtt.Success, "device", willOn("up", 1, 0))
	second, err := conn.OpenStream()
	testutil.Must(t, err)
	_, err = second.Write((&mqtt.Publish{Topic: []byte("up")}).Append(nil, mqtt.V5))
	testutil.Must(t, err)
	expectDisconnect(t, device, mqtt.ImplementationSpecific)
	backEnd.ReceiveMessage("up", "gone", 1)
}

func TestQUICAppliesAccessRules(t *testing.T) {
	hash, err := auth.HashPassword("open", 1)
	testutil.Must(t, err)
	ca, files := quicFiles(t, "users", "ann:"+hash, "acl", "pattern readwrite %u/#")
	s := startSite(t, quicListener+"q.passwordFile=users q.aclFile=acl q.caFile=ca q.certificateUser=commonName q.maxConn=2", files...)
	testutil.Must(t, s.expect(s.dialQUIC(ca), mqtt.BadUserNameOrPassword, "c", asUser("bob")).Close())
	testutil.Eventually(t, "the refused client is gone", func() bool { return s.server.Stats().Open == 0 })
	ann := s.expect(s.dialQUIC(ca), mqtt.Success, "a", asUser("ann"))
	pump := s.expect(s.dialQUIC(ca, ca.Issue("pump").Pair()...), mqtt.Success, "p")
	if codes := pump.TrySubscribe(1, "pump/#", "ann/#"); codes[0] != mqtt.GrantedQoS1 || codes[1] != mqtt.NotAuthorized {
		t.Errorf("SUBACK has %v", codes)
	}
	s.expect(s.dialQUIC(ca), mqtttest.Closed, "third", asUser("ann"))
	s.rewrite("ca", certtest.PEM(certtest.Root(t, "other")))
	expectDisconnect(t, pump, mqtt.NotAuthorized)
	ann.Ping()
}

func TestQUICBridge(t *testing.T) {
	_, files := quicFiles(t)
	hub := startSite(t, quicListener, files...)
	conf := fmt.Sprintf("bridge.up.address=quic://%s\nbridge.up.caFile=ca\nbridge.up.topics=up out 2; down in 1\n", hub.addrs["q"])
	backEnd := hub.connect("tcp1", "back-end")
	backEnd.Subscribe("up", 2)
	backEnd.PublishRetained("down", "command", 1)
	device := startSite(t, "a.port=0", append(files, config.ServiceConf, conf)...).connect("a", "device")
	device.Publish("up", "value", 2)
	backEnd.ReceiveMessage("up", "value", 2)
	device.Lenient = true
	device.Subscribe("down", 1)
	device.ReceiveMessage("down", "command", 1)
}

func TestQUICConfiguration(t *testing.T) {
	_, files := quicFiles(t, config.ConnectConf, "")
	const named = "listener.q.protocol=quic listener.q.certFile=mqtt.crt listener.q.keyFile=mqtt.key "
	for _, c := range []struct{ set, ports, says string }{
		{"enableQuic=true", "14567", ""},
		{"enableQuic=true enableTlsServer=true quicPort=8883", "8883", ""},
		{"enableQuic=true sslServerCertFile=missing", "", "starting without QUIC"},
		{"enableQuic=true sslCaCertFile=missing", "", "starting without QUIC"},
		{"enableQuic=true sslCaCertFile=ca sslCrlFile=missing", "", "starting without QUIC"},
		{"enableQuic=true enableTlsServer=true sslCaCertFile=missing", "", "invalid configuration"},
		{"enableQuic=true needClientAuth=true", "", "set sslCaCertFile"},
		{"enableQuic=true listener.quic.port=1884", "", "rename it"},
		{named + "listener.q.port=1883 proxyProtocolTrustedIPs=10.0.0.1", "1883", ""},
		{named + "listener.q.port=1 enableQuic=true quicPort=1", "1", "are both 1"},
		{named + "listener.q.socket=s", "", "needs a port"},
		{"listener.q.protocol=quic listener.q.port=1", "", "set listener.q.certFile"},
	} {
		cfg, report, err := LoadConfig(config.Options{ConfDir: confDir(t, files...), Set: strings.Fields(c.set)})
		ports := ""
		if err == nil {
			for _, l := range slices.DeleteFunc(cfg.AllListeners(), func(l *config.Listener) bool { return !l.IsQUIC() }) {
				ports += l.Port.String()
			}
			if cfg.Listeners.TCP.Port != 1883 {
				t.Errorf("%s: a UDP port has displaced mqttPort", c.set)
			}
		}
		if said := fmt.Sprint(err, report.Warnings); ports != c.ports || !strings.Contains(said, c.says) {
			t.Errorf("%s: QUIC on %q: %s", c.set, ports, said)
		}
	}
}
