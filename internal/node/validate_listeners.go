package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/ciphers"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// checkListeners loads the password, ACL and TLS files of all listeners. A key that several
// listeners share is checked once.
func (v *validator) checkListeners() {
	seen := map[string]bool{}
	first := func(key string) bool {
		defer func() { seen[key] = true }()
		return !seen[key]
	}
	// the node loads it even if no listener uses it
	if c := v.cfg; c.ACL.File != "" && first("aclFile") {
		v.checkACL("aclFile", c.ACL.File)
	}
	for _, l := range servedListeners(v.cfg) {
		if key := l.Key("passwordFile"); l.PasswordFile != "" && slices.Contains(l.Methods, auth.LoginFile) && first(key) {
			v.checkPasswords(key, l.PasswordFile)
		}
		if key := l.Key("aclFile"); l.ACLFile != "" && first(key) {
			v.checkACL(key, l.ACLFile)
		}
		if l.TLS.Enabled && l.TLS.KeyFile != "" && first(l.Key("certFile")) {
			v.checkTLS(l)
		}
	}
}

func (v *validator) checkPasswords(key, path string) {
	defer v.warnIfWorldReadable(key, path)
	text, ok := v.readLargeText(key, path, passwordFiles)
	if !ok {
		return
	}
	passwords, skipped := parsePasswords(path, text, nil)
	for _, line := range skipped {
		v.warn(key, "%s; the line is ignored, and its user cannot connect", line)
	}
	v.Entries[key] = passwords.Users()
	if passwords.Users() == 0 {
		v.warn(key, "%s has no users: add one with rocketmqtt passwd %s USER", path, path)
	}
}

func (v *validator) checkACL(key, path string) {
	text, ok := v.readLargeText(key, path, aclFiles)
	if !ok {
		return
	}
	rules, err := acl.Parse(filepath.Base(path), text)
	if !v.check(key, err) {
		return
	}
	v.Entries[key] = rules.Len()
	hasUsers := slices.ContainsFunc(servedListeners(v.cfg), func(l *config.Listener) bool {
		return l.ACLFile == path && l.IdentifiesUsers()
	})
	if line := rules.FirstUserDeny(); line != "" && !hasUsers {
		v.check(key, fmt.Errorf("%s: the line applies to nobody, because no listener that uses the file authenticates its clients: "+
			"set passwordFile or another authentication method, or move the line before the first user line", line))
	} else if rules.CountUsers() > 0 && !hasUsers {
		v.warn(key, "the user sections of %s never apply, because no listener that uses the file authenticates its clients and "+
			"so all of them are anonymous: set passwordFile or another authentication method", path)
	}
	for _, line := range rules.Warnings() {
		v.warn(key, "%s", line)
	}
}

func (v *validator) checkTLS(l *config.Listener) {
	if _, err := LoadServerTLS(l); err != nil {
		failure := &config.KeyError{Key: l.Key("certFile"), Err: err}
		// if the error names the configuration key of the file that failed to load, use that key
		errors.As(err, &failure)
		v.Errors = append(v.Errors, *failure)
		return
	}
	if skipped := ciphers.Unsupported(l.TLS.Ciphers); skipped != nil {
		v.warn(l.Key("ciphers"), "ignoring suites that are unsupported or belong to TLS 1.3: %s", strings.Join(skipped, ", "))
	}
	if l.TLS.SkipClientCert {
		if e, ok := errors.AsType[*certs.Error](tlsFiles(l).CheckCAs()); ok {
			v.warn(e.Name, "%v; clients get no intermediate certificates from there", e.Err)
		}
	}
	if e, ok := errors.AsType[*certs.Error](tlsFiles(l).SkippedBlock()); ok {
		v.warn(e.Name, "%v", e.Err)
	}
	if l.TLS.HasClientCAs() && l.TLS.CRLFile != "" {
		v.checkCRLs(l.Key("crlFile"), l.TLS.CRLFile, l)
	}
}

func (v *validator) checkCRLs(key, path string, l *config.Listener) {
	b, ok := v.readLarge(key, path, crlFiles)
	if !ok {
		return
	}
	if crls, err := loadCRLs(path, b, l); v.check(key, err) && crls.Expired(time.Now()) {
		v.warn(key, "a CRL in %s has expired: fetch a new one; its revocations still apply", path)
	}
}
