package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// runTool runs a program that has to succeed.
func runTool(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program(t, name), args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// canPublish reports whether mosquitto_pub gets in with args.
func canPublish(t *testing.T, b *broker.Broker, version string, args ...string) (ok bool, said string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	out, err := mosquittoCommand(ctx, program(t, "mosquitto_pub"), b, version, append(args, "-q", "1", "-t", prefix(t), "-m", "x")).CombinedOutput()
	return err == nil, string(out)
}

// connectAs connects and keeps the connection.
func connectAs(t *testing.T, addr string, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	return connectOver(t, mqtttest.Dial(t, addr, mqtt.V5), p)
}

// connectOver sends CONNECT on a connection that is open.
func connectOver(t *testing.T, c *mqtttest.Client, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	p.Version, p.CleanStart, p.ReceiveMaximum, p.RequestProblem = mqtt.V5, true, 10, true
	c.Handshake(p)
	return c
}

// wantEnd waits for the connection to be ended with that reason.
func wantEnd(t *testing.T, c *mqtttest.Client, reason string) {
	t.Helper()
	got, err := c.Read(testutil.Timeout)
	if d, ok := got.(*mqtt.Disconnect); err != nil || !ok || d.Code != mqtt.NotAuthorized || d.Reason != reason {
		t.Fatalf("%+v, %v; want %q", got, err, reason)
	}
}

// A password file of mosquitto_passwd, with both of its hashes, lets mosquitto's clients in. When it changes, new users come in and those who are gone are
// disconnected; a file with a mistake changes nothing.
func TestPasswordFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	runTool(t, "mosquitto_passwd", "-c", "-b", file, "new", "s3cret 1")
	runTool(t, "mosquitto_passwd", "-H", "sha512", "-b", file, "old", "s3cret 2")
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"passwordFile=" + file, "bindAddress=127.0.0.1"}})
	for _, tt := range []struct {
		args []string
		ok   bool
	}{
		{[]string{"-u", "new", "-P", "s3cret 1"}, true},
		{[]string{"-u", "old", "-P", "s3cret 2"}, true},
		{[]string{"-u", "new", "-P", "s3cret 2"}, false},
		{[]string{"-u", "nobody", "-P", "s3cret 1"}, false},
		{[]string{"-u", "new"}, false},
		{nil, false},
	} {
		for _, version := range []string{"mqttv311", "mqttv5"} {
			if ok, said := canPublish(t, b, version, tt.args...); ok != tt.ok {
				t.Errorf("%s %q: %v %s", version, tt.args, ok, said)
			}
		}
	}
	login := func(name, password string) *mqtt.Connect {
		return &mqtt.Connect{ClientID: []byte("stays-" + name), HasUsername: true, Username: []byte(name), HasPassword: true, Password: []byte(password)}
	}
	old, other := connectAs(t, b.TCP, login("old", "s3cret 2")), connectAs(t, b.TCP, login("new", "s3cret 1"))

	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append(good, "third:plain\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "line about the mistake", func() bool { return strings.Contains(b.Log(), file+":3: the password is not hashed") })
	if err := os.WriteFile(file, good, 0o600); err != nil {
		t.Fatal(err)
	}
	runTool(t, "mosquitto_passwd", "-D", file, "old")
	runTool(t, "mosquitto_passwd", "-b", file, "third", "s3cret 3")
	wantEnd(t, old, "the login does not hold any more")
	testutil.Eventually(t, "login of the new user", func() bool { ok, _ := canPublish(t, b, "mqttv5", "-u", "third", "-P", "s3cret 3"); return ok })
	if err := other.Send(wire.Ping{}); err != nil {
		t.Fatal(err)
	}
	if got, err := other.Read(testutil.Timeout); err != nil || got != (wire.Ping{}) {
		t.Errorf("another user's connection: %+v, %v", got, err)
	}
	if log := b.Log(); strings.Contains(log, "s3cret") {
		t.Errorf("the log has a password:\n%s", log)
	}
}

// SIGHUP has a password file read at once, also when a look at the file shows no change: a user with another password now is disconnected.
func TestHangupReadsPasswords(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	write := func(password string) {
		t.Helper()
		hash, err := auth.HashPassword(password, 101)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("alice:"+hash+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		then := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		if err := os.Chtimes(file, then, then); err != nil {
			t.Fatal(err)
		}
	}
	write("s3cret 1")
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "passwordFile=" + file}})
	c := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("stays"), HasUsername: true, Username: []byte("alice"), HasPassword: true, Password: []byte("s3cret 1")})
	write("s3cret 2")
	start := time.Now()
	process, err := os.FindProcess(b.PID())
	if err == nil {
		err = process.Signal(syscall.SIGHUP)
	}
	if err != nil {
		t.Fatal(err)
	}
	wantEnd(t, c, "the login does not hold any more")
	t.Logf("disconnected after %v", time.Since(start))
	if ok, said := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret 2"); !ok {
		t.Errorf("with the new password: %s", said)
	}
}

// Each port has logins of its own: none on one, passwords on another.
func TestLoginOfAListener(t *testing.T) {
	c := newCertificates(t)
	c.make("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	runTool(t, "mosquitto_passwd", "-c", "-b", c.path("passwords"), "alice", "s3cret")
	secure := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(secure)
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{
		"mqttLogin=anonymous", "mqttTlsLogin=file", "mqttTlsBindAddress=127.0.0.1", "enableTlsSever=true", "mqttTlsPort=" + port,
		"sslServerCertFile=" + c.path("server.crt"), "sslServerKeyFile=" + c.path("server.key"), "passwordFile=" + c.path("passwords"),
	}})
	secured := []string{"-p", port, "--cafile", c.path("ca.crt")}
	for name, tt := range map[string]struct {
		args []string
		ok   bool
	}{
		"TCP without login":   {nil, true},
		"TLS without login":   {secured, false},
		"TLS with a password": {append(slices.Clone(secured), "-u", "alice", "-P", "s3cret"), true},
		"TLS, wrong password": {append(slices.Clone(secured), "-u", "alice", "-P", "S3cret"), false},
	} {
		if ok, said := canPublish(t, b, "mqttv5", tt.args...); ok != tt.ok {
			t.Errorf("%s: %v %s", name, ok, said)
		}
	}
}

// certificates are made by an authority of the test, as PEM files in dir.
type certificates struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	last int64 // serial number
}

func newCertificates(t *testing.T) *certificates {
	t.Helper()
	c := &certificates{t: t, dir: t.TempDir()}
	c.cert, c.key = c.make("ca", &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign})
	return c
}

func (c *certificates) path(name string) string { return filepath.Join(c.dir, name) }

func (c *certificates) write(name, kind string, der []byte) {
	c.t.Helper()
	if err := os.WriteFile(c.path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// make writes name.crt and name.key, signed by the authority; the first one signs itself.
func (c *certificates) make(name string, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	c.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	c.last++
	template.SerialNumber, template.Subject, template.NotAfter = big.NewInt(c.last), pkix.Name{CommonName: name}, time.Now().Add(time.Hour)
	by, with := c.cert, c.key
	if by == nil {
		by, with = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by, &key.PublicKey, with)
	if err != nil {
		c.t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		c.t.Fatal(err)
	}
	c.write(name+".crt", "CERTIFICATE", der)
	c.write(name+".key", "PRIVATE KEY", private)
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		c.t.Fatal(err)
	}
	return cert, key
}

// revoke writes the list of the authority.
func (c *certificates) revoke(revoked ...*x509.Certificate) {
	c.t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Minute), NextUpdate: time.Now().Add(time.Hour)}
	for _, r := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: r.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, c.cert, c.key)
	if err != nil {
		c.t.Fatal(err)
	}
	c.write("revoked.pem", "X509 CRL", der)
}

// A device logs in with its certificate while people have passwords. Once its certificate is revoked it is disconnected, and does not come back.
func TestCertificateLogin(t *testing.T) {
	c := newCertificates(t)
	c.make("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	device, key := c.make("pump-7", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	c.make("pump-8", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	c.revoke()
	runTool(t, "mosquitto_passwd", "-c", "-b", c.path("passwords"), "alice", "s3cret")
	secure := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(secure)
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{
		"bindAddress=127.0.0.1", "enableTlsSever=true", "mqttTlsPort=" + port, "sslServerCertFile=" + c.path("server.crt"), "sslServerKeyFile=" + c.path("server.key"),
		"sslCaCertFile=" + c.path("ca.crt"), "sslCrlFile=" + c.path("revoked.pem"), "login=certificate,file", "passwordFile=" + c.path("passwords"),
	}})
	byCertificate := func(name string) (bool, string) {
		return canPublish(t, b, "mqttv5", "-p", port, "--cafile", c.path("ca.crt"), "--cert", c.path(name+".crt"), "--key", c.path(name+".key"))
	}
	for _, name := range []string{"pump-7", "pump-8"} {
		if ok, said := byCertificate(name); !ok {
			t.Fatalf("%s: %s", name, said)
		}
	}
	if ok, said := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret"); !ok {
		t.Errorf("with a password: %s", said)
	}
	if ok, _ := canPublish(t, b, "mqttv5", "-p", port, "--cafile", c.path("ca.crt")); ok {
		t.Error("neither certificate nor password, and it is in")
	}

	roots := x509.NewCertPool()
	roots.AddCert(c.cert)
	nc, err := tls.Dial("tcp", secure, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{device.Raw}, PrivateKey: key}}})
	if err != nil {
		t.Fatal(err)
	}
	open := connectOver(t, mqtttest.New(t, nc, mqtt.V5), &mqtt.Connect{ClientID: []byte("pump-7")})
	c.revoke(device)
	wantEnd(t, open, "the login does not hold any more")
	if ok, _ := byCertificate("pump-7"); ok {
		t.Error("a revoked certificate is let in")
	}
	if ok, said := byCertificate("pump-8"); !ok {
		t.Errorf("another certificate: %s", said)
	}
	if log := b.Log(); !strings.Contains(log, `reason="its certificate was revoked"`) {
		t.Errorf("the log does not say why:\n%s", log)
	}
}

// A token lets a client in until it ends, which ends the connection too.
func TestTokenLogin(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, append(secret, '\n'), 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "jwtSecretFile=" + file, "jwtClaims=device=${clientid}"}})
	token := func(device string, left time.Duration) string {
		text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "alice", "device": device, "exp": time.Now().Add(left).Unix()}).SignedString(secret)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for _, tt := range []struct {
		id, token string
		ok        bool
	}{{"pump-7", token("pump-7", time.Hour), true}, {"pump-8", token("pump-7", time.Hour), false}, {"pump-7", token("pump-7", -time.Hour), false}, {"pump-7", "s3cret", false}} {
		if ok, said := canPublish(t, b, "mqttv311", "-i", tt.id, "-u", "any", "-P", tt.token); ok != tt.ok {
			t.Errorf("%s: %v %s", tt.id, ok, said)
		}
	}
	const leeway = 30 * time.Second // that clocks may be apart
	ends := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("c"), HasPassword: true, Password: []byte(token("c", time.Second-leeway))})
	wantEnd(t, ends, "the login has expired")
	if strings.Contains(b.Log(), "eyJ") {
		t.Errorf("the log has a token:\n%s", b.Log())
	}
}

// A token may say what its client may do, and nothing else is allowed then.
func TestTokenPermissions(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "jwtSecretFile=" + file}})
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "alice", "exp": time.Now().Add(time.Hour).Unix(), "acl": map[string][]string{"pub": {"dev/${clientid}/#"}, "sub": {"news/${username}"}},
	}).SignedString(secret)
	if err != nil {
		t.Fatal(err)
	}
	c := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("pump-7"), HasPassword: true, Password: []byte(token)})
	for i, tt := range []struct {
		topic  string
		denied bool
	}{{"dev/pump-7/state", false}, {"dev/pump-8/state", true}, {"news/alice", true}} {
		if err := c.Send(&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte(tt.topic)}); err != nil {
			t.Fatal(err)
		}
		got, err := c.Read(testutil.Timeout)
		if a, ok := got.(*mqtt.Ack); err != nil || !ok || (a.Code == mqtt.NotAuthorized) != tt.denied {
			t.Errorf("%s: %+v, %v", tt.topic, got, err)
		}
	}
}

// A server decides over HTTP. While it is away nobody is let in, and clients hear that they may try again.
func TestHTTPLogin(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct{ ClientID, Username, Password string }
		if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		result := "deny"
		if asked.Username == "alice" && asked.Password == "s3cret" && asked.ClientID != "" {
			result = "allow"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"result": result})
	}))
	defer s.Close()
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "httpLoginUrl=" + s.URL}})
	for password, want := range map[string]bool{"s3cret": true, "S3cret": false} {
		if ok, said := canPublish(t, b, "mqttv5", "-u", "alice", "-P", password); ok != want {
			t.Errorf("%v %s", ok, said)
		}
	}
	s.Close()
	if ok, said := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret"); ok || !strings.Contains(said, "Server unavailable") {
		t.Errorf("without the server: %v %s", ok, said)
	}
	if log := b.Log(); !strings.Contains(log, `reason="the login server cannot be asked"`) || strings.Contains(log, "s3cret") {
		t.Errorf("log:\n%s", log)
	}
}

// A fleet that comes back at once, each device with a password of its own, gets in: whom the broker has no time for is told to try again.
// The scale factor applies to the cost of a password.
func TestFleetLogsIn(t *testing.T) {
	const devices = 1500
	iterations := testutil.Scale(t, 101)
	hash, err := auth.HashPassword("s3cret", iterations)
	if err != nil {
		t.Fatal(err)
	}
	var users strings.Builder
	for i := range devices {
		fmt.Fprintf(&users, "user-%d:%s\n", i, hash)
	}
	file := filepath.Join(t.TempDir(), "passwords")
	if err := os.WriteFile(file, []byte(users.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"passwordFile=" + file, "bindAddress=127.0.0.1"}})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var all sync.WaitGroup
	var busy atomic.Int64
	begun := time.Now()
	for i := range devices {
		all.Go(func() {
			for code := mqtt.ServerBusy; code == mqtt.ServerBusy && ctx.Err() == nil; {
				if code = logIn(b.TCP, fmt.Sprint("user-", i)); code == mqtt.ServerBusy {
					busy.Add(1)
				} else if code != mqtt.Success {
					t.Errorf("device %d: %v", i, code)
				}
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		t.Errorf("not all are in after %v", testutil.Timeout)
	}
	t.Logf("%d devices logged in within %v; %d times one was told to try again", devices, time.Since(begun), busy.Load())
}

// logIn connects, and returns the code of CONNACK.
func logIn(addr, name string) mqtt.ReasonCode {
	c, _, err := mqtttest.Open(addr, &mqtt.Connect{
		Version: mqtt.V5, CleanStart: true, ReceiveMaximum: 10, ClientID: []byte(name),
		HasUsername: true, Username: []byte(name), HasPassword: true, Password: []byte("s3cret"),
	})
	if refused := new(mqtttest.RefusedError); errors.As(err, &refused) {
		return refused.Code
	} else if err != nil {
		return mqtt.UnspecifiedError
	}
	_ = c.Close()
	return mqtt.Success
}
