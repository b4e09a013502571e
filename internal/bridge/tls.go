package bridge

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// TLS holds the TLS settings of a bridge. Each field is documented by the key that sets it.
type TLS struct {
	CAFile, CAPath    string
	CertFile, KeyFile string
	Insecure          bool
	ALPN              string
	MinVersion        uint16
}

// Load reads the files and returns the client configuration. A bridge calls it for every
// connection, so renewed certificates need no restart.
func (t *TLS) Load() (*tls.Config, error) {
	roots, err := t.loadRoots()
	if err != nil {
		return nil, err
	}
	c := &tls.Config{RootCAs: roots, MinVersion: t.MinVersion}
	if t.ALPN != "" {
		c.NextProtos = []string{t.ALPN}
	}
	if t.CertFile != "" {
		cert, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("load certFile and keyFile: %w", err)
		}
		// Like OpenSSL, present the certificate even if the server does not list its CA.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces the standard check
	c.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, roots) }
	return c, nil
}

// forHost returns the client configuration for a connection to host.
func (t *TLS) forHost(host string) (*tls.Config, error) {
	c, err := t.Load()
	if err != nil || t.Insecure {
		return c, err
	}
	verifyChain := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verifyChain(s); err != nil {
			return err
		}
		return verifyHost(s.PeerCertificates[0], host)
	}
	return c, nil
}

// loadRoots returns the configured CAs, or nil for those of the system.
func (t *TLS) loadRoots() (*x509.CertPool, error) {
	if t.CAFile == "" && t.CAPath == "" {
		return nil, nil
	}
	roots := x509.NewCertPool()
	if t.CAFile != "" {
		pem, err := os.ReadFile(t.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read caFile: %w", err)
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("caFile %s contains no PEM certificate", t.CAFile)
		}
	}
	if t.CAPath == "" {
		return roots, nil
	}
	entries, err := os.ReadDir(t.CAPath)
	if err != nil {
		return nil, fmt.Errorf("read caPath: %w", err)
	}
	found := false
	for _, e := range entries {
		pem, err := os.ReadFile(filepath.Join(t.CAPath, e.Name()))
		found = err == nil && roots.AppendCertsFromPEM(pem) || found
	}
	if !found {
		return nil, fmt.Errorf("caPath %s contains no readable PEM certificate", t.CAPath)
	}
	return roots, nil
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	if len(chain) == 0 {
		return errors.New("the remote broker sent no certificate")
	}
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}

// verifyHost checks that cert was issued for host. Like mosquitto, and unlike Go, it accepts the
// common name of a certificate that has no subject alternative names.
func verifyHost(cert *x509.Certificate, host string) error {
	if len(cert.DNSNames) > 0 || len(cert.IPAddresses) > 0 {
		return cert.VerifyHostname(host)
	}
	if cert.Subject.CommonName == host {
		return nil
	}
	return (&x509.Certificate{DNSNames: []string{cert.Subject.CommonName}}).VerifyHostname(host)
}
