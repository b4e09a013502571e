package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// installation is a broker with the listener a, and one client.
type installation struct {
	keys, files map[string]string
	client      *tls.Config // nil for no TLS
}

// mistake breaks an installation in one way. The log must then contain the given texts, and
// following their advice must let the client connect.
type mistake struct {
	name   string
	make   func(*installation)
	log    []string
	follow func(*installation)
}

// try starts the broker, and reports whether the client is admitted. It waits until the log
// contains the given texts.
func (in *installation) try(t *testing.T, texts []string) bool {
	t.Helper()
	conf, files := siteConf("a.port=0")+"persistence=false\n", []string{}
	for key, value := range in.keys {
		conf += strings.Replace(key, "@", "listener.a.", 1) + "=" + value + "\n"
	}
	for name, text := range in.files {
		files = append(files, name, text)
	}
	cfg, _ := mustLoad(t, config.Options{ConfDir: confDir(t, append(files, config.ConnectConf, conf)...), DataDir: t.TempDir()})
	ctx, cancel := context.WithCancel(t.Context())
	log, ready, ended := &testutil.LogBuffer{}, make(chan *Node, 1), make(chan error, 1)
	go func() {
		ended <- Run(ctx, cfg, slog.New(slog.NewTextHandler(log, nil)), Control{Ready: func(n *Node) { ready <- n }})
	}()
	defer func() { cancel(); testutil.Must(t, <-ended) }()
	nc, err := net.Dial("tcp", testutil.Receive(t, ready).addrs["a"].String())
	testutil.Must(t, err)
	if in.client != nil {
		nc = tls.Client(nc, in.client)
	}
	_, err = mqtttest.Handshake(wire.New(nc, mqtt.V5), mqtttest.Hello("c", asUser("ann")))
	_ = nc.Close()
	testutil.Eventually(t, "the log to contain "+strings.Join(texts, " and "), func() bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(log.String(), text) })
	}, log.String)
	return err == nil
}

func checkMistakes(t *testing.T, base installation, mistakes []mistake) {
	t.Helper()
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			in := &installation{maps.Clone(base.keys), maps.Clone(base.files), base.client.Clone()}
			m.make(in)
			if in.try(t, m.log) {
				t.Fatal("the client is admitted despite the mistake")
			}
			m.follow(in)
			if !in.try(t, nil) {
				t.Error("the advice does not help")
			}
		})
	}
}

func setKey(key, value string) func(*installation) {
	return func(in *installation) { in.keys[key] = value }
}

func TestTLSAdviceHelps(t *testing.T) {
	root, other := certtest.Root(t, "root"), certtest.Root(t, "other")
	middle := root.Issue("middle", certtest.CA)
	server, withRSA, device := root.Issue("server"), root.Issue("server", certtest.RSA), root.Issue("device")
	stolen := root.Issue("stolen", certtest.Serial(7))
	serve := func(c *certtest.Cert) func(*installation) {
		return func(in *installation) { in.files["c"], in.files["k"] = certtest.PEM(c), c.KeyPEM() }
	}
	present := func(c *certtest.Cert) func(*installation) {
		return func(in *installation) {
			in.keys["@caFile"], in.keys["@requireCertificate"] = "ca", "true"
			if c != nil {
				in.client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.Pair()[0], nil }
			}
		}
	}
	only := func(suite uint16, more ...func(*installation)) func(*installation) {
		return func(in *installation) {
			in.client.MaxVersion, in.client.CipherSuites = tls.VersionTLS12, []uint16{suite}
			for _, f := range more {
				f(in)
			}
		}
	}
	forServers := func(c *certtest.Cert) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	checkMistakes(t, installation{
		keys:   map[string]string{"@certFile": "c", "@keyFile": "k"},
		files:  map[string]string{"c": certtest.PEM(server), "k": server.KeyPEM(), "ca": certtest.PEM(root)},
		client: &tls.Config{RootCAs: root.Pool(), ServerName: "localhost"},
	}, []mistake{
		{
			"unknown CA", serve(other.Issue("server")),
			[]string{"does not trust", `issuer="CN=other"`, "root CA of listener.a.certFile"},
			func(in *installation) { in.client.RootCAs = other.Pool() },
		},
		{
			"missing intermediate", serve(middle.Issue("server")),
			[]string{`issuer="CN=middle"`, "append its certificate"},
			func(in *installation) { in.files["c"] += certtest.PEM(middle) },
		},
		{
			"wrong host name", func(in *installation) { in.client.ServerName = "mqtt.example" },
			[]string{"does not list the host name", "names=localhost,127.0.0.1 host=mqtt.example"},
			func(in *installation) { in.client.ServerName = "localhost" },
		},
		{
			"expired", serve(root.Issue("server", certtest.Expired)),
			[]string{"the server certificate has expired", "renew listener.a.certFile"},
			serve(server),
		},
		{"no client certificate", present(nil), []string{"presented no certificate", "a CA in listener.a.caFile"}, present(device)},
		{
			"foreign client", present(other.Issue("device")),
			[]string{`issuer="CN=other"`, "its issuer to listener.a.caFile"},
			func(in *installation) { in.files["ca"] += certtest.PEM(other) },
		},
		{
			"expired client", present(root.Issue("old", certtest.Expired)),
			[]string{"the client certificate has expired", `subject="CN=old"`},
			present(device),
		},
		{
			"revoked client", func(in *installation) {
				present(stolen)(in)
				in.keys["@crlFile"], in.files["crl"] = "crl", root.CRLPEM(stolen)
			},
			[]string{"the client certificate has been revoked", `subject="CN=stolen" issuer="CN=root"`},
			present(device),
		},
		{
			"expired client without a subject", present(root.Issue("", certtest.Expired)),
			[]string{"the client certificate has expired", "subject=localhost"},
			present(device),
		},
		{
			"client without a user name", func(in *installation) {
				present(device)(in)
				in.keys["@login"], in.keys["certificateUser"] = "certificate", "email"
			},
			[]string{"the certificate has no user name", `the certificate of \"CN=device\"`},
			setKey("certificateUser", "commonName"),
		},
		{"server's certificate as a client", present(root.Issue("device", forServers)), []string{"usage clientAuth"}, present(device)},
		{
			"TLS 1.1", func(in *installation) {
				in.client.MinVersion, in.client.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
			},
			[]string{"too old", "set listener.a.tlsMinVersion=1.1"},
			setKey("@tlsMinVersion", "1.1"),
		},
		{
			"TLS 1.3 required", only(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, setKey("@tlsMinVersion", "1.3")),
			[]string{"update the client to TLS 1.3", "tlsMinVersion=1.2"},
			setKey("@tlsMinVersion", "1.2"),
		},
		{
			"RSA key exchange", only(tls.TLS_RSA_WITH_AES_256_CBC_SHA, serve(withRSA)),
			[]string{"set listener.a.ciphers=ECDHE:TLS_RSA_WITH_AES_256_CBC_SHA"},
			setKey("@ciphers", "ECDHE:TLS_RSA_WITH_AES_256_CBC_SHA"),
		},
		{"EC key", only(tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256), []string{`hint="give listener.a.certFile an RSA key"`}, serve(withRSA)},
		{
			"restricted suites", only(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, setKey("@ciphers", "AES256")),
			[]string{"add TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 to listener.a.ciphers"},
			setKey("@ciphers", "AES256:TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
		},
	})
}

// rabbitServer is an authentication server for RabbitMQ with its default settings.
func rabbitServer(w http.ResponseWriter, r *http.Request) {
	switch path := strings.TrimSuffix(strings.TrimSuffix(r.URL.Path, "/user"), "/vhost"); {
	case path == "/old":
		http.Redirect(w, r, "/auth/user", http.StatusMovedPermanently)
	case path == "/slow":
		testutil.WaitUntil(time.Now().Add(200 * time.Millisecond))
		_, _ = io.WriteString(w, "allow")
	case path == "/json":
		_, _ = io.WriteString(w, `{"result":"allow"}`)
	case path != "/auth":
		http.NotFound(w, r)
	case r.Method != http.MethodGet:
		w.WriteHeader(http.StatusMethodNotAllowed)
	default:
		_, _ = io.WriteString(w, "allow")
	}
}

func TestHookAdviceHelps(t *testing.T) {
	root, other := certtest.Root(t, "root"), certtest.Root(t, "other")
	start := func(c *tls.Config) string {
		s := httptest.NewUnstartedServer(http.HandlerFunc(rabbitServer))
		s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
		s.TLS = c
		if c == nil {
			s.Start()
		} else {
			s.StartTLS()
		}
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	serve := func(c *certtest.Cert) string { return start(&tls.Config{Certificates: c.Pair()}) }
	plain, secure, device := start(nil), serve(root.Issue("hook")), root.Issue("broker")
	named := serve(root.Issue("hook", func(c *certtest.Cert) { c.IPAddresses = nil }))
	mutual := start(&tls.Config{Certificates: device.Pair(), ClientCAs: root.Pool(), ClientAuth: tls.RequireAndVerifyClientCert})
	url := func(prefix string) func(*installation) {
		return func(in *installation) {
			in.keys["httpLoginUrl"], in.keys["httpCaFile"] = prefix+"/user", "ca"
			if strings.HasPrefix(prefix, "http:") {
				delete(in.keys, "httpCaFile")
			}
		}
	}
	https := func(addr string) func(*installation) { return url("https://" + addr + "/auth") }
	working := url("http://" + plain + "/auth")
	checkMistakes(t, installation{
		keys: map[string]string{
			"httpPreset": "rabbitmq", "httpMethod": "GET", "httpLoginUrl": "http://" + plain + "/auth/user",
		},
		files: map[string]string{"ca": certtest.PEM(root), "c": certtest.PEM(device), "k": device.KeyPEM()},
	}, []mistake{
		{
			"method", func(in *installation) { delete(in.keys, "httpMethod") },
			[]string{"405", "httpMethod=GET"},
			setKey("httpMethod", "GET"),
		},
		{"path", url("http://" + plain + "/typo"), []string{"404", "correct the path in httpLoginUrl"}, working},
		{"redirect", url("http://" + plain + "/old"), []string{"301", "redirects are not followed"}, working},
		{"port", url("http://127.0.0.1:" + porttest.Port(t) + "/auth"), []string{"refused", "correct the host and port"}, working},
		{"https without TLS", https(plain), []string{"begin httpLoginUrl with http://"}, working},
		{"http with TLS", url("http://" + secure + "/auth"), []string{"begin httpLoginUrl with https://"}, https(secure)},
		{
			"preset", url("http://" + plain + "/json"),
			[]string{"set httpPreset to the broker"},
			func(in *installation) { delete(in.keys, "httpPreset") },
		},
		{
			"slow", func(in *installation) { url("http://" + plain + "/slow")(in); in.keys["httpLoginTimeout"] = "100ms" },
			[]string{"httpLoginTimeout"},
			setKey("httpLoginTimeout", "1m"),
		},
		{
			"private CA", https(serve(other.Issue("hook"))),
			[]string{"unknown authority", "certificate to httpCaFile"},
			func(in *installation) { in.files["ca"] += certtest.PEM(other) },
		},
		{"host name", https(named), []string{"use a host name that"}, https(strings.Replace(named, "127.0.0.1", "localhost", 1))},
		{"expired", https(serve(root.Issue("hook", certtest.Expired))), []string{"renew the server's certificate"}, https(secure)},
		{
			"client certificate", https(mutual),
			[]string{"set httpCertFile and httpKeyFile"},
			func(in *installation) { in.keys["httpCertFile"], in.keys["httpKeyFile"] = "c", "k" },
		},
	})
}
