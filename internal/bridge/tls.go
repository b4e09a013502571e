package bridge

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
)

// TLS holds the TLS settings of a bridge. Each field is documented by the key that sets it.
type TLS struct {
	CAFile, CAPath    string
	CertFile, KeyFile string
	Insecure          bool
	ALPN              string
	MinVersion        uint16
}

// Load reads the files and returns the configuration for a connection to host. A bridge calls it
// for every connection, so renewed certificates need no restart.
func (t *TLS) Load(host string) (*tls.Config, error) {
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
	c.VerifyConnection = client.Verifier(roots, host, t.Insecure)
	return c, nil
}

// loadRoots returns the configured CAs, or nil for the system's CAs.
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
	found := t.CAFile != ""
	for _, e := range entries {
		pem, err := os.ReadFile(filepath.Join(t.CAPath, e.Name()))
		found = err == nil && roots.AppendCertsFromPEM(pem) || found
	}
	if !found {
		return nil, fmt.Errorf("caPath %s contains no readable PEM certificate", t.CAPath)
	}
	return roots, nil
}
