package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// loadServerTLS loads the server certificate, its key and the client CAs. It returns nil if TLS is
// off. Every error is a *config.KeyError.
func loadServerTLS(c *config.Config) (*tls.Config, error) {
	if !c.TLS.Enabled {
		return nil, nil
	}
	chain, err := readPEM(c.TLS.CertFile)
	if err != nil {
		return nil, &config.KeyError{Key: "sslServerCertFile", Err: err}
	}
	key, err := readPEM(c.TLS.KeyFile)
	if err != nil {
		return nil, &config.KeyError{Key: "sslServerKeyFile", Err: err}
	}
	cert, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, &config.KeyError{
			Key: "sslServerCertFile", Err: fmt.Errorf("%s and the key %s are not a valid pair: %w", c.TLS.CertFile, c.TLS.KeyFile, err),
		}
	}
	t := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}
	if c.TLS.RSAKeyExchange {
		t.CipherSuites = cipherSuitesWithRSA()
	}
	if c.TLS.ClientCAFile == "" {
		return t, nil
	}
	pem, err := readPEM(c.TLS.ClientCAFile)
	if err != nil {
		return nil, &config.KeyError{Key: "sslCaCertFile", Err: err}
	}
	t.ClientCAs = x509.NewCertPool()
	if !t.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, &config.KeyError{Key: "sslCaCertFile", Err: fmt.Errorf("%s contains no PEM certificate", c.TLS.ClientCAFile)}
	}
	t.ClientAuth = tls.VerifyClientCertIfGiven
	if c.TLS.RequireClientCert {
		t.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return t, nil
}

// cipherSuitesWithRSA returns the default cipher suites plus those that use RSA key exchange and
// AES.
func cipherSuitesWithRSA() (all []uint16) {
	for _, s := range tls.CipherSuites() {
		all = append(all, s.ID)
	}
	for _, s := range tls.InsecureCipherSuites() {
		if strings.HasPrefix(s.Name, "TLS_RSA_WITH_AES_") {
			all = append(all, s.ID)
		}
	}
	return all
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
	pem, err := readPEM(c.RocketMQ.CAFile)
	if err != nil {
		return nil, err
	}
	t.RootCAs = x509.NewCertPool()
	if !t.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.RocketMQ.CAFile)
	}
	return t, nil
}
