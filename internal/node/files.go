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

// maxPasswordFileSize is the size limit for password files and CRL files, in bytes. One user takes
// about 150 bytes.
const maxPasswordFileSize = 256 << 20

// loadPasswords reads passwordFile. A syntax error includes the file name and line number.
func loadPasswords(c *config.Config) (*auth.Passwords, error) {
	b, err := config.ReadFile(c.Auth.PasswordFile, maxPasswordFileSize)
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

// loadJWTKeys reads the public keys in jwtKeyFile.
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

// loadJWTSecret reads the HMAC key in jwtSecretFile.
func loadJWTSecret(c *config.Config) (*auth.Keys, error) {
	secret, err := readJWTSecret(c)
	if err != nil {
		return nil, err
	}
	return auth.SecretKey(secret), nil
}

func readJWTSecret(c *config.Config) ([]byte, error) {
	b, err := config.ReadFile(c.JWT.SecretFile, config.MaxFileSize)
	// omit the path from the error, because the operator may have mistakenly set jwtSecretFile to
	// the secret itself
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("no such file: the value must be the path of a file that contains the secret")
	}
	b = bytes.TrimRight(b, "\r\n")
	switch {
	case err != nil:
		return nil, err
	case len(b) == 0:
		return nil, fmt.Errorf("%s is empty", c.JWT.SecretFile)
	// anyone who knows a public key could use it as the secret to sign tokens
	case bytes.HasPrefix(b, []byte("-----BEGIN")):
		return nil, fmt.Errorf("%s contains a PEM key, not a secret: public keys belong in jwtKeyFile", c.JWT.SecretFile)
	}
	return b, nil
}

// loadCRLs reads the revocation lists for client certificates. It returns nil if none are
// configured.
func loadCRLs(c *config.Config) (*auth.Revoked, error) {
	if c.TLS.CRLFile == "" || !c.TLS.Enabled {
		return nil, nil
	}
	b, err := config.ReadFile(c.TLS.CRLFile, maxPasswordFileSize)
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

// loadClientCAs reads the CAs that issue client certificates.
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
	// an empty file is valid, and removes the last CA
	if cas == nil && len(bytes.TrimSpace(b)) > 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.TLS.ClientCAFile)
	}
	return cas, nil
}

// loadConsoleUsers returns the console users from consoleUsers and consolePassword.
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

// maxACLFileSize is the size limit for ACL files, in bytes. One rule takes about 40 bytes.
const maxACLFileSize = 64 << 20

// loadACL reads aclFile, and returns nil if that key is not set. A syntax error includes the file
// name and line number.
func loadACL(c *config.Config) (*acl.Rules, error) {
	if c.ACL.File == "" {
		return nil, nil
	}
	b, err := config.ReadFile(c.ACL.File, maxACLFileSize)
	if err != nil {
		return nil, err
	}
	if b, err = config.DecodeText(b); err != nil {
		return nil, fmt.Errorf("%s: %w", c.ACL.File, err)
	}
	return acl.Parse(filepath.Base(c.ACL.File), b)
}
