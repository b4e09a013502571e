package auth

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
)

// The certificate fields that can supply the user name.
const (
	CommonName = "commonName"
	Subject    = "subject"
	DNSName    = "dns"
	URIName    = "uri"
	EmailName  = "email"
)

// Certificate authenticates a client by the certificate that TLS has verified. The principal is a
// name from the certificate. The user name and password in the CONNECT are ignored.
type Certificate struct {
	Name string // CommonName, Subject, DNSName, URIName or EmailName
}

// Authenticate implements Authenticator.
func (c *Certificate) Authenticate(r *Request) (Identity, Result) {
	var name string
	switch cert := r.Certificate(); {
	case cert != nil:
		name = c.nameIn(cert)
	case r.ProxyCommonName != "" && c.Name == CommonName:
		// A load balancer passes on only the common name, which must not pass for another field.
		name = r.ProxyCommonName
	default:
		return Identity{Err: errors.New("no client certificate")}, NotKnown
	}

	if err := CheckPrincipal(name); err != nil {
		if cert := r.Certificate(); cert != nil {
			err = fmt.Errorf("the certificate of %.150q: %w", SubjectOf(cert), err)
		}
		return Identity{Err: err}, NamelessCertificate
	}
	return Identity{Principal: name}, Allowed
}

// nameIn returns the first name of the configured kind in cert, or "" if there is none.
func (c *Certificate) nameIn(cert *x509.Certificate) string {
	switch {
	case c.Name == CommonName:
		return cert.Subject.CommonName
	case c.Name == Subject:
		return formatSubject(cert.RawSubject)
	case c.Name == DNSName && len(cert.DNSNames) > 0:
		return cert.DNSNames[0]
	case c.Name == EmailName && len(cert.EmailAddresses) > 0:
		return cert.EmailAddresses[0]
	case c.Name == URIName && len(cert.URIs) > 0:
		return cert.URIs[0].String()
	}
	return ""
}

// SubjectOf names the holder of a certificate for the log. A certificate may have an empty subject,
// and is then known by its first alternative name [RFC 5280, 4.1.2.6].
func SubjectOf(cert *x509.Certificate) string {
	subject := cert.Subject.String()
	for _, field := range []string{DNSName, URIName, EmailName} {
		subject = cmp.Or(subject, (&Certificate{Name: field}).nameIn(cert))
	}
	return subject
}
