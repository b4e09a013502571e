package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
)

// Explain adds the Advice for an error to it, if there is any.
func (f *Files) Explain(err error) error {
	if advice := f.Advice(err); advice != "" {
		return fmt.Errorf("%w (%s)", err, advice)
	}
	return err
}

// Advice says how to fix the failed TLS handshake of a client that uses these files. It returns ""
// if err has no known cause.
func (f *Files) Advice(err error) string {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	_, wrongName := errors.AsType[x509.HostnameError](err)
	_, unknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	// crypto/tls does not export the alerts that it receives.
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case says("insecure algorithm"):
		return "the server's certificate is signed with SHA-1 or MD5: issue it again with SHA-256"
	case unknownCA:
		return "add the CA that signed the server's certificate to " + f.CAFile.Name +
			", together with any intermediate CA that the server does not send"
	case wrongName:
		return "use a host name that the server's certificate lists as a subject alternative name, or issue one that lists this name"
	case isInvalid && invalid.Reason == x509.Expired:
		return "renew the server's certificate, or correct this machine's clock"
	case isInvalid && invalid.Reason == x509.IncompatibleUsage:
		return "issue the server's certificate with the extended key usage serverAuth"
	case says("tls: certificate required"), says("remote error: tls: handshake failure") && f.Cert.Path == "":
		return "the server seems to require a client certificate: set " + f.Cert.Name + " and " + f.Key.Name
	case says("remote error: tls: expired certificate"):
		return "renew the certificate in " + f.Cert.Name
	case says("remote error: tls: unknown certificate"), says("remote error: tls: bad certificate"):
		return "set " + f.Cert.Name + " and " + f.Key.Name + " to a client certificate from a CA that the server trusts"
	case says("tls: protocol version not supported"), says("tls: server selected unsupported protocol version"):
		return "enable a newer TLS version on the server"
	}
	return ""
}
