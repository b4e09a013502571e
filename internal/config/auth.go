package config

import (
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// completeAuth decides who may connect and from where. Without an authentication method, the broker
// is reachable only from this machine unless the operator sets allowAnonymous=true. It reports
// whether every method has the keys that it requires.
func (l *loader) completeAuth(confDir string) (ok bool) {
	c := l.config
	c.Auth.PasswordFile, c.JWT.SecretFile, c.JWT.KeyFile = resolve(confDir, c.Auth.PasswordFile), resolve(confDir,
		c.JWT.SecretFile), resolve(confDir, c.JWT.KeyFile)
	l.completeHooks()
	l.completePassword()
	if !l.chooseMethods() {
		return false
	}
	l.addFunctions()
	why := "no authentication is configured"
	if c.HasAuthMethod() {
		why = "authentication is configured"
	}
	if !l.isSet("bindAddress") {
		c.Listeners.BindAddress = l.defaultAddress("bindAddress", c.Auth.Methods, why)
	}
	l.completeAnonymous(why)
	switch {
	case c.HasAuthMethod() || (c.Auth.AllowAnonymous && !c.Auth.LoopbackOnly):
	case len(c.Listeners.Named) > 0 && !l.usesGlobalMethods():
	case !c.Auth.AllowAnonymous:
		l.fail("%s: no client could connect, because no authentication is configured: "+
			"set passwordFile, or username and password, or username and secretKey",
			l.withSource("allowAnonymous"))
	case !onLoopback(c.Listeners.BindAddress):
		beside := func(key string) string { return l.spelledLike("bindAddress", key) }
		l.fail("%s=%s exposes the broker to other machines without authentication: "+
			"set %s, or %s and %s, or %[4]s and %[6]s, or allow this with %s=true",
			l.withSource("bindAddress"), strings.Join(c.Listeners.BindAddress, ","), beside("passwordFile"),
			beside("username"), beside("password"), beside("secretKey"), beside("allowAnonymous"))
	}
	return true
}

// completePassword discards the key password if clients have to send a signature instead.
func (l *loader) completePassword() {
	switch {
	case !l.isSet("password") || !l.isSet("username"): // chooseMethods requires both
	case l.isSet("secretKey"):
		why := l.withSource("secretKey") + " is set, so clients must send a signature"
		l.warn("%s has no effect because %s; remove one of them", l.withSource("password"), why)
		delete(l.settings, "password")
		l.config.Auth.Password, l.reasons["password"] = "", "ignored: "+why
	default:
		if err := auth.CheckPrincipal(l.config.Auth.Username); err != nil {
			l.fail("%s: %w", l.withSource("username"), err)
		}
	}
}

// defaultAddress returns the default for a key that holds a bind address, and records why. The
// method users never exposes a listener, because it needs no other key that would show the intent.
func (l *loader) defaultAddress(key string, methods []string, why string) []string {
	l.reasons[key] = "default: " + why
	switch {
	case slices.Equal(withAnonymous(methods, false), []string{auth.LoginUsers}):
		l.reasons[key] = usersStayLocal
	case hasAuthMethod(methods):
		return []string{allInterfaces}
	}
	return []string{localhost}
}

const usersStayLocal = "default: the method users does not change the address"

// addFunctions makes the authentication function of an embedding program the last global method.
func (l *loader) addFunctions() {
	a := &l.config.Auth
	if a.Functions.Authorize && l.config.HTTP.ACL.URL != "" {
		l.fail("%s cannot be combined with Options.Authorize", l.withSource("httpAclUrl"))
	}
	if !a.Functions.Authenticate {
		return
	}
	if slices.Contains(a.Methods, auth.LoginAnonymous) || (l.isSet("allowAnonymous") && a.AllowAnonymous) {
		l.fail("Options.Authenticate also decides about anonymous clients: do not allow them with login or allowAnonymous")
	}
	a.Methods = append(a.Methods, auth.LoginFunction)
}

// usesGlobalMethods reports whether any listener leaves authentication to the global keys.
func (l *loader) usesGlobalMethods() bool {
	return slices.ContainsFunc(l.config.AllListeners(), func(one *Listener) bool {
		own := "listener." + one.Name + "."
		return !l.isSet(one.Key("login"), own+"allowAnonymous", own+"passwordFile", own+"certificateUser")
	})
}

// keyListingMethod returns a key whose value lists the given authentication method, or "" if there
// is none. It ignores disabled listeners, and those that have their own keys for the method.
func (l *loader) keyListingMethod(m authMethod) string {
	if slices.Contains(l.config.Auth.Methods, m.name) {
		return "login"
	}
	for _, one := range l.config.AllListeners() {
		if slices.Contains(one.Methods, m.name) && !l.isSet("listener."+one.Name+"."+m.keys[0]) {
			return one.Key("login")
		}
	}
	return ""
}

// authMethod lists the keys that an authentication method requires.
type authMethod struct {
	name     string
	keys     []string
	anyKey   bool // any one of the keys is enough
	optional bool // the keys are not required, but setting one enables the method
}

// authMethods returns the methods in the order in which they are tried if the login key is not set.
func authMethods() []authMethod {
	return []authMethod{
		{name: auth.LoginFile, keys: []string{"passwordFile"}},
		{name: auth.LoginPassword, keys: []string{"username", "password"}},
		{name: auth.LoginToken, keys: []string{"jwtSecretFile", "jwtKeyFile", "jwtKeysUrl"}, anyKey: true},
		{name: auth.LoginHTTP, keys: []string{"httpLoginUrl"}},
		{name: auth.LoginSignature, keys: []string{"username", "secretKey"}},
		{name: auth.LoginCertificate, keys: []string{"certificateUser"}, optional: true},
	}
}

// chooseMethods derives the login key if it is not set, and checks that each authentication method
// has the keys it requires. It reports whether all checks passed.
//
// An operator who sets a method's key intends clients to authenticate. It is therefore an error to
// set such a key while the login key lists only anonymous.
func (l *loader) chooseMethods() (ok bool) {
	c, errs := l.config, len(l.errs)
	var ready, unused []string
	for _, n := range authMethods() {
		var present, missing []string
		for _, k := range n.keys {
			if l.isSet(k) && (k != "username" || n.name == l.methodOfUsername()) {
				present = append(present, k)
			} else {
				missing = append(missing, k)
			}
		}
		if (n.anyKey && len(present) > 0) || n.optional {
			missing = nil
		}
		named := l.keyListingMethod(n)
		switch {
		case len(present) > 0 && slices.Equal(missing, []string{"secretKey"}):
			l.fail("%s is set, but secretKey is not: set both, or neither; for a plain password, set %s instead of secretKey",
				l.withSource("username"), l.spelledLike("username", "password"))
		case len(present) > 0 && len(missing) > 0:
			l.fail("%s is set, but %s is not: set both, or neither", l.withSource(present[0]), missing[0])
		case len(missing) > 0 && named != "":
			l.fail("%s lists %s: set %s",
				l.withSource(named), n.name, strings.Join(missing, map[bool]string{true: " or ", false: " and "}[n.anyKey]))
		case len(present) > 0:
			ready = append(ready, n.name)
			if named == "" {
				unused = append(unused, present[0])
			}
		}
	}
	if l.isSet("previousSecretKey") && !l.isSet("secretKey") {
		l.fail("%s is set, but secretKey is not: set secretKey to the new key, or remove the previous one",
			l.withSource("previousSecretKey"))
	}
	if !l.isSet("login") {
		if l.isSet("passwordFile") { // these listeners accept passwords anyway
			ready = slices.Insert(ready, 1, auth.LoginUsers)
		}
		c.Auth.Methods, l.reasons["login"] = ready, "default: the methods whose keys are set"
		return len(l.errs) == errs
	}
	if !c.HasAuthMethod() {
		for _, k := range unused {
			l.fail("%s is set, but %s accepts clients without authentication: add the method to login, or remove the key",
				l.withSource(k), l.withSource("login"))
		}
	}
	return len(l.errs) == errs
}

// methodOfUsername returns the one method that uses the key username.
func (l *loader) methodOfUsername() string {
	if l.isSet("password") {
		return auth.LoginPassword
	}
	return auth.LoginSignature
}

// completeAnonymous reconciles allowAnonymous with the login key.
func (l *loader) completeAnonymous(why string) {
	c := l.config
	named := slices.Contains(c.Auth.Methods, auth.LoginAnonymous)
	switch {
	case l.isSet("allowAnonymous") && named && !c.Auth.AllowAnonymous:
		l.fail("%s lists anonymous, but %s is false: remove one of them", l.withSource("login"), l.withSource("allowAnonymous"))
	case named:
		c.Auth.AllowAnonymous, l.reasons["allowAnonymous"] = true, "login lists anonymous"
	case !l.isSet("allowAnonymous"):
		c.Auth.AllowAnonymous, c.Auth.LoopbackOnly = !c.HasAuthMethod(), true
		l.reasons["allowAnonymous"] = "default: " + why
		if c.Auth.AllowAnonymous {
			l.reasons["allowAnonymous"] = "default: from this machine only"
		}
	}
}

// checkMethods checks the keys of each authentication method that is in use.
func (l *loader) checkMethods() {
	for _, login := range l.config.AllMethods() {
		switch login {
		case auth.LoginToken:
			l.checkTokens()
		case auth.LoginHTTP:
			l.checkLoginHook()
		case auth.LoginCertificate:
			if !l.config.verifiesCertificates() {
				l.fail("%s: certificate authentication requires TLS: set enableTlsServer=true, "+
					"and set sslCaCertFile to the CAs that issue client certificates",
					l.withSource(l.keyEnablingCertificates(l.config.AllListeners()...)))
			}
		}
	}
}

// keyEnablingCertificates returns the key that gives one of the listeners the method certificate.
func (l *loader) keyEnablingCertificates(listeners ...*Listener) string {
	for _, one := range listeners {
		if key := l.methodsKey(one); l.isSet(key) && slices.Contains(one.Methods, auth.LoginCertificate) {
			return key
		}
	}
	if l.isSet("certificateUser") {
		return "certificateUser"
	}
	return "login"
}

// verifiesCertificates reports whether any listener can authenticate a client by its certificate.
func (c *Config) verifiesCertificates() bool {
	return c.Listeners.ProxyCertificates || (c.TLS.Enabled && c.TLS.HasClientCAs()) ||
		slices.ContainsFunc(c.AllListeners(), (*Listener).verifiesCertificates)
}

func (l *loader) checkTokens() {
	c := l.config
	if c.JWT.In == TokenInUsername && strings.Contains(strings.Join(c.JWT.Claims, ","), "${username}") {
		l.fail("%s: with jwtIn=username, ${username} is the token itself", l.withSource("jwtClaims"))
	}
	l.warnIfPlainHTTP("jwtKeysUrl", c.JWT.KeysURL, "anyone on the network path can substitute their own keys")
	l.checkAudience()
}

// warnIfPlainHTTP warns if a server on another machine is contacted without TLS.
func (l *loader) warnIfPlainHTTP(key, address, danger string) {
	if u, err := url.Parse(address); err == nil && u.Scheme == "http" && !onLoopback([]string{u.Hostname()}) {
		l.warn("%s: without https, %s", l.withSource(key), danger)
	}
}

// HasAuthorizer reports whether a server or a function decides about permissions.
func (c *Config) HasAuthorizer() bool { return c.HTTP.ACL.URL != "" || c.Auth.Functions.Authorize }
