package config

import (
	"io/fs"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// login decides who may connect from where. Without any login only this machine can reach the broker, unless the
// operator says allowAnonymous=true.
func (l *loader) login(confDir string) {
	c := l.config
	c.PasswordFile, c.TokenSecret, c.TokenKeys = resolve(confDir, c.PasswordFile), resolve(confDir, c.TokenSecret), resolve(confDir, c.TokenKeys)
	l.completeHooks()
	if !l.chooseLogins() {
		return
	}
	why := "there is no login"
	if c.Authenticated() {
		why = "there is a login"
	}
	if !l.set("bindAddress") {
		c.BindAddress, l.why["bindAddress"] = []string{localhost}, "default: "+why
		if c.Authenticated() {
			c.BindAddress = []string{allInterfaces}
		}
	}
	l.anonymous(why)
	switch {
	case c.Authenticated() || c.AllowAnonymous && !c.LoopbackOnly:
	case !c.AllowAnonymous:
		l.fail("%s: without a login nobody could connect: set passwordFile, or username and secretKey", l.where("allowAnonymous"))
	case !onLoopback(c.BindAddress):
		beside := func(key string) string { return l.beside("bindAddress", key) }
		l.fail("%s=%s opens the broker to other machines, and no client would have to log in: set %s, or %s and %s, or say %s=true",
			l.where("bindAddress"), strings.Join(c.BindAddress, ","), beside("passwordFile"), beside("username"), beside("secretKey"), beside("allowAnonymous"))
	}
	l.checkLogins()
}

// loginKey says which keys a login cannot do without.
type loginKey struct {
	login string
	keys  []string
	one   bool // one of them will do
	may   bool // none need be set, but who sets it means the login
}

// loginKeys has the logins in the order in which they are asked when the key login does not say another one.
func loginKeys() []loginKey {
	return []loginKey{
		{login: auth.LoginFile, keys: []string{"passwordFile"}},
		{login: auth.LoginToken, keys: []string{"jwtSecretFile", "jwtKeyFile", "jwtKeysUrl"}, one: true},
		{login: auth.LoginHTTP, keys: []string{"httpLoginUrl"}},
		{login: auth.LoginSignature, keys: []string{"username", "secretKey"}},
		{login: auth.LoginCertificate, keys: []string{"certificateUser"}, may: true},
	}
}

// chooseLogins completes the key login, and sees that each of them has what it needs. Who has set a key of a login meant clients to log in: if they
// would not have to, that is refused.
func (l *loader) chooseLogins() (ok bool) {
	c, errs := l.config, len(l.errs)
	var ready, unused []string
	for _, n := range loginKeys() {
		var have, lack []string
		for _, k := range n.keys {
			if l.set(k) {
				have = append(have, k)
			} else {
				lack = append(lack, k)
			}
		}
		if n.one && len(have) > 0 || n.may {
			lack = nil
		}
		named := l.loginNamed(n.login)
		switch {
		case len(have) > 0 && len(lack) > 0:
			l.fail("%s is set, but %s is not: set both, or neither", l.where(have[0]), lack[0])
		case len(lack) > 0 && named != "":
			l.fail("%s names %s: set %s", l.where(named), n.login, strings.Join(lack, map[bool]string{true: " or ", false: " and "}[n.one]))
		case len(have) > 0:
			ready = append(ready, n.login)
			if named == "" {
				unused = append(unused, have[0])
			}
		}
	}
	if !l.set("login") {
		c.Logins, l.why["login"] = ready, "default: what is set"
		return len(l.errs) == errs
	}
	for _, k := range unused {
		if c.Authenticated() {
			l.warn("%s does nothing: %s does not name that login", l.where(k), l.where("login"))
		} else {
			l.fail("%s is set, but %s would let clients in without it: name that login, or take the key away", l.where(k), l.where("login"))
		}
	}
	return len(l.errs) == errs
}

// meansLogin reports whether an unknown key, with the nearest one that there is, was meant to have clients log in, or to say what they may do.
func meansLogin(unknown, nearest string) bool {
	switch nearest {
	case "allowAnonymous":
		return false
	case "login": // other words are near it that have nothing to do with it: plugin
		return distance(strings.ToLower(unknown), nearest) == 1
	}
	return slices.ContainsFunc(slices.Concat(authKeys(), permissionKeys(), hookKeys(), listenerKeys()), func(k Key) bool { return k.Name == nearest })
}

// anonymous brings allowAnonymous and the key login together.
func (l *loader) anonymous(why string) {
	c := l.config
	named := slices.Contains(c.Logins, auth.LoginAnonymous)
	switch {
	case l.set("allowAnonymous") && named && !c.AllowAnonymous:
		l.fail("%s names anonymous, and %s says false: take one of them away", l.where("login"), l.where("allowAnonymous"))
	case named:
		c.AllowAnonymous, l.why["allowAnonymous"] = true, "login names anonymous"
	case !l.set("allowAnonymous"):
		c.AllowAnonymous, c.LoopbackOnly = !c.Authenticated(), true
		l.why["allowAnonymous"] = "default: " + why
		if c.AllowAnonymous {
			l.why["allowAnonymous"] = "default: from this machine only"
		}
	}
}

// checkLogins sees that each login can be used.
func (l *loader) checkLogins() {
	for _, login := range l.config.AllLogins() {
		switch login {
		case auth.LoginFile:
			l.checkPasswords()
		case auth.LoginToken:
			l.checkTokens()
		case auth.LoginHTTP:
			l.checkLoginHook()
		case auth.LoginCertificate:
			if c := l.config; !c.ProxyCertificates && (!c.TLS || c.TLSClientCA == "") {
				l.fail("clients cannot log in with certificates: set enableTlsSever=true, and sslCaCertFile to the authorities that sign them")
			}
		}
	}
}

func (l *loader) checkPasswords() {
	c := l.config
	p, err := c.Passwords()
	if err != nil {
		l.fail("%s: %w", l.where("passwordFile"), err)
		return
	}
	if p.Users() == 0 {
		l.warn("%s: %s has no user: rocketmqtt passwd %s USER adds one", l.where("passwordFile"), c.PasswordFile, c.PasswordFile)
	}
	l.warnOfReaders("passwordFile", c.PasswordFile)
}

func (l *loader) checkTokens() {
	c := l.config
	if c.TokenKeys != "" {
		if _, err := c.PublicKeys(); err != nil {
			l.fail("%s: %w", l.where("jwtKeyFile"), err)
		}
	}
	if c.TokenIn == TokenInUsername && strings.Contains(strings.Join(c.TokenClaims, ","), "${username}") {
		l.fail("%s: ${username} is the token itself with jwtIn=username", l.where("jwtClaims"))
	}
	l.warnOfPlain("jwtKeysUrl", c.TokenKeysURL, "whoever is on the way can put keys of his own there")
	l.checkAudience()
	if c.TokenSecret == "" {
		return
	}
	secret, err := c.tokenSecret()
	if err != nil {
		l.fail("%s: %w", l.where("jwtSecretFile"), err)
		return
	}
	const least = 32 // bytes, of HS256 [RFC 7518, 3.2]
	if len(secret) < least {
		l.warn("%s: a secret of %d bytes can be found out from a token: take %d random ones or more", l.where("jwtSecretFile"), len(secret), least)
	}
	l.warnOfReaders("jwtSecretFile", c.TokenSecret)
}

// warnOfPlain tells of a server on another machine that is asked without TLS.
func (l *loader) warnOfPlain(key, address, danger string) {
	if u, err := url.Parse(address); err == nil && u.Scheme == "http" && !onLoopback([]string{u.Hostname()}) {
		l.warn("%s: without https %s", l.where(key), danger)
	}
}

// warnOfReaders tells of a secret file that every user of the machine can read.
func (l *loader) warnOfReaders(key, path string) {
	const others fs.FileMode = 0o004
	if info, err := os.Stat(path); err == nil && info.Mode()&others != 0 && runtime.GOOS != "windows" {
		l.warn("%s: every user of this machine may read %s: chmod 640 %s", l.where(key), path, path)
	}
}
