package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// Verifier returns a function for tls.Config.VerifyConnection that replaces the standard check. It
// verifies the broker's certificate chain and, unless anyHost is set, that the certificate was
// issued for host. Like mosquitto, and unlike Go, it accepts the common name of a certificate that
// has no subject alternative names.
func Verifier(roots *x509.CertPool, host string, anyHost bool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the broker sent no certificate")
		}
		leaf, intermediates := s.PeerCertificates[0], x509.NewCertPool()
		for _, c := range s.PeerCertificates[1:] {
			intermediates.AddCert(c)
		}
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil || anyHost {
			return err
		}
		if len(leaf.DNSNames) > 0 || len(leaf.IPAddresses) > 0 {
			return leaf.VerifyHostname(host)
		}
		if leaf.Subject.CommonName == host {
			return nil
		}
		return (&x509.Certificate{DNSNames: []string{leaf.Subject.CommonName}}).VerifyHostname(host)
	}
}
