package node

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/ciphers"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// loadServerTLS loads the certificate, the key and the client CAs of a TLS listener. Every error is
// a *config.KeyError.
func loadServerTLS(l *config.Listener) (*tls.Config, error) {
	cert, err := loadKeyPair(l)
	if err != nil {
		return nil, err
	}
	t := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}
	if v, ok := map[string]uint16{"1.0": tls.VersionTLS10, "1.1": tls.VersionTLS11, "1.3": tls.VersionTLS13}[l.TLS.MinVersion]; ok {
		t.MinVersion = v
	}
	switch {
	case l.TLS.Ciphers != nil:
		// an empty list would select the default suites
		if t.CipherSuites = ciphers.Select(l.TLS.Ciphers); t.CipherSuites == nil && t.MinVersion < tls.VersionTLS13 {
			return nil, &config.KeyError{Key: l.Key("ciphers"), Err: errors.New("none of the suites is supported for TLS 1.2 or older")}
		}
	case l.TLS.RSAKeyExchange:
		t.CipherSuites = cipherSuitesWithRSA()
	}
	if !l.TLS.HasClientCAs() {
		return t, nil
	}
	if t.ClientCAs, err = loadClientCAPool(l); err != nil {
		return nil, err
	}
	t.ClientAuth = tls.VerifyClientCertIfGiven
	if l.TLS.RequireClientCert {
		t.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return t, nil
}

func loadKeyPair(l *config.Listener) (cert tls.Certificate, err error) {
	chain, err := readPEM(l.TLS.CertFile)
	if err != nil {
		return cert, &config.KeyError{Key: l.Key("certFile"), Err: err}
	}
	key, err := readPEM(l.TLS.KeyFile)
	if err != nil {
		return cert, &config.KeyError{Key: l.Key("keyFile"), Err: err}
	}
	if cert, err = tls.X509KeyPair(chain, key); err != nil {
		return cert, &config.KeyError{
			Key: l.Key("certFile"), Err: fmt.Errorf("%s and the key %s are not a valid pair: %w", l.TLS.CertFile, l.TLS.KeyFile, err),
		}
	}
	return cert, nil
}

// loadClientCAPool is like loadClientCAs, but requires at least one CA.
func loadClientCAPool(l *config.Listener) (*x509.CertPool, error) {
	cas, err := loadClientCAs(l)
	switch {
	case err != nil:
		return nil, err
	case cas == nil && l.TLS.ClientCADir != "":
		return nil, &config.KeyError{
			Key: l.Key("caDir"), Err: fmt.Errorf("%s contains no CA with a hashed name: run openssl rehash %[1]s", l.TLS.ClientCADir),
		}
	case cas == nil:
		return nil, &config.KeyError{Key: l.Key("caFile"), Err: fmt.Errorf("%s contains no PEM certificate", l.TLS.ClientCAFile)}
	}
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca)
	}
	return pool, nil
}

// loadClientCAs reads the CAs that issue a listener's client certificates. Every error is a
// *config.KeyError.
func loadClientCAs(l *config.Listener) (cas []*x509.Certificate, err error) {
	if l.TLS.ClientCAFile != "" {
		if cas, err = readCertificates(l.TLS.ClientCAFile); err != nil {
			return nil, &config.KeyError{Key: l.Key("caFile"), Err: err}
		}
	}
	files, err := listCADir(l.TLS.ClientCADir)
	if err != nil {
		return nil, &config.KeyError{Key: l.Key("caDir"), Err: err}
	}
	for _, path := range files {
		more, err := readCertificates(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // deleting a CA leaves its link behind
			return nil, &config.KeyError{Key: l.Key("caDir"), Err: err}
		}
		cas = append(cas, more...)
	}
	return cas, nil
}

// hashedName matches the names that openssl rehash gives to certificates.
var hashedName = regexp.MustCompile(`^[0-9a-f]{8}\.\d+$`)

// listCADir returns the files in a CA directory that OpenSSL would trust. The directory may be "".
func listCADir(dir string) (files []string, err error) {
	if dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if hashedName.MatchString(e.Name()) {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files, err
}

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
	// an empty file is valid, and removes the last CA
	if all == nil && len(bytes.TrimSpace(b)) > 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return all, nil
}

// loadCRLs reads the revocation lists at path, which must be signed by the listener's client CAs.
func loadCRLs(path string, l *config.Listener) (*auth.Revoked, error) {
	b, err := config.ReadFile(path, maxPasswordFileSize)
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

// readPEM reads a PEM file in any encoding that config.DecodeText recognizes.
func readPEM(path string) ([]byte, error) {
	b, err := config.ReadFile(path, config.MaxFileSize)
	if err != nil {
		return nil, err
	}
	if len(b) > 1 && b[0] == 0x30 && b[1] >= 0x80 { // an ASN.1 sequence
		return nil,
			fmt.Errorf(
				"%s is in DER format, but PEM is required: convert it with openssl x509 -inform der (for a key, openssl pkey -inform der)",
				path)
	}
	if b, err = config.DecodeText(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// loadRocketMQTLS returns the TLS configuration for connections to name servers and brokers. It
// returns nil if rocketmqTls is false.
func loadRocketMQTLS(c *config.Config) (*tls.Config, error) {
	if !c.RocketMQ.TLS {
		return nil, nil
	}
	t := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.RocketMQ.CAFile == "" {
		return t, nil
	}
	cas, err := readPEM(c.RocketMQ.CAFile)
	if err != nil {
		return nil, err
	}
	t.RootCAs = x509.NewCertPool()
	if !t.RootCAs.AppendCertsFromPEM(cas) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.RocketMQ.CAFile)
	}
	return t, nil
}
