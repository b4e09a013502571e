//go:build long

package e2e

import (
	"crypto/tls"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// tlsClients returns a function for each TLS library. It connects to ports on localhost, trusts
// only the given root, and returns one line for each port, which is "ok" or an error.
func tlsClients(t *testing.T, root *certtest.Cert) map[string]func(ports []string) []string {
	t.Helper()
	ca := certtest.Write(t, t.TempDir(), "root.pem", certtest.PEM(root))
	program := func(command ...string) func([]string) []string {
		return func(ports []string) []string {
			out, err := exec.CommandContext(t.Context(), command[0], append(append(command[1:], ca), ports...)...).Output()
			testutil.Must(t, err)
			return strings.Split(strings.TrimSpace(string(out)), "\n")
		}
	}
	each := func(connect func(port string) error) func([]string) []string {
		return func(ports []string) (lines []string) {
			for _, port := range ports {
				lines = append(lines, strings.Replace(fmt.Sprint(connect(port)), "<nil>", "ok", 1))
			}
			return lines
		}
	}
	return map[string]func([]string) []string{
		"Java":    program("java", "-XX:TieredStopAtLevel=1", filepath.Join("testdata", "Handshake.java")),
		"Node.js": program("node", filepath.Join("testdata", "handshake.cjs")),
		"OpenSSL": each(func(port string) error {
			return exec.CommandContext(t.Context(), "mosquitto_pub", "-h", "localhost", "-p", port, "--cafile", ca, "-t", "a", "-n").Run()
		}),
		"Go": each(func(port string) error {
			nc, err := tls.Dial("tcp", "localhost:"+port, &tls.Config{RootCAs: root.Pool()})
			if err != nil {
				return err
			}
			return nc.Close()
		}),
	}
}

// tlsListener returns the port and the keys of a listener that presents the given certificates.
func tlsListener(t *testing.T, chain ...*certtest.Cert) (port string, keys []string) {
	t.Helper()
	dir, port := t.TempDir(), porttest.Port(t)
	prefix := "listener." + port + "."
	return port, []string{
		prefix + "port=" + port, prefix + "certFile=" + certtest.Write(t, dir, "cert.pem", certtest.PEM(chain...)),
		prefix + "keyFile=" + certtest.Write(t, dir, "key.pem", chain[0].KeyPEM()),
	}
}

// Clients that trust only the root get the intermediate CAs from wherever the operator put them.
func TestCertificateChains(t *testing.T) {
	for name, key := range map[string]certtest.Option{"EC": func(*certtest.Cert) {}, "RSA": certtest.RSA} {
		root := certtest.Root(t, "root", key)
		upper := root.Issue("upper", certtest.CA, key)
		lower := upper.Issue("lower", certtest.CA, key)
		var ports, cases, set []string
		for _, cas := range [][]*certtest.Cert{{upper}, {lower, upper}} {
			leaf, dir := cas[0].Issue("server", key), t.TempDir()
			for i, ca := range cas {
				certtest.Write(t, dir, fmt.Sprintf("dir/%08x.0", i), certtest.PEM(ca))
			}
			for field, path := range map[string]string{
				"certFile": "", "caFile": certtest.Write(t, dir, "chain.pem", certtest.PEM(cas...)), "caDir": filepath.Join(dir, "dir"),
			} {
				port, keys := tlsListener(t, append([]*certtest.Cert{leaf}, cas...)...)
				if path != "" {
					port, keys = tlsListener(t, leaf)
					keys = append(keys, "listener."+port+"."+field+"="+path, "listener."+port+".caForChainOnly=true")
				}
				ports, set, cases = append(ports, port), append(set, keys...), append(cases, fmt.Sprint(name, " ", len(cas), " in ", field))
			}
		}
		broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: set})
		for client, connect := range tlsClients(t, root) {
			results := connect(ports)
			for i, what := range cases {
				if results[i] != "ok" {
					t.Errorf("%s, %s: %s", client, what, results[i])
				}
			}
		}
	}
}

// Each library rejects a certificate in its own way, and the log names the cause for all of them.
func TestRejectedCertificatesAreExplained(t *testing.T) {
	root := certtest.Root(t, "root")
	for want, cert := range map[string]*certtest.Cert{
		"the server certificate has expired or is not yet valid": root.Issue("server", certtest.Expired),
		"does not list the host name":                            root.Issue("server", func(c *certtest.Cert) { c.DNSNames[0] = "other" }),
		"if the issuer is an intermediate CA, append":            root.Issue("middle", certtest.CA).Issue("server"),
	} {
		for client, connect := range tlsClients(t, root) {
			t.Run(client+" "+want, func(t *testing.T) {
				port, keys := tlsListener(t, cert)
				b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: keys})
				if connect([]string{port})[0] == "ok" {
					t.Fatal("the client accepts the certificate")
				}
				testutil.Eventually(t, "the cause in the log", func() bool { return strings.Contains(b.Log(), want) }, b.Log)
			})
		}
	}
}
