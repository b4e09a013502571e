package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each certificate that the node presents is reported as it ages, until its renewal is in use.
func TestCertificateLifetime(t *testing.T) {
	for key, settings := range map[string]string{
		"sslServerCertFile":   "enableTlsSever=true",
		"listener.a.certFile": "listener.a.port=8884",
		"consoleCertFile":     "consolePort=9091 consoleAddress=127.0.0.1",
		"bridge.a.certFile":   "bridge.a.address=127.0.0.1:1 bridge.a.topics=a",
		"webhook.a.certFile":  "webhook.a.url=https://127.0.0.1:1/ webhook.a.topics=a",
		"httpCertFile":        "httpAclUrl=https://127.0.0.1:1/",
	} {
		testutil.Simulate(t, key, func(t *testing.T) {
			dir, root := t.TempDir(), certtest.Root(t, "root")
			old := root.Issue("old", func(c *certtest.Cert) {
				c.NotBefore, c.NotAfter = time.Now().Add(5*time.Second), time.Now().Add(105*time.Second)
			})
			keyFile := strings.NewReplacer("Cert", "Key", "cert", "key").Replace(key)
			s := simulate(t, append(strings.Fields(settings), key+"="+certtest.Write(t, dir, "c.pem", certtest.PEM(old)),
				keyFile+"="+certtest.Write(t, dir, "k.pem", old.KeyPEM()))...)
			expect := func(after time.Duration, want string, served *certtest.Cert) {
				t.Helper()
				time.Sleep(after)
				got := ""
				for _, p := range s.expectExportedProblems() {
					if strings.HasPrefix(p.Name, "Certificate") {
						got += p.Name
					}
				}
				gauge := fmt.Sprintf("certificate_expiry_timestamp_seconds{key=%q} %g\n", key, float64(served.NotAfter.Unix()))
				if got != want || !strings.Contains(node.Scrape(s.Node()), gauge) {
					t.Errorf("got %q, want %q and %s in:\n%s", got, want, gauge, node.Scrape(s.Node()))
				}
			}
			expect(0, "CertificateNotYetValid", old)
			expect(75*time.Second, "", old)
			expect(20*time.Second, "CertificateExpiring", old)
			expect(20*time.Second, "CertificateExpired", old)
			renewed := root.Issue("renewed")
			certtest.Write(t, dir, "c.pem", certtest.PEM(renewed))
			if s.Node().ReloadsKeyPairs() { // the key is still old
				expect(20*time.Second, "CertificateExpired", old)
			}
			certtest.Write(t, dir, "k.pem", renewed.KeyPEM())
			expect(10*time.Second, "", renewed)
			if n := strings.Count(s.Log(), "a certificate expires soon"); n != 3 {
				t.Errorf("got %d warnings, want one for each problem:\n%s", n, s.Log())
			}
		})
	}
}
