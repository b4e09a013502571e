// Package certtest issues certificates for tests.
package certtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Cert is a certificate with its key.
type Cert struct {
	*x509.Certificate
	Key crypto.Signer
	t   testing.TB
}

// Option changes a certificate before it is signed.
type Option func(*Cert)

// CA lets a certificate issue others.
func CA(c *Cert) {
	c.IsCA, c.KeyUsage, c.DNSNames, c.IPAddresses = true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign, nil, nil
}

// RSA gives a certificate an RSA key instead of an EC key.
func RSA(c *Cert) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	testutil.Must(c.t, err)
	c.Key = key
}

// Expired makes a certificate end an hour ago.
func Expired(c *Cert) { c.NotAfter = time.Now().Add(-time.Hour) }

// DaysLeft sets how many days a certificate has left, and its lifetime in days.
func DaysLeft(left, lifetime int) Option {
	return func(c *Cert) {
		c.NotAfter = time.Now().AddDate(0, 0, left)
		c.NotBefore = c.NotAfter.AddDate(0, 0, -lifetime)
	}
}

// Root returns a self-signed CA.
func Root(t testing.TB, name string, options ...Option) *Cert {
	t.Helper()
	return (&Cert{t: t}).Issue(name, append([]Option{CA}, options...)...)
}

// From converts a certificate whose Leaf is set.
func From(t testing.TB, c *tls.Certificate) *Cert {
	return &Cert{Certificate: c.Leaf, Key: c.PrivateKey.(crypto.Signer), t: t}
}

// Issue returns a certificate that is valid for localhost and 127.0.0.1, and signed by ca.
func (ca *Cert) Issue(name string, options ...Option) *Cert {
	t := ca.t
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.Must(t, err)
	c := &Cert{t: t, Key: key, Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, BasicConstraintsValid: true,
	}}
	for _, apply := range options {
		apply(c)
	}
	if ca.Certificate == nil {
		ca = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c.Certificate, ca.Certificate, c.Key.Public(), ca.Key)
	testutil.Must(t, err)
	c.Certificate, err = x509.ParseCertificate(der)
	testutil.Must(t, err)
	return c
}

// PEM returns certificates in PEM format.
func PEM(all ...*Cert) string {
	var b []byte
	for _, c := range all {
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return string(b)
}

// KeyPEM returns the private key in PEM format.
func (ca *Cert) KeyPEM() string {
	der, err := x509.MarshalPKCS8PrivateKey(ca.Key)
	testutil.Must(ca.t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// Pair returns the certificate for a tls.Config, followed by the given intermediate certificates.
func (ca *Cert) Pair(intermediates ...*Cert) []tls.Certificate {
	pair := tls.Certificate{Certificate: [][]byte{ca.Raw}, PrivateKey: ca.Key}
	for _, c := range intermediates {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return []tls.Certificate{pair}
}

// Pool returns a pool that contains only this certificate.
func (ca *Cert) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Certificate)
	return pool
}

// Write creates a file in dir, and returns its path.
func Write(t testing.TB, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	testutil.Must(t, os.MkdirAll(filepath.Dir(path), 0o750))
	testutil.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
