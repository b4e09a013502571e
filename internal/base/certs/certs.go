// Package certs loads the TLS files of listeners, bridges, hooks and commands, and explains why a
// handshake failed.
//
// The same rules apply everywhere:
//
//   - A file is in PEM format, in any encoding that textfile.Decode recognizes.
//   - Every certificate in the CA file and in the CA directory may verify a server, and may
//     complete our own chain.
//   - A certificate in the directory admits clients only under a name that openssl rehash gave it.
//     That is OpenSSL's rule, and it keeps a stray file from opening a listener.
package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// Source is a file or directory, together with the key or flag that names it.
type Source struct {
	Name string
	Path string // empty if it is not configured
}

// Files are the TLS files of one side of a connection.
type Files struct {
	CAFile, CADir Source
	Cert, Key     Source
	// Passphrase is called if the key is encrypted. If it is nil, such a key is an error.
	Passphrase func() ([]byte, error)
}

// Error is the type of every error that loading returns.
type Error struct {
	Name string // of the Source that is at fault
	Err  error
}

// Error implements error.
func (e *Error) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

func (s Source) fail(err error) error { return &Error{Name: s.Name, Err: err} }

// maxFileSize leaves ample room for a system's bundle of CAs, which has about 250 KB.
const maxFileSize = 16 << 20

func readPEM(path string) ([]byte, error) {
	b, err := textfile.Read(path, maxFileSize)
	switch {
	case err != nil:
		return nil, err
	case IsDER(b) && !bytes.Contains(b, []byte("-----BEGIN ")):
		return nil, fmt.Errorf("%s is in DER format, but PEM is required: convert it with openssl x509 -inform der "+
			"(for a key, openssl pkey -inform der; for a .p12 or .pfx file, openssl pkcs12 -nodes)", path)
	}
	return DecodePEM(path, b)
}

// IsDER reports whether b begins with an ASN.1 sequence of the size of a certificate, key or CRL.
func IsDER(b []byte) bool { return len(b) > 1 && b[0] == 0x30 && b[1] >= 0x80 }

// readCertificates returns the valid certificates in a file. An empty file is not an error, because
// that is how the last CA is removed.
func readCertificates(path string) (all []*x509.Certificate, err error) {
	b, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	if all == nil && len(bytes.TrimSpace(b)) > 0 {
		return nil, fmt.Errorf("%s %w", path, errNoCertificate)
	}
	return all, nil
}
