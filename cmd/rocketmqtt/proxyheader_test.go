package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

func TestCommandsNextToALoadBalancer(t *testing.T) {
	cert, key := writeCertificate(t, "localhost")
	data, plain, secure, web, direct := t.TempDir(), porttest.Port(t), porttest.Port(t), porttest.Port(t), porttest.Port(t)
	set := map[string]string{
		"bindAddress": "127.0.0.1", "proxyProtocolTrustedIPs": "127.0.0.1", "exporterPort": "off", "consolePort": "off",
		"mqttPort": plain, "mqttTlsPort": secure, "mqttWsPort": web,
		"mqttWssPort": direct, "mqttWssProxyProtocolTrustedIPs": "192.0.2.1",
		"enableTlsSever": "true", "sslServerCertFile": cert, "sslServerKeyFile": key,
	}
	startBrokerIn(t, data, set)
	own := []string{"--data-dir", data}
	for name, value := range set {
		own = append(own, "--set", name+"="+value)
	}
	const pub, noTCP, noTLS = "pub -t a -q 1 -m x", " --set mqttPort=off", " --set mqttTlsPort=off"
	for line, want := range map[string]string{
		pub:                 "",
		"sub -t a -E":       "",
		pub + noTCP:         "",
		pub + noTCP + noTLS: "",
		pub + noTCP + noTLS + " --set mqttWsPort=off --set proxyProtocolTrustedIPs=": "",
		"doctor":         "was delivered through 127.0.0.1:" + plain,
		"doctor" + noTCP: "was delivered through 127.0.0.1:" + secure,

		pub + " -h 127.0.0.1 -p " + plain:             "PROXY header",
		pub + " -h 127.0.0.1 --insecure -p " + secure: "PROXY header",
		pub + " -L ws://127.0.0.1:" + web + "/mqtt":   "PROXY header",
	} {
		code, out, stderr := run(t, slices.Insert(strings.Fields(line), 1, own...)...)
		if (want == "" && code != 0) || !strings.Contains(out+stderr, want) {
			t.Errorf("%s: exit status %d, want %q in\n%s%s", line, code, want, out, stderr)
		}
	}
}
