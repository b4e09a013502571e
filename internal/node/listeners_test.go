package node

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// site is a running broker that has only named listeners.
type site struct {
	log testutil.LogBuffer
	*Node
	t       *testing.T
	dir     string
	reloads chan *config.Config
	ready   chan *Node
}

// startSite starts a broker. Each line of listeners is a listener.NAME key without its first part.
// The remaining arguments are passed to confDir.
func startSite(t *testing.T, listeners string, files ...string) *site {
	t.Helper()
	s := &site{t: t, reloads: make(chan *config.Config), ready: make(chan *Node, 1)}
	s.dir = confDir(t, append(files, config.ConnectConf, siteConf(listeners))...)
	cfg, _ := mustLoad(t, config.Options{ConfDir: s.dir, DataDir: t.TempDir()})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- Run(ctx, cfg, s.log.Logger(), Control{Reload: s.reloads, Ready: func(n *Node) { s.ready <- n }})
	}()
	select {
	case s.Node = <-s.ready:
	case err := <-ended:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		testutil.Must(t, <-ended)
	})
	return s
}

func siteConf(listeners string) string {
	conf := "mqttPort=off\nmqttWsPort=off\nexporterPort=off\nconsolePort=off\nbindAddress=127.0.0.1\n"
	for _, line := range strings.Fields(listeners) {
		conf += "listener." + line + "\n"
	}
	return conf
}

// rewrite changes a file and reloads the broker.
func (s *site) rewrite(name, text string) {
	s.t.Helper()
	testutil.Must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	s.reloads <- s.cfg
	testutil.Receive(s.t, s.ready)
}

func (s *site) dial(listener string) net.Conn {
	s.t.Helper()
	nc, err := net.Dial(s.addrs[listener].Network(), s.addrs[listener].String())
	testutil.Must(s.t, err)
	s.t.Cleanup(func() { _ = nc.Close() })
	return nc
}

func (s *site) expect(nc net.Conn, code mqtt.ReasonCode, id string, options ...mqtttest.Option) *mqtttest.Client {
	s.t.Helper()
	c := mqtttest.New(s.t, nc, mqtt.V5)
	c.MustSend(mqtttest.Hello(id, options...))
	if got := c.ReadConnackCode(); got != code {
		s.t.Fatalf("client %q: got %v, want %v", id, got, code)
	}
	return c
}

func (s *site) connect(listener, id string, options ...mqtttest.Option) *mqtttest.Client {
	s.t.Helper()
	return s.expect(s.dial(listener), mqtt.Success, id, options...)
}

func expectDisconnect(t *testing.T, c *mqtttest.Client, code mqtt.ReasonCode) {
	t.Helper()
	if p := mqtttest.Expect[mqtt.Disconnect](c); p.Code != code {
		t.Errorf("got %v, want %v", p.Code, code)
	}
}

func asUser(name string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(name), true, []byte("open")
	}
}

func willOn(topic string, qos byte, delay uint32) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(topic), Payload: []byte("gone"), QoS: qos, Delay: delay}
	}
}

func TestListenersHaveTheirOwnUsers(t *testing.T) {
	hash, err := auth.HashPassword("open", 1)
	testutil.Must(t, err)
	s := startSite(t, "a.port=0 a.passwordFile=a b.port=0 b.passwordFile=b",
		"a", "ann:"+hash+"\ndamaged\neve:"+hash, "b", "bob:"+hash+"\neve:"+hash)
	s.expect(s.dial("a"), mqtt.BadUserNameOrPassword, "c", asUser("bob"))
	s.expect(s.dial("b"), mqtt.BadUserNameOrPassword, "c", asUser("ann"))
	inProcess, err := s.Dial()
	testutil.Must(t, err)
	s.expect(inProcess, mqtt.BadUserNameOrPassword, "c")
	ann, onA, onB := s.connect("a", "1", asUser("ann")), s.connect("a", "2", asUser("eve")), s.connect("b", "3", asUser("eve"))

	s.rewrite("a", "not a password file")
	onA.Ping()
	s.rewrite("a", "ann:"+hash+"\neve:!"+hash)
	expectDisconnect(t, onA, mqtt.NotAuthorized)
	ann.Ping()
	onB.Ping()
}

func TestResumedSessionFollowsItsNewListener(t *testing.T) {
	s := startSite(t, "in.port=0 out.port=0 out.aclFile=acl", "acl", "topic read public/#")
	device, publisher := s.connect("in", "device", mqtttest.Persistent), s.connect("in", "publisher")
	device.Subscribe("#", 1)
	publisher.Publish("secret/unacknowledged", "1", 1)
	device.ExpectMessage("secret/unacknowledged", "1", 1)
	device.Disconnect()
	publisher.Publish("secret/queued", "2", 1)
	publisher.Publish("public/queued", "3", 1)

	device = s.connect("out", "device", mqtttest.Persistent)
	device.ReceiveMessage("public/queued", "3", 1)
	s.rewrite("acl", "topic read other/#")
	publisher.Publish("public/live", "4", 1)
	publisher.Publish("other/live", "5", 1)
	device.ReceiveMessage("other/live", "5", 1)

	lines, err := ExplainPermissions(s.cfg, "", "device", "", "secret/#")
	want := []string{
		"listener in:", "  subscribe yes, because aclFile is not set", "listener out:", "  subscribe no, because no rule matches",
	}
	if err != nil || !slices.Equal(lines, want) {
		t.Errorf("%v, %q", err, lines)
	}
	if _, err := ExplainPermissions(s.cfg, "other", "device", "", "a"); err == nil {
		t.Error("an unknown listener was accepted")
	}
}

// Each delayed will is published when its session is replaced, which needs no waiting.
func TestWillsFollowTheirListener(t *testing.T) {
	s := startSite(t, "in.port=0 in.aclFile=in out.port=0 out.aclFile=out",
		"in", "topic read #\ntopic write revoked", "out", "topic write kept\ntopic write revoked", config.ServiceConf, "deniedWill=drop")
	watcher := s.connect("in", "watcher")
	watcher.Subscribe("#", 1)
	topics := []string{"denied", "revoked", "kept"}
	for _, topic := range topics {
		s.connect("out", topic, mqtttest.Persistent, willOn(topic, 1, 600)).Drop()
	}
	testutil.Eventually(t, "the clients are gone", func() bool { return s.sessions.Connected() == 1 })
	s.rewrite("out", "topic write kept\ntopic write denied")
	for _, id := range topics {
		s.connect("in", id)
	}
	watcher.ReceiveMessage("kept", "gone", 1)
}

func TestListenerLimits(t *testing.T) {
	s := startSite(t, `a.port=0 a.maxQos=1 a.topicAliasMaximum=0 a.assignedClientIdPrefix=x- one.port=0 one.maxConn=1
		b.port=0 b.allowEmptyClientId=false user.port=0 user.trustUsername=true user.bindClientId=replace`)
	c := mqtttest.New(t, s.dial("a"), mqtt.V5)
	ack := c.Handshake(mqtttest.Hello(""))
	if *ack.MaximumQoS != 1 || *ack.TopicAliasMaximum != 0 || !strings.HasPrefix(ack.AssignedClientID, "x-") {
		t.Errorf("%+v", ack)
	}
	if codes := c.TrySubscribe(2, "t"); codes[0] != mqtt.GrantedQoS1 {
		t.Errorf("SUBACK %v", codes)
	}
	c.MustSend(c.Message("t", "", 2))
	expectDisconnect(t, c, mqtt.QoSNotSupported)
	s.expect(s.dial("a"), mqtt.QoSNotSupported, "c", willOn("t", 2, 0))
	s.expect(s.dial("b"), mqtt.ClientIDNotValid, "")

	first := s.connect("user", "1", asUser("ann"))
	s.connect("user", "2", asUser("ann"))
	expectDisconnect(t, first, mqtt.SessionTakenOver)

	first = s.connect("one", "first")
	s.expect(s.dial("one"), mqtttest.Closed, "second")
	s.connect("b", "second")
	first.Drop()
	testutil.Eventually(t, "the slot is free", func() bool {
		conn, _, err := mqtttest.Open(s.addrs["one"].String(), mqtttest.Hello("third"))
		return err == nil && conn.Close() == nil
	})
}

func TestListenersHaveTheirOwnTLS(t *testing.T) {
	cert, key := newKeyPair(t)
	caA, keyA := newKeyPair(t)
	caB, keyB := newKeyPair(t)
	cas := confDir(t, "0123abcd.0", caA, "unhashed.pem", caB)
	s := startSite(t, `a.port=0 a.certFile=c a.keyFile=k a.requireCertificate=true a.tlsMinVersion=1.3 a.caDir=`+filepath.ToSlash(cas)+`
		b.port=0 b.certFile=c b.keyFile=k b.requireCertificate=true b.caFile=b b.ciphers=HIGH:!aNULL:!AES128:DHE-RSA-AES256-SHA`,
		"c", cert, "k", key, "b", caB)
	dial := func(listener, cert, key string, version uint16, suites ...uint16) *tls.Conn {
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		testutil.Must(t, err)
		return tls.Client(s.dial(listener), &tls.Config{
			InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}, MaxVersion: version, CipherSuites: suites,
		})
	}
	for name, nc := range map[string]*tls.Conn{
		"the other CA on a": dial("a", caB, keyB, tls.VersionTLS13),
		"the other CA on b": dial("b", caA, keyA, tls.VersionTLS13),
		"an old version":    dial("a", caA, keyA, tls.VersionTLS12),
		"another suite":     dial("b", caB, keyB, tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256),
	} {
		// a failed handshake also fails the read
		_, _ = nc.Write(mqtttest.Hello("c").Append(nil, mqtt.V5))
		if _, err := nc.Read(make([]byte, 1)); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	onA := s.expect(dial("a", caA, keyA, tls.VersionTLS13), mqtt.Success, "a")
	onB := s.expect(dial("b", caB, keyB, tls.VersionTLS12), mqtt.Success, "b")
	s.rewrite("b", caA)
	expectDisconnect(t, onB, mqtt.NotAuthorized)
	onA.Ping()
}
