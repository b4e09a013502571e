package certs

import (
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"time"
)

func TestServerFlaws(t *testing.T) {
	for want, spoil := range map[string]func(leaf, ca *x509.Certificate){
		"":                  func(leaf, _ *x509.Certificate) { leaf.DNSNames = []string{"10.0.0.1"} },
		"no subjectAltName": func(leaf, _ *x509.Certificate) { leaf.IPAddresses = nil },
		"need IP:10.0.0.2":  func(leaf, _ *x509.Certificate) { leaf.DNSNames = []string{"10.0.0.2"} },
		"serverAuth":        func(leaf, _ *x509.Certificate) { leaf.ExtKeyUsage = nil },
		"825 days":          func(leaf, _ *x509.Certificate) { leaf.NotAfter = leaf.NotAfter.Add(day) },
		"keyCertSign":       func(_, ca *x509.Certificate) { ca.KeyUsage = 0 },
	} {
		now := time.Now()
		leaf := &x509.Certificate{
			IPAddresses: []net.IP{net.ParseIP("10.0.0.1")}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
			NotBefore: now, NotAfter: now.Add(825 * day),
		}
		ca := &x509.Certificate{KeyUsage: x509.KeyUsageCertSign}
		spoil(leaf, ca)
		flaws := Chain{links: []*x509.Certificate{leaf, ca}}.ServerFlaws()
		if len(flaws) != min(len(want), 1) || !strings.Contains(strings.Join(flaws, ""), want) {
			t.Errorf("got %q, want %q", flaws, want)
		}
	}
}
