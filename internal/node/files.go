package node

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// mostPasswords bounds a password file, and a list of revoked certificates, in bytes: a user has about 150.
const mostPasswords = 256 << 20

// loadPasswords reads the password file. An error names it, and the line.
func loadPasswords(c *config.Config) (*auth.Passwords, error) {
	b, err := config.ReadFile(c.Auth.PasswordFile, mostPasswords)
	if err != nil {
		return nil, err
	}
	if b, err = config.DecodeText(b); err != nil {
		return nil, fmt.Errorf("%s: %w", c.Auth.PasswordFile, err)
	}
	p, err := auth.ParsePasswords(b)
	var at *auth.LineError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s:%d: %w", c.Auth.PasswordFile, at.Line, at.Err)
	}
	return p, err
}

// loadJWTKeys reads those of tokens.
func loadJWTKeys(c *config.Config) (*auth.Keys, error) {
	b, err := config.ReadFile(c.JWT.KeyFile, config.MaxFileSize)
	if err != nil {
		return nil, err
	}
	keys, err := auth.ParseKeys(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.JWT.KeyFile, err)
	}
	return keys, nil
}

// loadJWTSecret reads the secret of tokens.
func loadJWTSecret(c *config.Config) (*auth.Keys, error) {
	secret, err := readJWTSecret(c)
	if err != nil {
		return nil, err
	}
	return auth.SecretKey(secret), nil
}

func readJWTSecret(c *config.Config) ([]byte, error) {
	b, err := config.ReadFile(c.JWT.SecretFile, config.MaxFileSize)
	if errors.Is(err, fs.ErrNotExist) { // the value may be the secret itself
		return nil, errors.New("there is no such file: the value is the path of a file that contains the secret")
	}
	b = bytes.TrimRight(b, "\r\n")
	switch {
	case err != nil:
		return nil, err
	case len(b) == 0:
		return nil, fmt.Errorf("%s is empty", c.JWT.SecretFile)
	case bytes.HasPrefix(b, []byte("-----BEGIN")): // everybody may know a public key, and could sign with it
		return nil, fmt.Errorf("%s has a key in PEM, not a secret: public keys belong into jwtKeyFile", c.JWT.SecretFile)
	}
	return b, nil
}

// loadCRLs reads the lists of revoked client certificates; nil: there are none.
func loadCRLs(c *config.Config) (*auth.Revoked, error) {
	if c.TLS.CRLFile == "" || !c.TLS.Enabled {
		return nil, nil
	}
	b, err := config.ReadFile(c.TLS.CRLFile, mostPasswords)
	if err != nil {
		return nil, err
	}
	cas, err := loadClientCAs(c)
	if err != nil {
		return nil, err
	}
	r, err := auth.ParseRevoked(b, cas)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.TLS.CRLFile, err)
	}
	return r, nil
}

// loadClientCAs reads the CAs of client certificates.
func loadClientCAs(c *config.Config) (cas []*x509.Certificate, err error) {
	if c.TLS.ClientCAFile == "" {
		return nil, nil
	}
	b, err := readPEM(c.TLS.ClientCAFile)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
			cas = append(cas, ca)
		}
	}
	if cas == nil && len(bytes.TrimSpace(b)) > 0 { // an empty file withdraws the last CA
		return nil, fmt.Errorf("%s holds no certificate in PEM form", c.TLS.ClientCAFile)
	}
	return cas, nil
}

// loadConsoleUsers reads who may use the console, of ConsoleUsers and ConsolePassword.
func loadConsoleUsers(c *config.Config) (*operator.Users, error) {
	var b []byte
	var err error
	if c.Console.UsersFile != "" {
		if b, err = config.ReadFile(c.Console.UsersFile, config.MaxFileSize); err != nil {
			return nil, err
		}
		if b, err = config.DecodeText(b); err != nil {
			return nil, fmt.Errorf("%s: %w", c.Console.UsersFile, err)
		}
	}
	if c.Console.Password != "" {
		if b, err = operator.WithAdmin(b, c.Console.Password); err != nil {
			return nil, fmt.Errorf("%s: %w", c.Console.UsersFile, err)
		}
	}
	u, err := operator.ParseUsers(b)
	var at *auth.LineError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s:%d: %w", c.Console.UsersFile, at.Line, at.Err)
	}
	return u, err
}

// mostRules bounds a file with rules, in bytes: a rule has about 40.
const mostRules = 64 << 20

// loadACL reads aclFile; nil: there is none. An error names it, and the line.
func loadACL(c *config.Config) (*acl.Rules, error) {
	if c.ACL.File == "" {
		return nil, nil
	}
	b, err := config.ReadFile(c.ACL.File, mostRules)
	if err != nil {
		return nil, err
	}
	if b, err = config.DecodeText(b); err != nil {
		return nil, fmt.Errorf("%s: %w", c.ACL.File, err)
	}
	return acl.Parse(filepath.Base(c.ACL.File), b)
}
