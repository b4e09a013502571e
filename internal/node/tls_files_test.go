package node

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

// newKeyPair returns a self-signed certificate and its key in PEM format.
func newKeyPair(t *testing.T, options ...certtest.Option) (cert, key string) {
	t.Helper()
	c := certtest.SelfSigned(t, "test", options...)
	return certtest.PEM(c), c.KeyPEM()
}

// Files with the Java proxy's default names are found in the conf directory without being
// configured.
func TestTLSConfig(t *testing.T) {
	cert, key := newKeyPair(t)
	conf := confDir(t, config.ConnectConf, "enableTlsSever=true\nmqttWssPort=8889\n", "mqtt.crt", cert, "mqtt.key", key, "ca.crt", cert)
	tests := []struct {
		name string
		set  []string
		want tls.ClientAuthType
	}{
		{"server only", nil, tls.NoClientCert},
		{"client certificates verified", []string{"sslCaCertFile=ca.crt"}, tls.VerifyClientCertIfGiven},
		{"client certificates required", []string{"sslCaCertFile=ca.crt", "needClientAuth=true"}, tls.RequireAndVerifyClientCert},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, r := mustLoad(t, config.Options{ConfDir: conf, Set: tt.set})
			got, err := LoadServerTLS(c.Listener("tls"))
			if err != nil {
				t.Fatal(err)
			}
			if got.ClientAuth != tt.want || got.MinVersion != tls.VersionTLS12 || len(got.Certificates) != 1 ||
				(got.ClientCAs != nil) != (tt.set != nil) {
				t.Errorf("%+v", got)
			}
			if c.Listeners.TLS.Port != 8883 || c.Listeners.WSS.Port != 8889 || len(r.Warnings) > 0 {
				t.Errorf("ports %v %v, warnings %q", c.Listeners.TLS.Port, c.Listeners.WSS.Port, r.Warnings)
			}
		})
	}
}

// Each error names the configuration key that refers to the invalid file.
func TestTLSFilesRefused(t *testing.T) {
	cert, key := newKeyPair(t)
	_, otherKey := newKeyPair(t)
	tests := []struct {
		name  string
		files []string
		set   []string
		want  string
	}{
		{"no certificate", []string{"mqtt.key", key}, nil, "sslServerCertFile (default): open "},
		{"no key", []string{"mqtt.crt", cert}, nil, "sslServerKeyFile (default): open "},
		{"mismatched key", []string{"mqtt.crt", cert, "mqtt.key", otherKey}, nil, "are not a valid pair"},
		{"missing CA file", []string{"mqtt.crt", cert, "mqtt.key", key}, []string{"sslCaCertFile=ca.crt"}, "sslCaCertFile (--set): open "},
		{
			"CA file without a certificate",
			[]string{"mqtt.crt", cert, "mqtt.key", key, "ca.crt", "x"},
			[]string{"sslCaCertFile=ca.crt"},
			"contains no PEM certificate",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			conf := confDir(t, append(tt.files, config.ConnectConf, "enableTlsServer=true\n")...)
			_, _, err := LoadConfig(config.Options{ConfDir: conf, Set: tt.set})
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want an error containing %q", err, tt.want)
			}
		})
	}
}

// RocketMQ's certificates are verified with the configured CAs or, if there are none, with the
// system CAs. A relative path is resolved against the conf directory.
func TestRocketMQTLSConfig(t *testing.T) {
	cert, _ := newKeyPair(t)
	conf := confDir(t, config.ServiceConf, "NAMESRV_ADDR=127.0.0.1:9876\n", "rocketmq-ca.crt", cert)
	for _, tt := range []struct {
		set       []string
		on, roots bool
	}{
		{nil, false, false},
		{[]string{"rocketmqTls=true"}, true, false},
		{[]string{"rocketmqTls=true", "rocketmqCaCertFile=rocketmq-ca.crt"}, true, true},
	} {
		c, _ := mustLoad(t, config.Options{ConfDir: conf, Set: tt.set})
		got, err := loadRocketMQTLS(c)
		if err != nil || (got != nil) != tt.on || (tt.on && ((got.RootCAs != nil) != tt.roots || got.MinVersion != tls.VersionTLS12)) {
			t.Errorf("%q: %+v, %v", tt.set, got, err)
		}
	}
}

// Clients that support only RSA key exchange need tlsRsaKeyExchange=true to connect. Other clients
// can always connect, and use ECDHE.
func TestRSAKeyExchange(t *testing.T) {
	cert, key := newKeyPair(t, certtest.RSA)
	conf := confDir(t, config.ConnectConf, "enableTlsSever=true\n", "mqtt.crt", cert, "mqtt.key", key)
	modem := []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
	for _, tt := range []struct {
		set    []string
		suites []uint16
		ok     bool
	}{
		{nil, modem, false},
		{[]string{"tlsRsaKeyExchange=true"}, modem, true},
		{nil, nil, true},
		{[]string{"tlsRsaKeyExchange=true"}, nil, true},
	} {
		c, _ := mustLoad(t, config.Options{ConfDir: conf, Set: tt.set})
		server, err := LoadServerTLS(c.Listener("tls"))
		if err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		go func() { _ = tls.Server(far, server).Handshake(); _ = far.Close() }()
		client := tls.Client(near, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: tt.suites})
		if err := client.Handshake(); (err == nil) != tt.ok {
			t.Errorf("%q, suites %v: %v", tt.set, tt.suites, err)
		}
		if tt.ok && tt.suites == nil && !strings.Contains(tls.CipherSuiteName(client.ConnectionState().CipherSuite), "ECDHE") {
			t.Errorf("%q: a modern client negotiated %s", tt.set, tls.CipherSuiteName(client.ConnectionState().CipherSuite))
		}
		_ = near.Close()
	}
}

// Certificates and keys are accepted in the same encodings as conf files.
func TestPEMEncodings(t *testing.T) {
	cert, key := newKeyPair(t)
	for name, save := range map[string]func(string) string{
		"byte order mark": func(s string) string { return "\ufeff" + s },
		"UTF-16":          toUTF16,
		"Windows":         func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
	} {
		conf := confDir(t, config.ConnectConf, "enableTlsSever=true\nsslCaCertFile=ca.crt\n", "mqtt.crt", save(cert),
			"mqtt.key", save(key), "ca.crt", save(cert))
		if _, _, err := LoadConfig(config.Options{ConfDir: conf}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	conf := confDir(t, config.ConnectConf, "enableTlsSever=true\n", "mqtt.key", key)
	if err := os.WriteFile(filepath.Join(conf, "mqtt.crt"), []byte{0x30, 0x82, 1, 0}, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := LoadConfig(config.Options{ConfDir: conf}); err == nil || !strings.Contains(err.Error(), "mqtt.crt is in DER format") {
		t.Error(err)
	}
}

// toUTF16 encodes s as little-endian UTF-16 with a byte order mark.
func toUTF16(s string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return string(b)
}
