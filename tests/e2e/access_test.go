package e2e

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"
	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const revokedReason = "the credentials are no longer valid"

func startLocal(t *testing.T, set ...string) *broker.Broker {
	t.Helper()
	return broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: append(set, "bindAddress=127.0.0.1")})
}

func hookServer(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func helloAs(id, user, password string) *mqtt.Connect {
	return mqtttest.Hello(id, func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte(password)
	})
}

func wantRefused(t *testing.T, addr string, p *mqtt.Connect, code mqtt.ReasonCode) {
	t.Helper()
	if _, _, err := mqtttest.Open(addr, p); !mqtttest.IsRefused(err, code) {
		t.Fatalf("%s: %v, want %v", p.ClientID, err, code)
	}
}

// An EMQX 4 authentication server responds with status 200 and the body "ignore" for unknown users.
func TestEMQX4Server(t *testing.T) {
	var demoted, deleted atomic.Bool
	url := hookServer(t, func(w http.ResponseWriter, r *http.Request) {
		user := r.PostFormValue("username")
		switch {
		case r.URL.Path == "/login" && user != "root" && (user != "alice" || deleted.Load()), r.URL.Path == "/acl":
			_, _ = io.WriteString(w, "ignore")
		case r.URL.Path == "/super" && (user != "root" || demoted.Load()):
			w.WriteHeader(http.StatusForbidden)
		}
	})
	for name, set := range map[string][]string{
		"preset": {"httpPreset=emqx4"},
		"keys":   {"httpLoginAnswer=status", "httpAclAnswer=status", "httpLoginBody=username=${username}", "httpSuperuserBody=username=%u"},
	} {
		t.Run(name, func(t *testing.T) {
			demoted.Store(false)
			deleted.Store(false)
			b := startLocal(t, append(set, "httpLoginUrl="+url+"/login", "httpSuperuserUrl="+url+"/super",
				"httpAclUrl="+url+"/acl", "httpLoginRecheck=1s")...)
			wantRefused(t, b.TCP, helloAs("c", "stranger", "any"), mqtt.BadUserNameOrPassword)
			alice, root := connectAs(t, b.TCP, helloAs("a", "alice", "p")), connectAs(t, b.TCP, helloAs("r", "root", "p"))
			if got := alice.TrySubscribe(1, "#"); got[0] != mqtt.NotAuthorized {
				t.Errorf("a response of \"ignore\" granted a subscription to #: %v", got)
			}
			root.Subscribe("#", 1)
			demoted.Store(true)
			wantDisconnect(t, root, revokedReason)
			alice.Ping()
			deleted.Store(true)
			wantDisconnect(t, alice, revokedReason)
		})
	}
}

func TestGoAuthServer(t *testing.T) {
	url := hookServer(t, func(w http.ResponseWriter, r *http.Request) {
		var q struct {
			Topic string
			Acc   int
		}
		err := json.NewDecoder(r.Body).Decode(&q)
		refused := err != nil || (q.Acc == 4 && q.Topic == "#") || (q.Acc == 1 && strings.HasPrefix(q.Topic, "secret/"))
		_, _ = fmt.Fprintf(w, `{"Ok":%t}`, !refused)
	})
	b := startLocal(t, "httpPreset=go-auth", "httpLoginUrl="+url, "httpAclUrl="+url)
	sub, pub := connectAs(t, b.TCP, helloAs("sub", "u", "p")), connectAs(t, b.TCP, helloAs("pub", "u", "p"))
	if got := sub.TrySubscribe(1, "#", "+/x"); got[0] != mqtt.NotAuthorized || got[1] != 1 {
		t.Fatal(got)
	}
	pub.Publish("secret/x", "m", 1)
	pub.Publish("public/x", "m", 1)
	sub.ReceiveMessage("public/x", "m", 1)
}

func TestKeyRemovedFromKeySet(t *testing.T) {
	var keys [2]ed25519.PrivateKey
	var jwks [2]string
	for i := range keys {
		public, private, err := ed25519.GenerateKey(nil)
		testutil.Must(t, err)
		keys[i], jwks[i] = private, fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q}`, base64.RawURLEncoding.EncodeToString(public))
	}
	var first atomic.Int64
	url := hookServer(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"keys":[%s]}`, strings.Join(jwks[first.Load():], ","))
	})
	b := startLocal(t, "jwtKeysUrl="+url, "jwtKeysRefresh=1s", "jwtClaims=aud=mqtt")
	hello := func(i int) *mqtt.Connect {
		token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA,
			jwt.MapClaims{"sub": i, "aud": "mqtt", "exp": time.Now().Add(time.Hour).Unix()}).SignedString(keys[i])
		testutil.Must(t, err)
		return helloAs(fmt.Sprint(i), "", token)
	}
	revoked, stays := connectAs(t, b.TCP, hello(0)), connectAs(t, b.TCP, hello(1))
	first.Store(1)
	wantDisconnect(t, revoked, revokedReason)
	wantRefused(t, b.TCP, hello(0), mqtt.BadUserNameOrPassword)
	stays.Ping()
}

func TestCARemovedFromFile(t *testing.T) {
	kept, removed := newCertificates(t), newCertificates(t)
	kept.issue("server")
	trusted := filepath.Join(t.TempDir(), "trusted.pem")
	trust := func(cas ...*certificates) {
		var all []byte
		for _, ca := range cas {
			pem, err := os.ReadFile(ca.path("ca.crt"))
			testutil.Must(t, err)
			all = append(all, pem...)
		}
		testutil.Must(t, os.WriteFile(trusted, all, 0o600))
	}
	trust(kept, removed)
	addr := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(addr)
	startLocal(t, "enableTlsServer=true", "mqttTlsPort="+port, "sslServerCertFile="+kept.path("server.crt"),
		"sslServerKeyFile="+kept.path("server.key"),
		"sslCaCertFile="+trusted, "login=certificate", "bindClientId=equal")
	device := func(ca *certificates, name string) func() *mqtttest.Client {
		config := &tls.Config{
			RootCAs: kept.ca.Pool(), ClientSessionCache: tls.NewLRUClientSessionCache(1),
			Certificates: ca.issue(name, clientOnly).Pair(),
		}
		return func() *mqtttest.Client {
			conn, err := tls.Dial("tcp", addr, config)
			testutil.Must(t, err)
			return mqtttest.New(t, conn, mqtt.V5)
		}
	}
	dial7, dial8 := device(removed, "pump-7"), device(kept, "pump-8")
	stays := connectOver(t, dial8(), mqtttest.Hello("pump-8"))
	if _, err := mqtttest.Handshake(dial7().Conn, mqtttest.Hello("pump-8")); !mqtttest.IsRefused(err, mqtt.ClientIDNotValid) {
		t.Errorf("pump-7 connecting with the client ID pump-8 returned %v, want a refusal", err)
	}
	revoked := connectOver(t, dial7(), mqtttest.Hello("pump-7"))
	trust(kept)
	wantDisconnect(t, revoked, revokedReason)
	stays.Ping()
	if _, err := mqtttest.Handshake(dial7().Conn, mqtttest.Hello("pump-7")); err == nil {
		t.Error("a client with a certificate from the removed CA could reconnect")
	}
}

func TestLoadBalancers(t *testing.T) {
	rules, console := filepath.Join(t.TempDir(), "acl"), porttest.Addr(t)
	testutil.Must(t, os.WriteFile(rules, []byte("pattern readwrite dev/%c/#\n"), 0o600))
	b := startLocal(t, "mqttLogin=certificate", "mqttWsLogin=anonymous", "mqttProxyProtocolTrustedIPs=127.0.0.1",
		"proxyProtocolCertificates=true",
		"forwardedForTrustedIPs=127.0.0.1", "bindClientId=replace", "aclFile="+rules, broker.ConsoleAt(console))

	client := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 4711}
	header := proxyproto.HeaderProxyFromAddrs(2, client, client)
	tlv, err := tlvparse.PP2SSL{Client: 7, TLV: []proxyproto.TLV{
		{Type: proxyproto.PP2_SUBTYPE_SSL_VERSION, Value: []byte("TLSv1.3")},
		{Type: proxyproto.PP2_SUBTYPE_SSL_CN, Value: []byte("pump-7")},
	}}.Marshal()
	testutil.Must(t, err)
	testutil.Must(t, header.SetTLVs([]proxyproto.TLV{tlv}))
	raw, err := header.Format()
	testutil.Must(t, err)
	c := mqtttest.Dial(t, b.TCP, mqtt.V5)
	c.SendBytes(raw)
	if got := connectOver(t, c, mqtttest.Hello("pump-8")).TrySubscribe(1, "dev/pump-7/#", "dev/pump-8/#"); got[0] != 1 ||
		got[1] != mqtt.NotAuthorized {
		t.Errorf("the client ID was not replaced with the certificate's name: %v", got)
	}

	broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"address","value":"198.51.100.0/24"}`)
	for forwarded, banned := range map[string]bool{"198.51.100.9": true, "198.51.100.9, 192.0.2.7": false} {
		ws, _, err := websocket.Dial(t.Context(), b.WSURL(), &websocket.DialOptions{ //nolint:bodyclose // the library closes it
			Subprotocols: []string{"mqtt"}, HTTPHeader: http.Header{"X-Forwarded-For": {forwarded}},
		})
		testutil.Must(t, err)
		_, err = mqtttest.Handshake(mqtttest.New(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), mqtt.V5).Conn,
			mqtttest.Hello(""))
		if mqtttest.IsRefused(err, mqtt.Banned) != banned || (!banned && err != nil) {
			t.Errorf("%s: %v", forwarded, err)
		}
		_ = ws.CloseNow()
	}
}

func TestBans(t *testing.T) {
	console := porttest.Addr(t)
	url := hookServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	b := startLocal(t, "httpLoginUrl="+url, "flappingLimit=3", broker.ConsoleAt(console))
	other := connectAs(t, b.TCP, helloAs("other", "alice", "p"))
	for kind, hello := range map[string]*mqtt.Connect{"client": helloAs("stolen", "alice", "p"), "user": helloAs("c", "stolen", "p")} {
		c := connectAs(t, b.TCP, hello)
		broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"`+kind+`","value":"stolen","reason":"reported"}`)
		if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != mqtt.AdministrativeAction || strings.Contains(d.Reason, "reported") {
			t.Errorf("%s: %+v", kind, d)
		}
	}
	other.Ping()
	b.Kill()
	b.Start()
	wantRefused(t, b.TCP, helloAs("stolen", "alice", "p"), mqtt.Banned)
	wantRefused(t, b.TCP, helloAs("c", "stolen", "p"), mqtt.Banned)
	broker.MustCall(t, console, http.MethodDelete, "/bans?kind=user&value=stolen", "")
	connectAs(t, b.TCP, helloAs("c", "stolen", "p"))

	testutil.Eventually(t, "a flapping client is banned", func() bool {
		c, _, err := mqtttest.Open(b.TCP, helloAs("flapping", "alice", "p"))
		if err == nil {
			_ = c.Close()
		}
		return mqtttest.IsRefused(err, mqtt.Banned)
	})
}
