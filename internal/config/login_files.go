package config

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// mostPasswords bounds a password file, and a list of revoked certificates, in bytes: a user has about 150.
const mostPasswords = 256 << 20

// Passwords reads the password file. An error names it, and the line.
func (c *Config) Passwords() (*auth.Passwords, error) {
	b, err := readUpTo(c.PasswordFile, mostPasswords)
	if err != nil {
		return nil, err
	}
	if b, err = text(b); err != nil {
		return nil, fmt.Errorf("%s: %w", c.PasswordFile, err)
	}
	p, err := auth.ParsePasswords(b)
	var at *auth.LineError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s:%d: %w", c.PasswordFile, at.Line, at.Err)
	}
	return p, err
}

// PublicKeys reads those of tokens.
func (c *Config) PublicKeys() (*auth.Keys, error) {
	b, err := readFile(c.TokenKeys)
	if err != nil {
		return nil, err
	}
	keys, err := auth.ParseKeys(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.TokenKeys, err)
	}
	return keys, nil
}

// SecretKeys reads the secret of tokens.
func (c *Config) SecretKeys() (*auth.Keys, error) {
	secret, err := c.tokenSecret()
	if err != nil {
		return nil, err
	}
	return auth.SecretKey(secret), nil
}

func (c *Config) tokenSecret() ([]byte, error) {
	b, err := readFile(c.TokenSecret)
	if errors.Is(err, fs.ErrNotExist) { // the value may be the secret itself
		return nil, errors.New("there is no such file: the value is the path of a file that contains the secret")
	}
	b = bytes.TrimRight(b, "\r\n")
	switch {
	case err != nil:
		return nil, err
	case len(b) == 0:
		return nil, fmt.Errorf("%s is empty", c.TokenSecret)
	case bytes.HasPrefix(b, []byte("-----BEGIN")): // everybody may know a public key, and could sign with it
		return nil, fmt.Errorf("%s has a key in PEM, not a secret: public keys belong into jwtKeyFile", c.TokenSecret)
	}
	return b, nil
}

// Revoked reads the lists of revoked client certificates; nil: there are none.
func (c *Config) Revoked() (*auth.Revoked, error) {
	if c.TLSRevoked == "" || !c.TLS {
		return nil, nil
	}
	b, err := readUpTo(c.TLSRevoked, mostPasswords)
	if err != nil {
		return nil, err
	}
	cas, err := c.ClientCAs()
	if err != nil {
		return nil, err
	}
	r, err := auth.ParseRevoked(b, cas)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.TLSRevoked, err)
	}
	return r, nil
}

// ClientCAs reads the CAs of client certificates.
func (c *Config) ClientCAs() (cas []*x509.Certificate, err error) {
	if c.TLSClientCA == "" {
		return nil, nil
	}
	b, err := readPEM(c.TLSClientCA)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
			cas = append(cas, ca)
		}
	}
	if cas == nil && len(bytes.TrimSpace(b)) > 0 { // an empty file withdraws the last CA
		return nil, fmt.Errorf("%s holds no certificate in PEM form", c.TLSClientCA)
	}
	return cas, nil
}
