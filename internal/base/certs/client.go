package certs

import (
	"cmp"
	"crypto/tls"
)

// ClientConfig returns a configuration for connections to host that reads the files during each
// handshake, so that renewed ones need no restart. Configured CAs replace those of the system.
func (f *Files) ClientConfig(host string) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	f.PresentLatest(c)
	if !f.HasCAs() {
		return c
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces the standard check
	c.VerifyConnection = func(s tls.ConnectionState) error {
		roots, err := f.Roots(false)
		if err != nil {
			return err
		}
		// ServerName is the dialed name, which may be a proxy. It is empty for an IP address.
		return Verifier(roots, cmp.Or(s.ServerName, host), false)(s)
	}
	return c
}

// PresentLatest is like Present, but reads the certificate during each handshake.
func (f *Files) PresentLatest(c *tls.Config) {
	if f.Cert.Path == "" {
		return
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := f.KeyPair()
		return &pair, err
	}
}

// CheckClient returns the error that ClientConfig would now get from reading the files.
func (f *Files) CheckClient() error {
	_, err := f.Roots(false)
	if err == nil && f.Cert.Path != "" {
		_, err = f.KeyPair()
	}
	return err
}
