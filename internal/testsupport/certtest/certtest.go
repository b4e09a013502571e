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
	"math/big"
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

// NoHosts removes the host name and the IP address from a certificate.
func NoHosts(c *Cert) { c.DNSNames, c.IPAddresses = nil, nil }

// Serial sets the serial number, which is otherwise random.
func Serial(n int64) Option { return func(c *Cert) { c.SerialNumber = big.NewInt(n) } }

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
	return SelfSigned(t, name, append([]Option{CA}, options...)...)
}

// SelfSigned is like Issue for a certificate that is signed with its own key.
func SelfSigned(t testing.TB, name string, options ...Option) *Cert {
	t.Helper()
	return (&Cert{t: t}).Issue(name, options...)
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

// Files writes the certificate and its key to a new directory each, and returns their paths.
func (ca *Cert) Files() (cert, key string) {
	return Write(ca.t, ca.t.TempDir(), "cert.pem", PEM(ca)), Write(ca.t, ca.t.TempDir(), "key.pem", ca.KeyPEM())
}

// CRL returns a revocation list in DER format that is valid until the given time.
func (ca *Cert) CRL(until time.Time, revoked ...*Cert) []byte {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: until}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: list.ThisUpdate})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.Certificate, ca.Key)
	testutil.Must(ca.t, err)
	return der
}

// CRLPEM returns a revocation list in PEM format that is valid as long as the CA.
func (ca *Cert) CRLPEM(revoked ...*Cert) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: ca.CRL(ca.NotAfter, revoked...)}))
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
