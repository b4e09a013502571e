package main

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// writeCertificate writes a private key and a self-signed certificate for the given name, and
// returns their paths.
func writeCertificate(t *testing.T, name string) (cert, key string) {
	t.Helper()
	return certtest.SelfSigned(t, "broker", func(c *certtest.Cert) { c.DNSNames, c.IPAddresses = []string{name}, nil }).Files()
}

// Over TLS and secure WebSocket, the pub command accepts a valid certificate, and rejects an
// invalid one with a hint.
func TestPubOverTLS(t *testing.T) {
	cert, key := writeCertificate(t, "localhost")
	other, _ := writeCertificate(t, "localhost")
	port, web := porttest.Port(t), porttest.Port(t)
	set := map[string]string{
		"enableTlsSever": "true", "mqttTlsPort": port, "mqttWssPort": web, "sslServerCertFile": cert, "sslServerKeyFile": key,
	}
	startBroker(t, set)
	own := []string{"--set", "mqttPort=off"}
	for name, value := range set {
		own = append(own, "--set", name+"="+value)
	}
	for name, c := range map[string]struct {
		args []string
		want string // substring of the error; empty if pub succeeds
	}{
		"trusted CA":             {[]string{"-p", port, "--cafile", cert}, ""},
		"wrong CA":               {[]string{"-p", port, "--cafile", other}, "with --cafile"},
		"system CAs":             {[]string{"-p", port, "--tls"}, "with --cafile"},
		"wrong host name":        {[]string{"-h", "127.0.0.1", "-p", port, "--cafile", cert}, "or use --insecure"},
		"insecure, trusted CA":   {[]string{"-h", "127.0.0.1", "-p", port, "--cafile", cert, "--insecure"}, ""},
		"insecure, wrong CA":     {[]string{"-h", "127.0.0.1", "-p", port, "--cafile", other, "--insecure"}, "with --cafile"},
		"insecure, no CA":        {[]string{"-p", port, "--insecure"}, ""},
		"no TLS":                 {[]string{"-p", port}, "it may require TLS"},
		"URL":                    {[]string{"-L", "mqtts://localhost:" + port, "--cafile", cert}, ""},
		"WebSocket":              {[]string{"-L", "wss://localhost:" + web + "/mqtt", "--cafile", cert}, ""},
		"WebSocket, wrong CA":    {[]string{"-L", "wss://localhost:" + web + "/mqtt", "--cafile", other}, "with --cafile"},
		"from the configuration": {own, ""},
	} {
		t.Run(name, func(t *testing.T) {
			code, _, stderr := run(t, append([]string{"pub", "-t", "a", "-q", "1", "-m", "x"}, c.args...)...)
			if (code == 0) != (c.want == "") || !strings.Contains(stderr, c.want) {
				t.Errorf("exit status %d: %s", code, stderr)
			}
		})
	}
}
