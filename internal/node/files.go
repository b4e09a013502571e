package node

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// readText reads a text file and converts it to UTF-8.
func readText(path string, maxBytes int64) ([]byte, error) {
	b, err := textfile.Read(path, maxBytes)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(path, b)
}

// parsePasswords parses a password file. It skips invalid lines as mosquitto does, and describes
// them with their file name and line number. current is the previous version, or nil.
func parsePasswords(path string, b []byte, current *auth.PasswordFile) (p *auth.Passwords, skipped []string) {
	if err := textfile.CheckLines(path, b); err != nil {
		skipped = append(skipped, err.Error())
	}
	salvage := auth.SalvagePasswords
	if current != nil {
		salvage = current.Salvage
	}
	p, invalid := salvage(b)
	for _, at := range invalid {
		skipped = append(skipped, fmt.Sprintf("%s:%d: %v", path, at.Line, at.Err))
	}
	return p, skipped
}

// loadJWTKeys reads the public keys in jwtKeyFile.
func loadJWTKeys(c *config.Config) (*auth.Keys, error) {
	b, err := textfile.Read(c.JWT.KeyFile, config.MaxFileSize)
	if err != nil {
		return nil, err
	}
	// A file that is usable as it is must not gain keys by being decoded.
	if keys, err := auth.ParseKeys(b); err == nil {
		return keys, nil
	}
	b, err = certs.DecodePEM(c.JWT.KeyFile, b)
	if err != nil {
		return nil, err
	}
	keys, err := auth.ParseKeys(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.JWT.KeyFile, cmp.Or(textfile.CheckPasted(b), err))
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
	b, err := textfile.Read(c.JWT.SecretFile, config.MaxFileSize)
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

// consoleUsersLoader returns a function that loads the console users from consoleUsers and
// consolePassword. It hashes that password only once, because a new salt would log its user out.
func consoleUsersLoader(password string) func(*config.Config) (*operator.Users, error) {
	const iterations = 10_000
	adminHash := sync.OnceValues(func() (string, error) { return auth.HashPassword(password, iterations) })
	return func(c *config.Config) (*operator.Users, error) { return loadConsoleUsers(c, adminHash) }
}

func loadConsoleUsers(c *config.Config, adminHash func() (string, error)) (*operator.Users, error) {
	var b []byte
	var err error
	if c.Console.UsersFile != "" {
		b, err = readText(c.Console.UsersFile, config.MaxFileSize)
		if err != nil {
			return nil, err
		}
	}
	if c.Console.Password != "" {
		hash, err := adminHash()
		if err == nil {
			b, err = operator.WithAdmin(b, hash)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Console.UsersFile, err)
		}
	}
	u, err := operator.ParseUsers(b)
	var at *auth.LineError
	if errors.As(err, &at) {
		return nil, cmp.Or(textfile.CheckLines(c.Console.UsersFile, b), fmt.Errorf("%s:%d: %w", c.Console.UsersFile, at.Line, at.Err))
	}
	return u, err
}

// loadACL reads an ACL file, and returns nil if the path is empty. A syntax error includes the file
// name and line number.
func loadACL(path string) (*acl.Rules, error) {
	if path == "" {
		return nil, nil
	}
	b, err := readText(path, aclFiles.maxBytes)
	if err != nil {
		return nil, err
	}
	return acl.Parse(filepath.Base(path), b)
}
