package config

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// loginObstacle is the part of obstacleOn that concerns a listener's authentication methods. The
// obstacle has no lines yet, because they depend on all keys that the listener bypasses.
func (l *loader) loginObstacle(one *Listener, key string) (o obstacle, suits bool) {
	decider, global := l.methodsKey(one), l.config.Auth
	var reaches bool
	switch method := l.methodOfKey(key); {
	case key == "login":
		reaches = decider == key || slices.Equal(one.Methods, withAnonymous(global.Methods, global.AllowAnonymous))
	case key == "allowAnonymous":
		reaches = one.AllowAnonymous == global.AllowAnonymous
		if own := one.ownKey(key); l.isSet(own) {
			decider = own
		}
		if reaches && decider != "login" { // the listener only happens to agree
			return obstacle{}, false
		}
	case method == "", method == auth.LoginCertificate && !one.verifiesCertificates():
		return obstacle{}, false
	default:
		reaches = slices.Contains(one.Methods, method)
	}
	if reaches {
		return obstacle{}, true
	}
	return obstacle{key: decider}, true
}

// methodsKey returns the key from which a listener takes its authentication methods.
func (l *loader) methodsKey(one *Listener) string {
	for _, field := range []string{"login", "passwordFile", "certificateUser"} {
		if l.isSet(one.ownKey(field)) {
			return one.ownKey(field)
		}
	}
	return "login"
}

// methodOfKey returns the authentication method that a global key configures, or "".
func (l *loader) methodOfKey(key string) string {
	c := l.config
	const forEveryServer = "httpPreset httpMethod httpMaxConnections httpCaFile httpCertFile httpKeyFile"
	switch {
	case key == "username":
		return l.methodOfUsername()
	case key == "previousSecretKey":
		return auth.LoginSignature
	case matchesAny("jwt*", key):
		return auth.LoginToken
	case matchesAny("httpLogin* httpSuperuser* httpVhostUrl", key),
		matchesAny(forEveryServer, key) && c.HTTP.ACL.URL == "" && c.JWT.KeysURL == "":
		return auth.LoginHTTP
	}
	for _, m := range authMethods() {
		if slices.Contains(m.keys, key) {
			return m.name
		}
	}
	return ""
}

// addLoginLines completes the obstacles that loginObstacle has returned.
func (l *loader) addLoginLines(all []blocked) {
	bypassed := map[*Listener][]string{}
	for _, b := range all {
		if b.lines == nil {
			bypassed[b.listener] = append(bypassed[b.listener], b.name)
		}
	}
	for i, b := range all {
		if b.lines == nil {
			all[i].lines = l.linesForMethods(b.listener, l.wantedMethods(b.listener, bypassed[b.listener]))
		}
	}
}

// wantedMethods returns the methods that a listener would have if the given global keys reached it.
func (l *loader) wantedMethods(one *Listener, keys []string) []string {
	global := l.config.Auth
	methods := slices.Clone(one.Methods)
	if slices.Contains(keys, "login") {
		methods = withAnonymous(global.Methods, global.AllowAnonymous)
	}
	for _, key := range keys {
		if m := l.methodOfKey(key); m != "" && !slices.Contains(methods, m) {
			// These two would decide about a client before the new method sees it.
			isLast := func(other string) bool { return other == auth.LoginCertificate || other == auth.LoginAnonymous }
			methods = slices.Insert(methods, slices.IndexFunc(append(slices.Clone(methods), auth.LoginAnonymous), isLast), m)
		}
	}
	if slices.Contains(keys, "allowAnonymous") {
		methods = withAnonymous(methods, global.AllowAnonymous)
	}
	return slices.DeleteFunc(methods, func(m string) bool { return m == auth.LoginFunction })
}

// linesForMethods returns the settings that give a listener the wanted methods. They also reset
// those of its own keys that would contradict the new methods.
func (l *loader) linesForMethods(one *Listener, want []string) (lines []string) {
	if len(want) == 0 && one.IsPredefined() { // it cannot be open and admit nobody
		return []string{one.Key("port") + "=off"}
	}

	login, anonymous := one.ownKey("login"), slices.Contains(want, auth.LoginAnonymous)
	addsOrRemoves := !slices.Equal(withAnonymous(one.Methods, false), withAnonymous(want, false))
	if l.methodsKey(one) == "login" {
		login = "login"
	}
	if addsOrRemoves || l.isSet(one.ownKey("login")) {
		lines = append(lines, login+"="+strings.Join(want, ","))
	}
	// An empty list selects the global methods, so it does not refuse anonymous clients by itself.
	if own := one.ownKey("allowAnonymous"); anonymous != one.AllowAnonymous && (lines == nil || len(want) == 0 || l.isSet(own)) {
		lines = append(lines, own+"="+bools().format(anonymous))
	}

	if one.TrustUsername && !slices.Equal(want, []string{auth.LoginAnonymous}) {
		lines = append(lines, one.ownKey("trustUsername")+"=false")
	}
	for _, field := range []string{"passwordFile", "certificateUser"} {
		if l.isSet(one.ownKey(field)) && !slices.Contains(want, l.methodOfKey(field)) {
			lines = append(lines, one.ownKey(field)+"=")
		}
	}
	return lines
}
