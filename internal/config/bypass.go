package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// findBypassed compares the given global keys with the effective settings of each listener.
//
// A listener's own keys are meant to override the global ones, so a global key is normally reported
// only if it reaches no listener at all. But the operator has not chosen a value that a listener
// has by default, or from a mosquitto.conf. A restriction is therefore reported for each such
// listener that it does not reach, until the operator confirms that listener's value.
func (l *loader) findBypassed(keys []string) (all []blocked) {
	listeners := l.config.AllListeners()
	for _, key := range keys {
		var missed, unconfirmed []blocked
		isUsed := key == "forwardedForTrustedIPs" && l.config.Console.Port != Off
		for _, one := range listeners {
			o, suits := l.obstacleOn(one, key)
			b := blocked{obstacle: o, name: key, listener: one}
			switch {
			case o.key == "":
				isUsed = isUsed || suits
			case l.isAmongDirectives(b):
			case l.isUnconfirmed(b):
				unconfirmed = append(unconfirmed, b)
			case !l.repeatsDefault(b):
				missed = append(missed, b)
			}
		}

		if !isUsed {
			all = slices.Concat(all, missed, unconfirmed)
			continue
		}
		for _, b := range unconfirmed {
			if l.leavesOpen(b) || restricts(l.index[key], l.settings[key].text()) {
				b.isPartial = true
				all = append(all, b)
			}
		}
	}
	l.addLoginLines(all)
	return all
}

// isUnconfirmed reports whether a named listener bypasses a key without a key of its own that the
// operator has written.
func (l *loader) isUnconfirmed(b blocked) bool {
	isTranslated := l.layerOf(b.listener.addressKey()) == baseLayer
	return !b.listener.IsPredefined() && l.layerOf(b.key) <= baseLayer && (isTranslated || l.leavesOpen(b))
}

// sharedField is a setting of a listener that a global key is meant to decide.
type sharedField struct {
	key, field string
	suits      func(*Listener) bool
}

// sharedFields returns all such settings, except for the authentication methods.
func sharedFields() []sharedField {
	always := func(*Listener) bool { return true }
	uses := func(method string) func(*Listener) bool {
		return func(l *Listener) bool { return slices.Contains(l.Methods, method) }
	}
	return []sharedField{
		{"bindAddress", "bindAddress", hasPort},
		{"allowedOrigins", "allowedOrigins", usesWebSocket},
		{"forwardedForTrustedIPs", "forwardedForTrustedIPs", usesWebSocket},
		{"proxyProtocolTrustedIPs", "proxyProtocolTrustedIPs", hasTCPPort},
		{"proxyProtocolCertificates", "proxyProtocolCertificates", func(l *Listener) bool { return len(l.Balancers) > 0 }},
		{"sslServerCertFile", "certFile", usesTLS},
		{"sslServerKeyFile", "keyFile", usesTLS},
		{"sslCaCertFile", "caFile", usesTLS},
		{"sslCrlFile", "crlFile", usesTLS},
		{"needClientAuth", "requireCertificate", usesTLS},
		{"tlsRsaKeyExchange", "ciphers", negotiatesCiphers},
		{"passwordFile", "passwordFile", uses(auth.LoginFile)},
		{"certificateUser", "certificateUser", uses(auth.LoginCertificate)},
		{"bindClientId", "bindClientId", always},
		{"aclFile", "aclFile", always},
		{"topicAliasMaximum", "topicAliasMaximum", always},
	}
}

// obstacleOn returns what keeps a global key from a listener, or the zero obstacle. suits is false
// if the key is not meant for such a listener.
func (l *loader) obstacleOn(one *Listener, key string) (o obstacle, suits bool) {
	o, suits = l.loginObstacle(one, key)
	fields := sharedFields()
	i := slices.IndexFunc(fields, func(f sharedField) bool { return f.key == key })
	if o.key != "" || i < 0 || !fields[i].suits(one) {
		return o, suits
	}

	field := fields[i].field
	own, global := l.index[one.ownKey(field)], l.index[key]
	if own == nil { // a predefined listener can override only a few keys
		return obstacle{}, true
	}
	have, want := own.get(l.config), global.get(l.config)
	if key == "tlsRsaKeyExchange" {
		want = map[bool]string{true: "ECDHE:kRSA", false: have}[l.config.TLS.RSAKeyExchange]
	}

	// These fields need CAs that admit clients, and not those that only complete a chain.
	needsCAs := field == "caFile" || field == "crlFile" || (field == "requireCertificate" && want == "true")
	isSame := have == want || (global.isPath && have != "" && isSamePath(have, want))
	if isSame && (!needsCAs || one.TLS.HasClientCAs()) {
		return obstacle{}, true
	}

	o = obstacle{key: own.Name, lines: []string{own.Name + "=" + want}}
	if needsCAs && !one.TLS.HasClientCAs() {
		o.lines = appendNew(o.lines, one.ownKey("caFile")+"="+cmp.Or(l.config.TLS.ClientCAFile, "FILE"))
	}
	if needsCAs && one.TLS.SkipClientCert {
		o.key, o.lines = one.ownKey("caForChainOnly"), append(o.lines, one.ownKey("caForChainOnly")+"=false")
	}
	return o, true
}

// ownKey returns the name of the key that would set a field for this listener alone. For a
// predefined listener, there may be no such key.
func (l *Listener) ownKey(field string) string {
	if !l.IsPredefined() {
		return "listener." + l.Name + "." + field
	}
	return strings.TrimSuffix(l.Key("login"), "Login") + strings.ToUpper(field[:1]) + field[1:]
}
