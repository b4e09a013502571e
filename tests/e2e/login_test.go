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

// runTool runs a program and fails the test if the program fails.
func runTool(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program(t, name), args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// canPublish reports whether mosquitto_pub can connect and publish with the given arguments, and
// returns its output.
func canPublish(t *testing.T, b *broker.Broker, version string, args ...string) (ok bool, printed string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	out, err := mosquittoCommand(ctx, program(t, "mosquitto_pub"), b, version,
		append(args, "-q", "1", "-t", prefix(t), "-m", "x")).CombinedOutput()
	return err == nil, string(out)
}

// connectAs connects with the given CONNECT and returns the open connection.
func connectAs(t *testing.T, addr string, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	return connectOver(t, mqtttest.Dial(t, addr, mqtt.V5), p)
}

// connectOver sends CONNECT on an already open connection.
func connectOver(t *testing.T, c *mqtttest.Client, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	p.Version, p.CleanStart, p.ReceiveMaximum, p.RequestProblem = mqtt.V5, true, 10, true
	c.Handshake(p)
	return c
}

// wantDisconnect waits for a DISCONNECT with Not Authorized and the given reason string.
func wantDisconnect(t *testing.T, c *mqtttest.Client, reason string) {
	t.Helper()
	got, err := c.Read(testutil.Timeout)
	if d, ok := got.(*mqtt.Disconnect); err != nil || !ok || d.Code != mqtt.NotAuthorized || d.Reason != reason {
		t.Fatalf("got %+v, %v; want DISCONNECT with reason %q", got, err, reason)
	}
}

// mosquitto's clients can authenticate against a password file from mosquitto_passwd, with either
// of its hash types. When the file changes, new users can connect and removed users are
// disconnected. An invalid file is ignored.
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
			if ok, printed := canPublish(t, b, version, tt.args...); ok != tt.ok {
				t.Errorf("%s %q: %v %s", version, tt.args, ok, printed)
			}
		}
	}
	login := func(name, password string) *mqtt.Connect {
		return &mqtt.Connect{
			ClientID: []byte("stays-" + name), HasUsername: true, Username: []byte(name), HasPassword: true, Password: []byte(password),
		}
	}
	old, other := connectAs(t, b.TCP, login("old", "s3cret 2")), connectAs(t, b.TCP, login("new", "s3cret 1"))

	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append(good, "third:plain\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the broker logs the invalid line", func() bool {
		return strings.Contains(b.Log(), file+":3: the password is not hashed")
	})
	if err := os.WriteFile(file, good, 0o600); err != nil {
		t.Fatal(err)
	}
	runTool(t, "mosquitto_passwd", "-D", file, "old")
	runTool(t, "mosquitto_passwd", "-b", file, "third", "s3cret 3")
	wantDisconnect(t, old, "the credentials are no longer valid")
	testutil.Eventually(t, "the new user can connect", func() bool {
		ok, _ := canPublish(t, b, "mqttv5", "-u", "third", "-P", "s3cret 3")
		return ok
	})
	if err := other.Send(wire.Ping{}); err != nil {
		t.Fatal(err)
	}
	if got, err := other.Read(testutil.Timeout); err != nil || got != (wire.Ping{}) {
		t.Errorf("ping from an unaffected user returned %+v, %v", got, err)
	}
	if log := b.Log(); strings.Contains(log, "s3cret") {
		t.Errorf("the log contains a password:\n%s", log)
	}
}

// SIGHUP reloads the password file immediately, even if its size and modification time are
// unchanged. A user whose password changed is disconnected.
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
	c := connectAs(t, b.TCP, &mqtt.Connect{
		ClientID: []byte("stays"), HasUsername: true, Username: []byte("alice"), HasPassword: true, Password: []byte("s3cret 1"),
	})
	write("s3cret 2")
	start := time.Now()
	process, err := os.FindProcess(b.PID())
	if err == nil {
		err = process.Signal(syscall.SIGHUP)
	}
	if err != nil {
		t.Fatal(err)
	}
	wantDisconnect(t, c, "the credentials are no longer valid")
	t.Logf("disconnected after %v", time.Since(start))
	if ok, printed := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret 2"); !ok {
		t.Errorf("cannot connect with the new password: %s", printed)
	}
}

// Each listener has its own authentication methods. Here one allows anonymous clients and the other
// requires a password.
func TestLoginOfAListener(t *testing.T) {
	c := newCertificates(t)
	c.issue("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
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
		"TCP without credentials":   {nil, true},
		"TLS without credentials":   {secured, false},
		"TLS with a password":       {append(slices.Clone(secured), "-u", "alice", "-P", "s3cret"), true},
		"TLS with a wrong password": {append(slices.Clone(secured), "-u", "alice", "-P", "S3cret"), false},
	} {
		if ok, printed := canPublish(t, b, "mqttv5", tt.args...); ok != tt.ok {
			t.Errorf("%s: %v %s", name, ok, printed)
		}
	}
}

// certificates is a test CA. It writes the certificates that it issues to a directory, as PEM
// files.
type certificates struct {
	t          *testing.T
	dir        string
	cert       *x509.Certificate
	key        *ecdsa.PrivateKey
	lastSerial int64 // the last serial number issued
}

func newCertificates(t *testing.T) *certificates {
	t.Helper()
	c := &certificates{t: t, dir: t.TempDir()}
	c.cert, c.key = c.issue("ca", &x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	})
	return c
}

func (c *certificates) path(name string) string { return filepath.Join(c.dir, name) }

func (c *certificates) write(name, kind string, der []byte) {
	c.t.Helper()
	if err := os.WriteFile(c.path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// issue writes name.crt and name.key, signed by the CA. The first certificate is the CA's own, and
// is self-signed.
func (c *certificates) issue(name string, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	c.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	c.lastSerial++
	template.SerialNumber, template.Subject, template.NotAfter = big.NewInt(c.lastSerial), pkix.Name{CommonName: name},
		time.Now().Add(time.Hour)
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

// revoke writes the CA's certificate revocation list.
func (c *certificates) revoke(revoked ...*x509.Certificate) {
	c.t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Minute), NextUpdate: time.Now().Add(time.Hour)}
	for _, r := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: r.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, c.cert, c.key)
	if err != nil {
		c.t.Fatal(err)
	}
	c.write("revoked.pem", "X509 CRL", der)
}

// Devices authenticate with certificates while users authenticate with passwords. When a device's
// certificate is revoked, it is disconnected and cannot reconnect.
func TestCertificateLogin(t *testing.T) {
	c := newCertificates(t)
	c.issue("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	device, key := c.issue("pump-7", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	c.issue("pump-8", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	c.revoke()
	runTool(t, "mosquitto_passwd", "-c", "-b", c.path("passwords"), "alice", "s3cret")
	secure := porttest.Addr(t)
	_, port, _ := net.SplitHostPort(secure)
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{
		"bindAddress=127.0.0.1", "enableTlsSever=true", "mqttTlsPort=" + port, "sslServerCertFile=" + c.path("server.crt"),
		"sslServerKeyFile=" + c.path("server.key"),
		"sslCaCertFile=" + c.path("ca.crt"), "sslCrlFile=" + c.path("revoked.pem"), "login=certificate,file",
		"passwordFile=" + c.path("passwords"),
	}})
	byCertificate := func(name string) (bool, string) {
		return canPublish(t, b, "mqttv5", "-p", port, "--cafile", c.path("ca.crt"), "--cert", c.path(name+".crt"),
			"--key", c.path(name+".key"))
	}
	for _, name := range []string{"pump-7", "pump-8"} {
		if ok, printed := byCertificate(name); !ok {
			t.Fatalf("%s: %s", name, printed)
		}
	}
	if ok, printed := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret"); !ok {
		t.Errorf("cannot connect with a password: %s", printed)
	}
	if ok, _ := canPublish(t, b, "mqttv5", "-p", port, "--cafile", c.path("ca.crt")); ok {
		t.Error("a client without a certificate or password was accepted")
	}

	roots := x509.NewCertPool()
	roots.AddCert(c.cert)
	nc, err := tls.Dial("tcp", secure, &tls.Config{
		RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{device.Raw}, PrivateKey: key}},
	})
	if err != nil {
		t.Fatal(err)
	}
	open := connectOver(t, mqtttest.New(t, nc, mqtt.V5), &mqtt.Connect{ClientID: []byte("pump-7")})
	c.revoke(device)
	wantDisconnect(t, open, "the credentials are no longer valid")
	if ok, _ := byCertificate("pump-7"); ok {
		t.Error("a revoked certificate was accepted")
	}
	if ok, printed := byCertificate("pump-8"); !ok {
		t.Errorf("a certificate that is not revoked was refused: %s", printed)
	}
	if log := b.Log(); !strings.Contains(log, `reason="the client certificate has been revoked"`) {
		t.Errorf("the log does not give the reason for the refusal:\n%s", log)
	}
}

// A token authenticates a client until it expires, at which point the client is disconnected.
func TestTokenLogin(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, append(secret, '\n'), 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{
		Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "jwtSecretFile=" + file, "jwtClaims=device=${clientid}"},
	})
	token := func(device string, left time.Duration) string {
		text, err := jwt.NewWithClaims(jwt.SigningMethodHS256,
			jwt.MapClaims{"sub": "alice", "device": device, "exp": time.Now().Add(left).Unix()}).SignedString(secret)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for _, tt := range []struct {
		id, token string
		ok        bool
	}{
		{"pump-7", token("pump-7", time.Hour), true},
		{"pump-8", token("pump-7", time.Hour), false},
		{"pump-7", token("pump-7", -time.Hour), false},
		{"pump-7", "s3cret", false},
	} {
		if ok, printed := canPublish(t, b, "mqttv311", "-i", tt.id, "-u", "any", "-P", tt.token); ok != tt.ok {
			t.Errorf("%s: %v %s", tt.id, ok, printed)
		}
	}
	const leeway = 30 * time.Second // the clock skew that the broker tolerates
	ends := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("c"), HasPassword: true, Password: []byte(token("c", time.Second-leeway))})
	wantDisconnect(t, ends, "the credentials have expired")
	if strings.Contains(b.Log(), "eyJ") {
		t.Errorf("the log contains a token:\n%s", b.Log())
	}
}

// If a token lists its client's permissions, everything else is denied.
func TestTokenPermissions(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "jwtSecretFile=" + file}})
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "alice", "exp": time.Now().Add(time.Hour).Unix(),
		"acl": map[string][]string{"pub": {"dev/${clientid}/#"}, "sub": {"news/${username}"}},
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

// An HTTP server authenticates clients. While it is unavailable, all clients are refused with a
// code that tells them to retry.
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
		if ok, printed := canPublish(t, b, "mqttv5", "-u", "alice", "-P", password); ok != want {
			t.Errorf("%v %s", ok, printed)
		}
	}
	s.Close()
	if ok, printed := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret"); ok || !strings.Contains(printed, "Server unavailable") {
		t.Errorf("with the server down, got %v %s; want Server unavailable", ok, printed)
	}
	if log := b.Log(); !strings.Contains(log, `reason="the authentication server is unavailable"`) || strings.Contains(log, "s3cret") {
		t.Errorf("log:\n%s", log)
	}
}

// A whole fleet reconnects at once, each device with its own credentials, and all devices are
// eventually accepted. When the broker is too busy to authenticate a device, it tells the device to
// retry. ROCKETMQTT_TEST_SCALE multiplies the iteration count of the password hash.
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
		t.Errorf("not all devices connected within %v", testutil.Timeout)
	}
	t.Logf("%d devices authenticated within %v, with %d retries after Server Busy", devices, time.Since(begun), busy.Load())
}

// logIn connects and returns the CONNACK's reason code.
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
