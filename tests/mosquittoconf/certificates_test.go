//go:build mosquitto || long

package mosquittoconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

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
	ca, otherCA := issue(t, "CA", nil), issue(t, "Other CA", nil)
	server, revoked := issue(t, "server", &ca), issue(t, "ann", &ca)
	key, err := x509.MarshalPKCS8PrivateKey(server.PrivateKey)
	testutil.Must(t, err)
	crl, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: ca.Leaf.NotBefore, NextUpdate: ca.Leaf.NotAfter,
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: revoked.Leaf.SerialNumber, RevocationTime: ca.Leaf.NotBefore}},
	}, ca.Leaf, ca.PrivateKey.(*ecdsa.PrivateKey))
	testutil.Must(t, err)
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	c := &certificates{
		roots: x509.NewCertPool(),
		files: map[string][]byte{
			"ca.crt": encode("CERTIFICATE", ca.Leaf.Raw), "ca.crl": encode("X509 CRL", crl),
			"server.crt": encode("CERTIFICATE", server.Leaf.Raw), "server.key": encode("PRIVATE KEY", key),
		},
		clients: map[string]tls.Certificate{"bob": issue(t, "bob", &ca), "revoked": revoked, "foreign": issue(t, "bob", &otherCA)},
	}
	c.roots.AddCert(ca.Leaf)
	c.addChain(t, &ca)
	return c
}

// addChain adds a server certificate with two intermediate CAs, in files named as by certbot.
func (c *certificates) addChain(t *testing.T, root *tls.Certificate) {
	t.Helper()
	top := certtest.From(t, root)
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

// issue creates a certificate. If by is nil, it creates a CA.
func issue(t *testing.T, name string, by *tls.Certificate) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.Must(t, err)
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Fleet"}, CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, BasicConstraintsValid: true,
	}
	if by == nil {
		template.IsCA, template.KeyUsage = true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
		by = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.Leaf, key.Public(), by.PrivateKey)
	testutil.Must(t, err)
	leaf, err := x509.ParseCertificate(der)
	testutil.Must(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
