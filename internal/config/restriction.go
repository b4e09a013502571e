package config

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// A restriction takes effect, or the broker does not start. This file decides which of the settings
// that ineffective.go finds leave the broker more open than they say. The others are warnings.

// restricts reports whether a setting limits who may connect, what they may do, or who can read a
// connection, so that the key's default would protect less.
func restricts(k *Key, value string) bool {
	const (
		logins = "login mqtt*Login passwordFile jwtSecretFile jwtKeyFile jwtKeysUrl jwtClaims certificateUser username password " +
			"secretKey httpLoginUrl httpLoginRecheck httpVhostUrl httpPreset http*Answer requiredClientIdPrefix " +
			"consoleUsers consolePassword"
		permissions = "aclFile bindClientId httpAclUrl httpResourceUrl"
		addresses   = "bindAddress mqtt*BindAddress consoleAddress allowedOrigins socketMode"
		encryption  = "sslCaCertFile sslCrlFile consoleCertFile rocketmqCaCertFile"
		switches    = "enableTlsSever needClientAuth rocketmqTls requireCertificate ipv6Only"
		ofListeners = "certFile caFile caDir crlFile tlsMinVersion ciphers"
	)
	name := cmp.Or(k.field, k.Name)
	on, _ := bools().parse(value)
	switch {
	case value == "":
		return false
	case k.field != "" && !strings.HasPrefix(k.Name, "listener."):
		return matchesAny("caFile caPath certFile tlsVersion", name)
	case matchesAny(switches, name):
		return on
	case matchesAny("allowAnonymous allowEmptyClientId enablePrometheus", name):
		return !on
	case strings.EqualFold(value, "off"):
		return matchesAny("*Port *TrustedIPs", name)
	case value == allInterfaces, strings.EqualFold(value, auth.LoginAnonymous):
		return false
	}
	return matchesAny(strings.Join([]string{logins, permissions, addresses, encryption, ofListeners}, " "), name)
}

// liftsRestriction reports whether an override is empty and removes a restriction. Such a value
// usually comes from a variable that a script or a Compose file has failed to set.
func (l *loader) liftsRestriction(s override) bool {
	switch k := s.key; {
	case s.by.text() != "" || l.settings[k.Name].text() != "" || !restricts(k, s.old.text()):
		return false
	// Without the key of one method, the other methods admit fewer clients.
	case slices.ContainsFunc(authMethods(), func(m authMethod) bool { return slices.Contains(m.keys, k.Name) }):
		return slices.ContainsFunc(l.config.AllListeners(), (*Listener).admitsAnyone)
	// The same source has said how the listener authenticates instead.
	case k.field == "passwordFile" || k.field == "certificateUser":
		return l.layerOf(strings.TrimSuffix(k.Name, k.field)+"login") < s.by.layer
	}
	return true
}

// leavesOpen reports whether a port or a connection is more open than a blocked setting says.
func (l *loader) leavesOpen(b blocked) bool {
	c := l.config
	switch field := l.index[b.name].field; {
	case b.listener != nil:
		return l.admitsMore(b.listener, b.name)
	case field == "socketMode" || field == "ipv6Only":
		one := c.Listener(strings.TrimSuffix(strings.TrimPrefix(b.name, "listener."), "."+field))
		return one != nil && hasPort(one) && (field == "socketMode" || slices.ContainsFunc(one.BindAddress, mayBeIPv4))
	case matchesAny("mqtt*Login mqtt*BindAddress", b.name):
		return slices.ContainsFunc(predefinedListeners(), func(p predefined) bool { return l.substituteAdmitsMore(p, b.name) })
	case b.name == "rocketmqCaCertFile":
		return c.Store.Type == StoreRocketMQ
	case b.key == "httpPreset": // its rules may accept a response that the key would refuse
		return true
	}
	return slices.ContainsFunc(c.AllListeners(), func(one *Listener) bool { return l.admitsMore(one, b.name) })
}

// substituteAdmitsMore is for the key of a predefined listener that is off. Unless the operator has
// turned it off, the key was meant for a named listener of the same kind, as in a mosquitto.conf.
func (l *loader) substituteAdmitsMore(p predefined, key string) bool {
	if l.isGiven(l.settings[p.prefix+"Port"]) {
		return false
	}
	want := p.at(l.config)
	return slices.ContainsFunc(l.config.AllListeners(), func(one *Listener) bool {
		switch {
		case one.Protocol != p.protocol || one.TLS.Enabled != p.tls || !hasPort(one):
			return false
		case key == p.prefix+"Login":
			return !isSubset(one.Methods, want.Methods)
		}
		return key == p.prefix+"BindAddress" && !one.isLocal() && exceeds(one.BindAddress, want.BindAddress)
	})
}

// admitsMore reports whether a listener that a global key does not reach admits more than the key
// says.
func (l *loader) admitsMore(one *Listener, key string) bool {
	c := l.config
	switch key {
	case "login":
		return !isSubset(one.Methods, withAnonymous(c.Auth.Methods, c.Auth.AllowAnonymous))
	case "allowAnonymous":
		return one.AllowAnonymous && !c.Auth.AllowAnonymous
	case "passwordFile":
		return one.admitsAnyone() || slices.Contains(one.Methods, auth.LoginFile)
	case "certificateUser":
		return one.admitsAnyone() || (slices.Contains(one.Methods, auth.LoginCertificate) && one.verifiesCertificates())
	case "bindClientId":
		return auth.Binding(c.Auth.BindClientID).Enabled()
	case "aclFile":
		return true

	case "bindAddress":
		return !one.isLocal() && exceeds(one.BindAddress, c.Listeners.BindAddress)
	case "allowedOrigins":
		return usesWebSocket(one) && exceeds(one.AllowedOrigins, c.Listeners.AllowedOrigins)
	case "proxyProtocolTrustedIPs":
		return !isSubset(one.Balancers, c.Listeners.Balancers)
	case "forwardedForTrustedIPs":
		return usesWebSocket(one) && !isSubset(one.Forwarders, c.Listeners.Forwarders)

	case "needClientAuth":
		return c.TLS.RequireClientCert && !one.TLS.RequireClientCert
	case "sslCaCertFile":
		return one.TLS.HasClientCAs() && one.TLS.ClientCAFile != ""
	case "sslCrlFile": // the list revokes nothing of other CAs
		own, global := one.TLS.ClientCAFile, c.TLS.ClientCAFile
		return one.verifiesCertificates() && (own == "" || global == "" || isSamePath(own, global))
	}

	// The key belongs to a method or to an authorization server that the listener does not use.
	if matchesAny("httpAcl* httpResourceUrl", key) {
		return one.ACLFile == "" && !c.HasAuthorizer()
	}
	return l.methodOfKey(key) != "" && one.admitsAnyone()
}

// admitsAnyone reports whether the listener accepts a client whatever password it sends.
func (l *Listener) admitsAnyone() bool { return l.AllowAnonymous && !l.authenticates() }

// exceeds reports whether a list of addresses or origins has one that limit does not allow.
func exceeds(list, limit []string) bool {
	return !slices.Contains(limit, "*") && !isSubset(list, limit)
}

func isSubset[T comparable](items, of []T) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !slices.Contains(of, item) })
}

func mayBeIPv4(host string) bool {
	address, err := netip.ParseAddr(host)
	return err != nil || address.Is4()
}
