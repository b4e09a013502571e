package node

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/ciphers"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// LoadServerTLS loads the certificate, the key and the client CAs of a TLS listener. Every error is
// a *config.KeyError.
func LoadServerTLS(l *config.Listener) (*tls.Config, error) {
	pairs, err := tlsFiles(l).ServerPairs()
	if err != nil {
		return nil, asKeyError(err)
	}
	t := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: pairs}
	if v, ok := map[string]uint16{"1.0": tls.VersionTLS10, "1.1": tls.VersionTLS11, "1.3": tls.VersionTLS13}[l.TLS.MinVersion]; ok {
		t.MinVersion = v
	}
	switch {
	case l.TLS.Ciphers != nil:
		// an empty list would select the default suites
		t.CipherSuites = ciphers.Select(l.TLS.Ciphers)
		if t.CipherSuites == nil && t.MinVersion < tls.VersionTLS13 {
			return nil, &config.KeyError{Key: l.Key("ciphers"), Err: errors.New("none of the suites is supported for TLS 1.2 or older")}
		}
	case l.TLS.RSAKeyExchange:
		t.CipherSuites = cipherSuitesWithRSA()
	}
	if !l.TLS.HasClientCAs() {
		return t, nil
	}
	t.ClientCAs, err = tlsFiles(l).ClientCAPool()
	if err != nil {
		return nil, asKeyError(err)
	}
	t.ClientAuth = tls.VerifyClientCertIfGiven
	if l.TLS.RequireClientCert {
		t.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return t, nil
}

// tlsFiles returns the TLS files of a listener.
func tlsFiles(l *config.Listener) *certs.Files {
	source := func(field, path string) certs.Source { return certs.Source{Name: l.Key(field), Path: path} }
	return &certs.Files{
		CAFile: source("caFile", l.TLS.ClientCAFile), CADir: source("caDir", l.TLS.ClientCADir),
		Cert: source("certFile", l.TLS.CertFile), Key: source("keyFile", l.TLS.KeyFile),
		Passphrase: keyPassphrase(l.TLS.KeyFile, l.TLS.KeyPassword),
	}
}

// keyPassphrase returns the value of certs.Files.Passphrase for the server key at path.
func keyPassphrase(path, password string) func() ([]byte, error) {
	return func() ([]byte, error) {
		if password == "" {
			return nil, fmt.Errorf("%s %w: set sslServerKeyPassword, or decrypt a copy with openssl pkey", path, certs.ErrEncrypted)
		}
		return []byte(password), nil
	}
}

// asKeyError turns an error of package certs into a *config.KeyError.
func asKeyError(err error) error {
	if e, ok := errors.AsType[*certs.Error](err); ok {
		return &config.KeyError{Key: e.Name, Err: e.Err}
	}
	return err
}

// loadClientCAs reads the CAs that issue a listener's client certificates. Every error is a
// *config.KeyError.
func loadClientCAs(l *config.Listener) ([]*x509.Certificate, error) {
	if !l.TLS.HasClientCAs() {
		return nil, nil
	}
	cas, err := tlsFiles(l).ClientCAs()
	return cas, asKeyError(err)
}

// decodeCRLs returns the contents of a CRL file in DER, or as PEM in UTF-8. A damaged block is an
// error, because skipping it would admit the certificates that it revokes.
func decodeCRLs(path string, b []byte) ([]byte, error) {
	if certs.IsDER(b) {
		return b, nil
	}
	text, err := certs.DecodePEM(path, b)
	if err != nil {
		return nil, err
	}
	return text, cmp.Or(certs.CheckBlocks(path, text), certs.CheckRemains(path, text))
}

// loadCRLs parses the contents of a CRL file, which must be signed by the listener's client CAs.
func loadCRLs(path string, b []byte, l *config.Listener) (*auth.Revoked, error) {
	b, err := decodeCRLs(path, b)
	if err != nil {
		return nil, err
	}
	cas, err := loadClientCAs(l)
	if err != nil {
		return nil, err
	}
	r, err := auth.ParseRevoked(b, cas)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// loadRocketMQTLS returns the TLS configuration for connections to name servers and brokers. It
// returns nil if rocketmqTls is false.
func loadRocketMQTLS(c *config.Config) (*tls.Config, error) {
	if !c.RocketMQ.TLS {
		return nil, nil
	}
	files := certs.Files{CAFile: certs.Source{Name: "rocketmqCaCertFile", Path: c.RocketMQ.CAFile}}
	roots, err := files.Roots(false)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the key
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, nil
}
