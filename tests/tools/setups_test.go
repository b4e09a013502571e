//go:build mosquitto || long

// The peer presents a certificate with a negative serial number.
//go:debug x509negativeserial=1

package tools

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// pub, sub and bench work with every kind of listener and authentication.
func TestSetups(t *testing.T) {
	secret := strings.Repeat("s", 32)
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}).
		SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	dir, secure, web := newDir(t, map[string]string{"secret": secret}), porttest.Port(t), porttest.Port(t)
	settings := []string{
		"enableTlsServer=true", "mqttTlsPort=" + secure, "mqttWssPort=" + web, "sslServerCertFile=" + testdata("v1.crt"),
		"sslServerKeyFile=" + testdata("leaf.key"), "sslCaCertFile=" + testdata("ca.crt"), "needClientAuth=true",
		"mqttTlsLogin=certificate",
		"mqttWssLogin=certificate", "jwtSecretFile=" + filepath.Join(dir, "secret"), "username=fleet", "secretKey=s3cret",
		"listener.local.socket=" + filepath.Join(dir, "s"), "listener.local.login=anonymous",
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: settings})
	const identity = " --cert T/client.crt --key T/leaf.key"
	_, port, _ := strings.Cut(b.TCP, ":")
	local := func(more ...string) string {
		return "--set " + strings.Join(testutil.LastSettings(slices.Concat(settings, more)), " --set ")
	}
	setups := [][2]string{
		{"JWT", "-L mqtt://" + b.TCP + " -u ann -P " + token},
		{"JWT without a user name", "-L mqtt://" + b.TCP + " -P " + token},
		{"MQTT 3.1", "-L mqtt://ann:" + token + "@" + b.TCP + " -V 31"},
		{"WebSocket", "-L " + b.WSURL() + " -u ann -P " + token},
		{"Unix socket", "--unix " + filepath.Join(dir, "s")},
		{"client certificate", "-p " + secure + " --cafile T/ca.crt" + identity},
		{"secure WebSocket", "-L wss://localhost:" + web + "/mqtt --capath T/capath" + identity},
		{"encrypted key", "-p " + secure + " --cafile T/ca.crt --cert T/client.crt --key T/pkcs8.key"},
		{"signature from the configuration", local("mqttPort="+port) + " -i me"},
		{"TLS from the configuration", local("mqttPort="+port) + identity},
		{"Unix socket from the configuration", local("mqttPort=off", "enableTlsServer=false", "needClientAuth=false")},
	}
	each(t, setups, func(s [2]string) string { return s[0] }, func(t *testing.T, s [2]string) {
		name := fmt.Sprintf("setup/%x", s[0])
		for _, step := range [][2]string{
			{"pub -q 1 -r -m -1 -t " + name, ""}, {"sub -q 2 -C 1 -t " + name, "-1\n"}, {"bench --time 0.05 --rate 100", "sent "},
		} {
			words := split(step[0] + " " + s[1])
			r := invocation{tool: words[0], dir: dir, args: words[1:], env: []string{"MQTT_KEY_PASSWORD=phrase"}}.run(t, subcommand)
			if r.status != 0 || !strings.HasPrefix(r.stdout, step[1]) {
				t.Errorf("%s: %+v", words[0], r)
			}
		}
	})
}

// Certificates that OpenSSL accepts work if that is safe. Otherwise, the error says what to do.
func TestCertificates(t *testing.T) {
	const encrypted = "--cafile T/ca.crt --cert T/client.crt --key T/"
	type test struct{ certificate, args, env, problem string }
	each(t, []test{
		{"v1.crt", "--cafile T/ca.crt", "", ""},
		{"negative.crt", "--cafile T/ca.crt", "", ""},
		{"server.crt", "--cafile T/ca-v1-sha1.crt", "", ""},
		{"server.crt", "--tls-use-os-certs", "SSL_CERT_FILE=" + testdata("ca.crt"), ""},
		{"server.crt", encrypted + "pkcs8.key", "MQTT_KEY_PASSWORD=phrase", ""},
		{"server.crt", encrypted + "legacy.key", "MQTT_KEY_PASSWORD=phrase", ""},
		{"server.crt", encrypted + "pkcs8.key", "MQTT_KEY_PASSWORD=wrong", "decrypt the key"},
		{"server.crt", "--cafile T/other-ca.crt", "", "with --cafile"},
		{"server.crt", "--cafile T/other-ca.crt --insecure", "", "with --cafile"},
		{"server.crt", "--tls-use-os-certs", "", "with --cafile"},
		{"v1-other.crt", "--cafile T/ca.crt", "", "a host name that the certificate lists"},
		{"other-name.crt", "--cafile T/ca.crt", "", "a host name that the certificate lists"},
		{"sha1.crt", "--cafile T/ca.crt", "", "-sha256"},
	}, func(c test) string { return c.certificate + " " + c.args }, func(t *testing.T, c test) {
		for _, v := range []variant{linked, subcommand} {
			dir := newDir(t, nil)
			p := startPeer(t, dir, &script{certificate: c.certificate})
			args := split("-t a -m x -h localhost -p " + p.port + " " + c.args)
			r := invocation{tool: "pub", dir: dir, args: args, env: strings.Fields(c.env)}.run(t, v)
			published := strings.Contains(describe(p.stop(t), false), "Publish")
			if published != (c.problem == "") || published != (r.status == 0) ||
				(v == subcommand && !strings.Contains(r.stderr, c.problem)) {
				t.Errorf("%v: published %v, %+v", v, published, r)
			}
		}
	})
}
