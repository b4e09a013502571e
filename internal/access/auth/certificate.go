package auth

import (
	"crypto/x509"
	"errors"
)

// Names in a certificate that can be the user's.
const (
	CommonName = "commonName"
	DNSName    = "dns"
	URIName    = "uri"
	EmailName  = "email"
)

// Certificate is the login by a client certificate, which TLS has verified. The principal is a name in it; user name and password of CONNECT do not count.
type Certificate struct {
	Name string // which name: one of those above
}

// Authenticate implements Authenticator.
func (c *Certificate) Authenticate(r *Request) (Identity, Result) {
	var name string
	switch cert := r.Certificate(); {
	case cert != nil:
		name = c.nameIn(cert)
	case r.ProxyCommonName != "" && c.Name == CommonName:
		name = r.ProxyCommonName
	default:
		return Identity{Fault: errors.New("no client certificate")}, NotKnown
	}
	if err := checkName(name); err != nil {
		return Identity{Fault: err}, NamelessCertificate
	}
	return Identity{Principal: name}, Allowed
}

// nameIn returns the first name of the kind that counts; empty: there is none.
func (c *Certificate) nameIn(cert *x509.Certificate) string {
	switch {
	case c.Name == CommonName:
		return cert.Subject.CommonName
	case c.Name == DNSName && len(cert.DNSNames) > 0:
		return cert.DNSNames[0]
	case c.Name == EmailName && len(cert.EmailAddresses) > 0:
		return cert.EmailAddresses[0]
	case c.Name == URIName && len(cert.URIs) > 0:
		return cert.URIs[0].String()
	}
	return ""
}
