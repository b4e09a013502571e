package config

import (
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// login decides who may connect from where. Without any login only this machine can reach the broker, unless the
// operator says allowAnonymous=true.
func (l *loader) login(confDir string) {
	c := l.config
	c.Auth.PasswordFile, c.JWT.SecretFile, c.JWT.KeyFile = resolve(confDir, c.Auth.PasswordFile), resolve(confDir, c.JWT.SecretFile), resolve(confDir, c.JWT.KeyFile)
	l.completeHooks()
	if !l.chooseLogins() {
		return
	}
	why := "there is no login"
	if c.Authenticated() {
		why = "there is a login"
	}
	if !l.set("bindAddress") {
		c.Listeners.BindAddress, l.why["bindAddress"] = []string{localhost}, "default: "+why
		if c.Authenticated() {
			c.Listeners.BindAddress = []string{allInterfaces}
		}
	}
	l.anonymous(why)
	switch {
	case c.Authenticated() || c.Auth.AllowAnonymous && !c.Auth.LoopbackOnly:
	case !c.Auth.AllowAnonymous:
		l.fail("%s: without a login nobody could connect: set passwordFile, or username and secretKey", l.where("allowAnonymous"))
	case !onLoopback(c.Listeners.BindAddress):
		beside := func(key string) string { return l.beside("bindAddress", key) }
		l.fail("%s=%s opens the broker to other machines, and no client would have to log in: set %s, or %s and %s, or say %s=true",
			l.where("bindAddress"), strings.Join(c.Listeners.BindAddress, ","), beside("passwordFile"), beside("username"), beside("secretKey"), beside("allowAnonymous"))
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
		c.Auth.Methods, l.why["login"] = ready, "default: what is set"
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
	named := slices.Contains(c.Auth.Methods, auth.LoginAnonymous)
	switch {
	case l.set("allowAnonymous") && named && !c.Auth.AllowAnonymous:
		l.fail("%s names anonymous, and %s says false: take one of them away", l.where("login"), l.where("allowAnonymous"))
	case named:
		c.Auth.AllowAnonymous, l.why["allowAnonymous"] = true, "login names anonymous"
	case !l.set("allowAnonymous"):
		c.Auth.AllowAnonymous, c.Auth.LoopbackOnly = !c.Authenticated(), true
		l.why["allowAnonymous"] = "default: " + why
		if c.Auth.AllowAnonymous {
			l.why["allowAnonymous"] = "default: from this machine only"
		}
	}
}

// checkLogins sees that each login can be used.
func (l *loader) checkLogins() {
	for _, login := range l.config.AllLogins() {
		switch login {
		case auth.LoginToken:
			l.checkTokens()
		case auth.LoginHTTP:
			l.checkLoginHook()
		case auth.LoginCertificate:
			if c := l.config; !c.Listeners.ProxyCertificates && (!c.TLS.Enabled || c.TLS.ClientCAFile == "") {
				l.fail("clients cannot log in with certificates: set enableTlsSever=true, and sslCaCertFile to the authorities that sign them")
			}
		}
	}
}

func (l *loader) checkTokens() {
	c := l.config
	if c.JWT.In == TokenInUsername && strings.Contains(strings.Join(c.JWT.Claims, ","), "${username}") {
		l.fail("%s: ${username} is the token itself with jwtIn=username", l.where("jwtClaims"))
	}
	l.warnOfPlain("jwtKeysUrl", c.JWT.KeysURL, "whoever is on the way can put keys of his own there")
	l.checkAudience()
}

// warnOfPlain tells of a server on another machine that is asked without TLS.
func (l *loader) warnOfPlain(key, address, danger string) {
	if u, err := url.Parse(address); err == nil && u.Scheme == "http" && !onLoopback([]string{u.Hostname()}) {
		l.warn("%s: without https %s", l.where(key), danger)
	}
}
