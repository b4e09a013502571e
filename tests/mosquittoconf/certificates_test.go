//go:build mosquitto || long

package mosquittoconf

import (
	"crypto/tls"
	"crypto/x509"
	"os/exec"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// certificates holds a CA with a server certificate, client certificates and a revocation list.
type certificates struct {
	roots   *x509.CertPool
	files   map[string][]byte // for the broker, by name
	clients map[string]tls.Certificate
}

func newCertificates(t *testing.T) *certificates {
	t.Helper()
	fleet := func(c *certtest.Cert) { c.Subject.Organization = []string{"Fleet"} }
	ca, otherCA := certtest.Root(t, "CA", fleet), certtest.Root(t, "Other CA", fleet)
	server, revoked := ca.Issue("server", fleet), ca.Issue("ann", fleet)
	c := &certificates{
		roots: ca.Pool(),
		files: map[string][]byte{
			"ca.crt": []byte(certtest.PEM(ca)), "ca.crl": []byte(ca.CRLPEM(revoked)),
			"server.crt": []byte(certtest.PEM(server)), "server.key": []byte(server.KeyPEM()),
		},
		clients: map[string]tls.Certificate{
			"bob": ca.Issue("bob", fleet).Pair()[0], "revoked": revoked.Pair()[0], "foreign": otherCA.Issue("bob", fleet).Pair()[0],
		},
	}
	c.addChain(t, ca)
	return c
}

// addChain adds a server certificate with two intermediate CAs, in files named as by certbot.
func (c *certificates) addChain(t *testing.T, top *certtest.Cert) {
	t.Helper()
	upper := top.Issue("upper", certtest.CA)
	lower := upper.Issue("lower", certtest.CA)
	leaf := lower.Issue("server")
	c.files["cert.pem"], c.files["privkey.pem"] = []byte(certtest.PEM(leaf)), []byte(leaf.KeyPEM())
	c.files["chain.pem"], c.files["fullchain.pem"] = []byte(certtest.PEM(lower, upper)), []byte(certtest.PEM(leaf, lower, upper))
	for _, ca := range []*certtest.Cert{top, upper, lower} {
		cmd := exec.CommandContext(t.Context(), "openssl", "x509", "-noout", "-hash")
		cmd.Stdin = strings.NewReader(certtest.PEM(ca))
		hash, err := cmd.Output()
		testutil.Must(t, err)
		c.files["capath/"+strings.TrimSpace(string(hash))+".0"] = []byte(certtest.PEM(ca))
	}
}
