package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// LoadConfig loads a configuration with config.Load, and also validates it by building everything
// that a node would build from it: password files, keys, ACLs, TLS configurations and HTTP hook
// clients. It opens no ports and makes no requests.
func LoadConfig(o config.Options) (*config.Config, *config.Report, error) {
	o.Validate = func(c *config.Config) config.Validation { return validate(c, false) }
	return config.Load(o)
}

// ReloadConfig is like LoadConfig, for a node that is running in this process. It leaves the
// password, ACL and CRL files to that node if they are large.
func ReloadConfig(o config.Options) (*config.Config, *config.Report, error) {
	o.Validate = func(c *config.Config) config.Validation { return validate(c, true) }
	return config.Load(o)
}

// validator collects the result of validate.
type validator struct {
	cfg      *config.Config
	isReload bool
	config.Validation
}

// validate implements config.Options.Validate. It skips anything that lacks a required key, because
// config.Load reports that itself.
func validate(c *config.Config, isReload bool) config.Validation {
	v := validator{cfg: c, isReload: isReload, Validation: config.Validation{Entries: map[string]int{}}}
	if c.Store.Type == config.StoreRocketMQ {
		_, err := loadRocketMQTLS(c)
		v.check("rocketmqCaCertFile", err)
	}
	hooks := c.HTTP
	if _, err := hooks.TLS.Load(); err != nil {
		if e, ok := errors.AsType[*certs.Error](err); ok {
			v.check(e.Name, e.Err)
		}
		hooks.TLS = hook.TLS{} // report it only once
	}
	for _, method := range c.AllMethods() {
		switch {
		case method == auth.LoginToken:
			v.checkJWTKeys()
		case method == auth.LoginHTTP && c.HTTP.Login.URL != "":
			_, err := hook.NewLogin(hooks)
			v.check("httpLoginUrl", err)
		}
	}
	if c.HTTP.ACL.URL != "" {
		_, err := hook.NewPermissions(hooks)
		v.check("httpAclUrl", err)
	}
	if c.Console.Port != config.Off && (c.Console.UsersFile != "" || c.Console.Password != "") {
		v.checkConsoleUsers()
	}
	if c.Console.Port != config.Off && c.Console.CertFile != "" && c.Console.KeyFile != "" {
		_, err := loadConsoleTLS(c, c.TLS.KeyPassword)
		if e, ok := errors.AsType[*certs.Error](err); ok {
			v.check(e.Name, e.Err)
		}
	}
	v.checkUnusedData()
	v.checkListeners()
	v.checkBridges()
	return v.Validation
}

// check records a non-nil err as a problem with the given key. It reports whether err is nil.
func (v *validator) check(key string, err error) bool {
	if err != nil {
		v.Errors = append(v.Errors, config.KeyError{Key: key, Err: err})
	}
	return err == nil
}

func (v *validator) warn(key, format string, args ...any) {
	v.Warnings = append(v.Warnings, config.KeyError{Key: key, Err: fmt.Errorf(format, args...)})
}

// warnOf records a non-nil err as a warning about the given key.
func (v *validator) warnOf(key string, err error) {
	if err != nil {
		v.warn(key, "%v", err)
	}
}

func (v *validator) checkJWTKeys() {
	c := v.cfg
	if c.JWT.KeyFile != "" {
		if keys, err := loadJWTKeys(c); v.check("jwtKeyFile", err) && keys.Weak() > 0 {
			v.warn("jwtKeyFile", "some keys are ignored, because %s", auth.WeakKeyHint)
		}
		text, _ := textfile.Read(c.JWT.KeyFile, config.MaxFileSize) // any error is reported above
		if _, err := auth.ParseKeys(text); err == nil {
			v.warnOf("jwtKeyFile", certs.CheckBlocks(c.JWT.KeyFile, text))
		}
	}
	if c.JWT.SecretFile == "" {
		return
	}
	secret, err := readJWTSecret(c)
	if !v.check("jwtSecretFile", err) {
		return
	}
	const minBytes = 32 // for HS256 [RFC 7518, 3.2]
	if len(secret) < minBytes {
		v.warn("jwtSecretFile", "a secret of %d bytes can be brute-forced from a token: use at least %d random bytes",
			len(secret), minBytes)
	}
	v.warnOf("jwtSecretFile", textfile.CheckSecret(c.JWT.SecretFile, secret))
	v.warnIfWorldReadable("jwtSecretFile", c.JWT.SecretFile)
}

func (v *validator) checkConsoleUsers() {
	path := v.cfg.Console.UsersFile
	users, err := consoleUsersLoader(v.cfg.Console.Password)(v.cfg)
	if !v.check("consoleUsers", err) {
		return
	}
	if text, err := readText(path, config.MaxFileSize); err == nil {
		v.warnOf("consoleUsers", textfile.CheckLines(path, text))
	}
	if users.Count() == 0 {
		v.warn("consoleUsers", "%s has no users: add one with rocketmqtt passwd --role operator %s USER", path, path)
	}
	v.warnIfWorldReadable("consoleUsers", path)
}

// warnIfWorldReadable warns if every user of the machine can read a file that holds secrets.
func (v *validator) warnIfWorldReadable(key, path string) {
	const others fs.FileMode = 0o004
	if info, err := os.Stat(path); err == nil && info.Mode()&others != 0 && runtime.GOOS != "windows" {
		v.warn(key, "every user of this machine can read %s: run chmod 640 %s", path, path)
	}
}
