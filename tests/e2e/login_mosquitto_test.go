//go:build mosquitto || long

package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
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
	c.issue("server")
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

// Devices authenticate with certificates while users authenticate with passwords. When a device's
// certificate is revoked, it is disconnected and cannot reconnect.
func TestCertificateLogin(t *testing.T) {
	c := newCertificates(t)
	c.issue("server")
	device := c.issue("pump-7", clientOnly)
	c.issue("pump-8", clientOnly)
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

	nc, err := tls.Dial("tcp", secure, &tls.Config{RootCAs: c.ca.Pool(), Certificates: device.Pair()})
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

// An HTTP server authenticates clients. While it is unavailable, all clients are only
// disconnected, so that they retry.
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
	if ok, printed := canPublish(t, b, "mqttv5", "-u", "alice", "-P", "s3cret"); ok || !strings.Contains(printed, "connection was lost") {
		t.Errorf("with the server down, got %v %s; want a closed connection", ok, printed)
	}
	if log := b.Log(); !strings.Contains(log, `reason="the authentication server is unavailable"`) || strings.Contains(log, "s3cret") {
		t.Errorf("log:\n%s", log)
	}
}
