package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
)

// TLSFiles describes the certificate and the client authentication settings of a TLS listener.
type TLSFiles struct {
	Cert, Key string // PEM files: the certificate with its intermediates, and its private key
	// PEM file of the CAs for client certificates; required unless ClientAuth is "none"
	CA string

	// ClientAuth selects whether client certificates are not requested ("none" or empty), are
	// verified if they are presented ("request"), or are mandatory ("require").
	ClientAuth string
	MinVersion string // "1.2" (or empty) or "1.3"
}

// Config reads the files and returns the TLS configuration. Errors include the file name.
func (f TLSFiles) Config() (*tls.Config, error) {
	cert, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("load certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	c := &tls.Config{Certificates: []tls.Certificate{cert}}
	switch f.MinVersion {
	case "", "1.2":
		c.MinVersion = tls.VersionTLS12
	case "1.3":
		c.MinVersion = tls.VersionTLS13
	default:
		return nil, fmt.Errorf("minimum TLS version %q is not one of 1.2, 1.3", f.MinVersion)
	}
	switch f.ClientAuth {
	case "", "none":
		return c, nil
	case "request":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	case "require":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	default:
		return nil, fmt.Errorf("client authentication mode %q is not one of none, request, require", f.ClientAuth)
	}
	c.ClientCAs, err = readCAs(f.CA)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func readCAs(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, errors.New("client certificates are requested, but no CA file is set to verify them")
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the client CAs: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("read the client CAs: %s contains no certificate in PEM format", file)
	}
	return pool, nil
}
